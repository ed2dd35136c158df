"""Pure: makes a string that matches a schema's pattern."""

import re
import string
import warnings
from re import _parser  # type: ignore[attr-defined]  # Python has no public parser of regular expressions.
from typing import Any

from kubette.api.cel.regex import compile_pattern

_CHARACTERS = string.ascii_lowercase + "123456789" + string.ascii_uppercase + "0-_./: "
_TOKEN = re.compile(
    r"\\Q(?P<quoted>.*?)(\\E|$)"
    r"|(?P<set>\[\^?\]?(\[:\^?\w+:\]|\\.|[^\]])*\]|\\[pPx]\{[^}]*\}|\\[pP]\w|\\[dDsSwW])"
    r"|(?P<group>\(\?(P?<\w+>|[imsU-]+:))"
    r"|(?P<empty>\\z|\(\?[imsU-]+\))"
    r"|\\."
)
_REPEATS_MAX = 256


def matches(pattern: str, text: str) -> bool:
    """Match as the API server does. It has refused every CRD with a pattern that RE2 cannot read."""
    try:
        return bool(compile_pattern(pattern).search(text))
    except ValueError:
        return True


def example(pattern: str, choice: int) -> str:
    """Return a string that matches the pattern.

    `choice` selects among alternatives and characters, so that another number usually gives another string.
    """
    try:
        with warnings.catch_warnings(action="ignore"):
            return _sequence(_parser.parse(_TOKEN.sub(_for_python, pattern)), choice)
    except re.error:
        return ""


def _for_python(token: re.Match[str]) -> str:
    """Translate a token of an RE2 pattern for Python's parser.

    RE2 does not expose its syntax tree. So Python parses the structure, and RE2 says what each set contains.
    """
    if token["set"]:
        candidates = dict.fromkeys(_CHARACTERS + string.punctuation)
        members = "".join(each for each in candidates if matches(token["set"], each))
        return f"[{re.escape(members or _CHARACTERS)}]"
    if token["quoted"] is not None:
        return re.escape(token["quoted"])
    if token["group"]:
        return "("
    return "" if token["empty"] else token[0]


def _sequence(nodes: Any, choice: int) -> str:
    return "".join(_node(str(kind), content, choice) for kind, content in nodes)


def _node(kind: str, content: Any, choice: int) -> str:
    match kind:
        case "LITERAL":
            return chr(content)
        case "ANY":
            return _CHARACTERS[choice]
        case "IN":
            return chr(content[choice % len(content)][1])
        case "BRANCH":
            return _sequence(content[1][choice % len(content[1])], choice)
        case "SUBPATTERN":
            return _sequence(content[3], choice)
        case "MAX_REPEAT" | "MIN_REPEAT":
            least, _, inner = content
            return _sequence(inner, choice) * min(least, _REPEATS_MAX)
    return ""
