"""Pure: whether client-go can read a JSONPath (`spec.validations[0].expression`), and its error if not.

`apimachinery.jsonpath` evaluates templates, and finds a fault only where a document leads it. This is about syntax
alone.
"""

import re

_END_OF_NAME = r" \t\r\n.,\[\]$@{}"
_TOKEN = re.compile(
    rf"""(?P<close>\}}[^{{]*\{{?)
    |(?P<blank>[ @$])
    |(?P<descent>\.\.)
    |(?P<filter>\[\?\()
    |(?P<index>\[[^\]\n]*\]?)
    |(?P<text>["'])
    |(?P<number>[-+\d][.\d]*)
    |\.(?:\\.?|[^{_END_OF_NAME}])*
    |\w[^{_END_OF_NAME}]*""",
    re.VERBOSE | re.DOTALL,
)
_TEXT = re.compile(r"""(["'])[^\n]*?(?<!\\)\1""")
# A parenthesis within the first pair of quotes does not end a filter.
_FILTER = re.compile(r"""([^"')\n]*+(?:(?>(["'])[^\n]*?(?<!\\)\2)[^)\n]*+)?)\)""")
_COMPARISON = re.compile(r"([^!<>=]+)[!<>=]+(.+)")
_ESCAPE = r"\\(?:[abfnrtv\\]|x[0-9a-fA-F]{2}|[0-3][0-7]{2}|u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8})"


def fault(path: str) -> str:
    """Return the path's syntax error, or an empty string."""
    template = path + "}"
    at = 0
    descends = False
    while (token := _TOKEN.match(template, at)) is not None:
        at = token.end()
        why = ""
        match token.lastgroup:
            case "close" if not token[0].endswith("{"):
                return ""
            case "blank":
                continue
            case "descent" if descends:
                why = "invalid multiple recursive descent"
            case "number" if not re.fullmatch(r"[-+]?([0-9]+(\.[0-9]*)?|\.[0-9]+)", token[0]):
                why = f"cannot parse number {token[0]}"
            case "index":
                why = _index(token[0][1:-1]) if token[0].endswith("]") else "unterminated array"
            case "filter":
                at, why = _filter(template, at)
            case "text":
                at, why = _text(template, token.start())
        if why:
            return why
        descends = token.lastgroup == "descent"
    odd = template[at : at + 1]
    if odd in "\r\n":
        return "unclosed action"
    return f"unrecognized character in action: U+{ord(odd):04X}" + (f" '{odd}'" if odd.isprintable() else "")


def _first(*paths: str) -> str:
    return next(filter(None, map(fault, paths)), "")


def _index(inside: str) -> str:
    if "," in inside:
        return _first(*(f"[{one.strip(' ')}]" for one in inside.split(",")))
    if name := re.fullmatch("'([^']*)'", inside):
        return fault(f".{name[1]}")
    if not re.fullmatch(r"\*|-?[0-9]*(:-?[0-9]*){0,2}", inside):
        return f"invalid array index {inside}"
    return "array index - is not a number" if "-" in inside.split(":") else ""


def _filter(template: str, at: int) -> tuple[int, str]:
    """Scan a filter, and return its end position and its error, if any."""
    if (found := _FILTER.match(template, at)) is None:
        return at, "unterminated filter"
    if not template.startswith("]", found.end()):
        return at, "unclosed array expect ]"
    sides = _COMPARISON.fullmatch(found[1])
    return found.end() + 1, _first(*sides.groups()) if sides else fault(found[1])


def _text(template: str, at: int) -> tuple[int, str]:
    """Scan a quoted string, and return its end position and its error, if any."""
    if (found := _TEXT.match(template, at)) is None:
        return at, "unterminated quoted string"
    quote = found[1]
    is_sound = re.fullmatch(rf"(?:[^\\{quote}]|\\{quote}|{_ESCAPE})*", found[0][1:-1])
    return found.end(), "" if is_sound else f"unquote string {found[0]} error invalid syntax"
