r"""Pure: reads a JSONPath template into steps, with the rules and the errors of client-go's util/jsonpath.

That dialect is not RFC 9535. `['a.b']` means `.a.b`, which is two fields, so a dot in a key needs a backslash even
between quotes. `["a"]` is an error. `$` and `@` mean nothing, and a comma always separates the parts of a union.
"""

import re
from dataclasses import dataclass


class JsonPathError(ValueError):
    """The template is invalid, or does not fit the document."""


@dataclass(frozen=True)
class Field:
    """One field of an object, written `.name` or `['name']`."""

    name: str


@dataclass(frozen=True)
class Wildcard:
    """All children of a value, written `.*`."""


@dataclass(frozen=True)
class Descent:
    """A descent to every depth, written `..`."""


@dataclass(frozen=True)
class Slice:
    """A part of a list, written `[start:end:stride]`. `[*]` is `[:]`, and an index is a slice with one element."""

    start: int
    end: int | None
    stride: int = 1


@dataclass(frozen=True)
class Union:
    """The results of several paths, written `[a,b]`."""

    paths: tuple["Path", ...]


@dataclass(frozen=True)
class Filter:
    """The items that pass a test, written `[?(left operator right)]`. Without an operator, `left` must exist."""

    left: "Path"
    operator: str = ""
    right: "Path" = ()


@dataclass(frozen=True)
class Constant:
    """A number, a boolean, a quoted string, or the text between two expressions."""

    value: str | int | float | bool


@dataclass(frozen=True)
class Word:
    """A bare word, such as `range` or `end`. An unknown word is an error only once it is evaluated."""

    name: str


Step = Field | Wildcard | Descent | Slice | Union | Filter | Constant | Word
Path = tuple[Step, ...]

_IN_NAME = r"[^ \t\r\n.,\[\]$@{}]"
_TOKEN = re.compile(
    rf"""(?P<close>\}})
    |(?P<blank>[ @$])
    |(?P<descent>\.\.)
    |(?P<filter>\[\?\()
    |(?P<index>\[[^\]\n]*\]?)
    |(?P<text>["'])
    |(?P<field>(?:\.|(?<=\.\.)(?=\w))(?:\\.?|{_IN_NAME})*)
    |(?P<number>[-+\d][.\d]*)
    |(?P<word>\w{_IN_NAME}*)""",
    re.VERBOSE | re.DOTALL,
)
_TEXT = re.compile(r"""(["'])[^\n]*?(?<!\\)\1""")
# A parenthesis within the first pair of quotes does not end a filter.
_FILTER = re.compile(r"""([^"')\n]*+(?:(?>(["'])[^\n]*?(?<!\\)\2)[^)\n]*+)?)\)""")
_COMPARISON = re.compile(r"([^!<>=]+)([!<>=]+)(.+)")
_ESCAPE = r"\\(?:[abfnrtv\\]|x[0-9a-fA-F]{2}|[0-3][0-7]{2}|u[0-9a-fA-F]{4}|U00(?:0[0-9a-fA-F]|10)[0-9a-fA-F]{4})"


def parse(template: str) -> list[Path]:
    """Return a path for each expression in braces, and for each text around them. Raises JsonPathError."""
    paths: list[Path] = []
    at = 0
    while at < len(template):
        text, brace, _ = template[at:].partition("{")
        if text:
            paths.append((Constant(text),))
        at += len(text) + len(brace)
        if brace:
            path, at = _expression(template, at)
            paths.append(path)
    return paths


def parse_path(text: str) -> Path:
    """Read one expression that comes without its braces. Raises JsonPathError."""
    try:
        return parse(f"{{{text}}}")[0]
    except RecursionError:
        raise JsonPathError("the path is nested too deeply") from None


def fault(path: str) -> str:
    """Return the path's syntax error, or an empty string."""
    try:
        parse_path(path)
    except JsonPathError as error:
        return str(error)
    return ""


def _expression(template: str, at: int) -> tuple[Path, int]:
    """Read up to the closing brace, and return the steps and the position after it."""
    steps: list[Step] = []
    while (token := _TOKEN.match(template, at)) is not None:
        at = token.end()
        match token.lastgroup:
            case "close":
                return tuple(steps), at
            case "descent":
                if steps[-1:] == [Descent()]:
                    raise JsonPathError("invalid multiple recursive descent")
                steps.append(Descent())
            case "field":
                name = token[0].removeprefix(".")
                steps.append(Wildcard() if name == "*" else Field(name.replace("\\", "")))
            case "word":
                steps.append(Constant(token[0] == "true") if token[0] in ("true", "false") else Word(token[0]))
            case "number":
                steps.append(Constant(_number(token[0])))
            case "index":
                if not token[0].endswith("]"):
                    raise JsonPathError("unterminated array")
                steps += _index(token[0][1:-1])
            case "filter":
                condition, at = _filter(template, at)
                steps.append(condition)
            case "text":
                text, at = _text(template, token.start())
                steps.append(Constant(text))
    odd = template[at : at + 1]
    if odd in "\r\n":
        raise JsonPathError("unclosed action")
    shown = f" '{odd}'" if odd.isprintable() else ""
    raise JsonPathError(f"unrecognized character in action: U+{ord(odd):04X}{shown}")


def _is_int64(text: str) -> bool:
    return re.fullmatch("[-+]?[0-9]{1,19}", text) is not None and -(2**63) <= int(text) < 2**63


def _number(text: str) -> int | float:
    if _is_int64(text):
        return int(text)
    if not re.fullmatch(r"[-+]?([0-9]+(\.[0-9]*)?|\.[0-9]+)", text):
        raise JsonPathError(f"cannot parse number {text}")
    return float(text)


def _index(inside: str) -> Path:
    if "," in inside:
        return (Union(tuple(parse_path(f"[{one.strip(' ')}]") for one in inside.split(","))),)
    if name := re.fullmatch("'([^']*)'", inside):
        return parse_path(f".{name[1]}")
    if inside == "*":
        return (Slice(0, None),)
    if not re.fullmatch(r"-?[0-9]*(:-?[0-9]*){0,2}", inside):
        raise JsonPathError(f"invalid array index {inside}")
    start, end, stride = [*inside.split(":"), "", ""][:3]
    for number in (start, end, stride):
        if number and not _is_int64(number):
            raise JsonPathError(f"array index {number} is not a number")
    first = int(start or 0)
    if ":" not in inside:
        # The last element, -1, ends at the end of the list and not at 0.
        return (Slice(first, first + 1 or None),)
    return (Slice(first, int(end) if end else None, int(stride or 1)),)


def _filter(template: str, at: int) -> tuple[Filter, int]:
    """Read a filter from after its `[?(`, and return it and the position after it."""
    found = _FILTER.match(template, at)
    if found is None:
        raise JsonPathError("unterminated filter")
    if not template.startswith("]", found.end()):
        raise JsonPathError("unclosed array expect ]")
    sides = _COMPARISON.fullmatch(found[1])
    if sides is None:
        return Filter(parse_path(found[1])), found.end() + 1
    return Filter(parse_path(sides[1]), sides[2], parse_path(sides[3])), found.end() + 1


def _text(template: str, at: int) -> tuple[str, int]:
    """Read a quoted string, and return its value and the position after it."""
    found = _TEXT.match(template, at)
    if found is None:
        raise JsonPathError("unterminated quoted string")
    quote = found[1]
    inside = found[0][1:-1]
    escape = rf"\\{quote}|{_ESCAPE}"
    if not re.fullmatch(rf"(?:[^\\{quote}]|{escape})*", inside):
        raise JsonPathError(f"unquote string {found[0]} error invalid syntax")
    # Python reads these escapes as Go does.
    return re.sub(escape, lambda one: one[0].encode().decode("unicode_escape"), inside), found.end()
