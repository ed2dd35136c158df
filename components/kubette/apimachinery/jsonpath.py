r"""Pure: JSONPath templates as in kubectl and kubeadm (client-go's util/jsonpath): text with expressions in braces.

`{range .items[*]}{.metadata.name}{"\n"}{end}`, `{.status.conditions[?(@.type=="Ready")].status}`, `{.data.a\.b}`,
`{..name}`. A field that is not there is empty.
"""

import contextlib
import json
import operator
import re
from collections.abc import Iterator, Sequence
from typing import Any

Values = list[Any]


class JsonPathError(ValueError):
    """The template is invalid, or refers to an element that does not exist."""


_PART = re.compile(r"""\{((?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[^{}"'])*)\}""")
_STEP = re.compile(
    r"""(?P<all>\.\.)|\.?(?P<star>\*)|\.?\[(?P<inside>(?:"[^"]*"|'[^']*'|\([^)]*\)|[^\]"'(])*)\]|\.?(?P<name>(?:\\.|"""
    r"""[^.\[\\\s])+)|\."""
)
_COMPARISON = re.compile(r"(.+?)\s*(==|!=|<=|>=|<|>)\s*(.+)")
_OPERATORS = {
    "==": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}


def render(template: str, document: object) -> str:
    """Render a template with the document. Raises JsonPathError."""
    with _own_errors():
        return _fill(_parts(template), 0, document, document)[0]


def find(template: str, document: object) -> Values:
    """Return the values that the expressions of a template find, in order."""
    with _own_errors():
        return [
            value for part, is_text in _parts(template) if not is_text for value in look_up(part, document, document)
        ]


@contextlib.contextmanager
def _own_errors() -> Iterator[None]:
    try:
        yield
    except JsonPathError:
        raise
    except (ValueError, RecursionError):
        raise JsonPathError("invalid number, text or nesting in the template") from None


def _parts(template: str) -> list[tuple[str, bool]]:
    """Split a template into texts (True) and expressions (False)."""
    found = []
    end = 0
    for match in _PART.finditer(template):
        found += [(template[end : match.start()], True), (match[1].strip(), False)]
        end = match.end()
    found.append((template[end:], True))
    if any(is_text and "{" in text for text, is_text in found):
        raise JsonPathError("unclosed action")
    return [part for part in found if part[0]]


def _fill(parts: Sequence[tuple[str, bool]], at: int, here: object, root: object) -> tuple[str, int]:
    """Render the parts from `at` until they run out or reach their `end`. Return the text and the next position."""
    shown = ""
    while at < len(parts):
        part, is_text = parts[at]
        at += 1
        if is_text:
            shown += part
        elif part == "end":
            return shown, at
        elif part.startswith("range "):
            _, after = _fill(parts, at, None, None)
            shown += "".join(_fill(parts, at, each, root)[0] for each in look_up(part[6:], here, root))
            at = after
        elif part[0] in "\"'":
            shown += _literal(part)
        else:
            shown += " ".join(_shown(value) for value in look_up(part, here, root))
    return shown, at


def _shown(value: object) -> str:
    return value if isinstance(value, str) else json.dumps(value, separators=(",", ":"), sort_keys=True)


def _literal(text: str) -> Any:
    if text[:1] == "'":
        text = json.dumps(text[1:-1].replace("\\'", "'")).replace("\\\\", "\\")
    try:
        return json.loads(text)
    except ValueError:
        raise JsonPathError(f"unrecognized character in action: {text}") from None


def look_up(path: str, here: object, root: object) -> Values:
    """Return the values at a path. A path that begins with `$` starts at `root`, and any other at `here`."""
    values = [root if path.startswith("$") else here]
    path = path.lstrip("$@").strip()
    deep = False
    end = 0
    for match in _STEP.finditer(path):
        if match.start() != end:
            break
        end = match.end()
        if deep:
            values = [below for value in values for below in _below(value)]
        deep = bool(match["all"])
        if match["star"]:
            values = [child for value in values for child in _children(value)]
        elif match["inside"] is not None:
            values = [found for value in values for found in _selected(match["inside"].strip(), value, root)]
        elif match["name"]:
            values = [found for value in values for found in _member(value, re.sub(r"\\(.)", r"\1", match["name"]))]
    if end != len(path):
        raise JsonPathError(f"unrecognized character in action: {path[end:]}")
    return values


def _children(value: object) -> Iterator[object]:
    yield from value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()


def _below(value: object) -> Iterator[object]:
    yield value
    for child in _children(value):
        yield from _below(child)


def _member(value: object, name: str) -> Iterator[object]:
    if isinstance(value, dict) and name in value:
        yield value[name]


def _selected(inside: str, value: Any, root: object) -> Iterator[object]:
    """Yield the values that `[…]` selects by a filter, names, indexes, a slice or a wildcard."""
    if inside.startswith("?(") and inside.endswith(")"):
        yield from (child for child in _children(value) if _holds(inside[2:-1], child, root))
    elif inside == "*":
        yield from _children(value)
    elif inside[:1] in ("'", '"'):
        for name in inside.split(","):
            yield from _member(value, _literal(name.strip()))
    elif re.fullmatch(r"-?\d*(:-?\d*){1,2}", inside) and isinstance(value, list):
        yield from value[slice(*(int(number) if number else None for number in inside.split(":")))]
    elif re.fullmatch(r"-?\d+(\s*,\s*-?\d+)*", inside):
        for number in map(int, inside.split(",")) if isinstance(value, list) else ():
            if not -len(value) <= number < len(value):
                raise JsonPathError(f"array index out of bounds: index {number}, length {len(value)}")
            yield value[number]
    else:
        raise JsonPathError(f"invalid array index {inside}")


def _holds(condition: str, child: object, root: object) -> bool:
    compared = _COMPARISON.fullmatch(condition.strip())
    if compared is None:
        return bool(look_up(condition.strip(), child, root))
    left = _operand(compared[1], child, root)
    right = _operand(compared[3], child, root)
    try:
        return bool(left and right and _OPERATORS[compared[2]](left[0], right[0]))
    except TypeError:
        return False


def _operand(text: str, child: object, root: object) -> Values:
    return look_up(text, child, root) if text[0] in "@$" else [_literal(text)]
