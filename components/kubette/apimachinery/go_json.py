"""Pure: the syntax errors that Go's encoding/json reports, and the strings that it would spell differently."""

import json
import re

from kubette.stdx import go_escapes

_SPACE = re.compile(r"[ \t\r\n]*")
_NUMBER = re.compile(r"-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?")
_NUMBER_BEGUN = re.compile(r"-?(?:0|[1-9]\d*)?(?:\.\d*)?(?:[eE][+-]?\d*)?")
_LITERALS = {"t": "true", "f": "false", "n": "null"}
END = "unexpected end of JSON input"
_STRING = re.compile(r'"(?:[^"\\]++|\\.)*+"')


class _Fault(Exception):
    pass


def spelt_differently(text: str) -> set[str]:
    """Return the strings of a valid JSON text that it never escapes as Go would."""
    literals = set(_STRING.findall(text))
    values = {json.loads(literal) for literal in literals}
    return {one for one in values if go_escapes.marshal(one) not in literals}


def fault(text: str) -> str:
    """Return Go's message for the first JSON syntax error, or an empty string if there is none.

    This is slow, so use it only for texts that have already failed to parse.
    """
    try:
        at = _space(text, _value(text, _space(text, 0)))
        if at < len(text):
            raise _stop(text, at, "after top-level value")
    except _Fault as found:
        return str(found)
    except RecursionError:
        return "exceeded max depth"
    return ""


def _stop(text: str, at: int, where: str) -> _Fault:
    if at >= len(text):
        return _Fault(END)
    char = text[at].encode()[:1].decode("latin-1")  # Go reads bytes, not characters.
    shown = {"'": r"'\''", '"': "'\"'"}.get(char) or f"'{json.dumps(char, ensure_ascii=False)[1:-1]}'"
    return _Fault(f"invalid character {shown} {where}")


def _space(text: str, at: int) -> int:
    matched = _SPACE.match(text, at)
    return matched.end() if matched else at


def _value(text: str, at: int) -> int:
    """Return the position after the value that begins at `at`."""
    char = text[at : at + 1]
    if char == "{":
        return _object(text, at + 1)
    if char == "[":
        return _array(text, at + 1)
    if char == '"':
        return _string(text, at + 1)
    if char in _LITERALS and char:
        word = _LITERALS[char]
        for index, wanted in enumerate(word):
            if text[at + index : at + index + 1] != wanted:
                raise _stop(text, at + index, f"in literal {word} (expecting '{wanted}')")
        return at + len(word)
    if char and char in "-0123456789":
        matched = _NUMBER.match(text, at)
        begun = _NUMBER_BEGUN.match(text, at)
        if matched and begun and begun.end() > matched.end():
            if text[matched.end()] == ".":
                raise _stop(text, matched.end() + 1, "after decimal point in numeric literal")
            raise _stop(text, begun.end(), "in exponent of numeric literal")
        if matched:
            return matched.end()
        raise _stop(text, begun.end() if begun else at, "in numeric literal")
    raise _stop(text, at, "looking for beginning of value")


def _string(text: str, at: int) -> int:
    while at < len(text):
        char = text[at]
        if char == '"':
            return at + 1
        if char < " ":
            raise _stop(text, at, "in string literal")
        if char == "\\":
            at += 1
            if text[at : at + 1] == "u":
                for position in range(at + 1, at + 5):
                    if not re.match("[0-9a-fA-F]", text[position : position + 1]):
                        raise _stop(text, position, r"in \u hexadecimal character escape")
            elif text[at : at + 1] not in tuple('"\\/bfnrt'):
                raise _stop(text, at, "in string escape code")
        at += 1
    raise _Fault(END)


def _object(text: str, at: int) -> int:
    at = _space(text, at)
    if text[at : at + 1] == "}":
        return at + 1
    while True:
        if text[at : at + 1] != '"':
            raise _stop(text, at, "looking for beginning of object key string")
        at = _space(text, _string(text, at + 1))
        if text[at : at + 1] != ":":
            raise _stop(text, at, "after object key")
        at = _space(text, _value(text, _space(text, at + 1)))
        if text[at : at + 1] == "}":
            return at + 1
        if text[at : at + 1] != ",":
            raise _stop(text, at, "after object key:value pair")
        at = _space(text, at + 1)


def _array(text: str, at: int) -> int:
    at = _space(text, at)
    if text[at : at + 1] == "]":
        return at + 1
    while True:
        at = _space(text, _value(text, at))
        if text[at : at + 1] == "]":
            return at + 1
        if text[at : at + 1] != ",":
            raise _stop(text, at, "after array element")
        at = _space(text, at + 1)
