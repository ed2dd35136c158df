"""Pure: splits an expression into tokens, and reads the values of its literals.

A token's kind is the name that cel-go's syntax errors give it, such as `'('` or `IDENTIFIER`.
"""

import math
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from kubette.api.cel.values import Uint

EOF = "<EOF>"
IDENTIFIER = "IDENTIFIER"
ESCAPED_IDENTIFIER = "ESC_IDENTIFIER"
BLANK = "BLANK"
UNRECOGNIZED = "UNRECOGNIZED"

_SIGNS = "== != in < <= >= > && || [ ] { } ( ) . , - ! ? : + * / % true false null"
_ORDER = [
    EOF,
    *(f"'{sign}'" for sign in _SIGNS.split()),
    *("NUM_FLOAT", "NUM_INT", "NUM_UINT", "STRING", "BYTES", IDENTIFIER, ESCAPED_IDENTIFIER),
]

_HEX = "[0-9a-fA-F]"
_ESCAPE = rf"""\\(?:[abfnrtv"'\\?`]|[0-3][0-7][0-7]|[xX]{_HEX}{{2}}|u{_HEX}{{4}}|U{_HEX}{{8}})"""
_ESCAPE_BEGINNING = rf"\\(?:[0-3][0-7]?|[xX]{_HEX}?|u{_HEX}{{0,3}}|U{_HEX}{{0,7}})?"
_STRING = "|".join(
    [
        *(rf"{quote}{{3}}(?:{_ESCAPE}|[^\\])*?{quote}{{3}}" for quote in "\"'"),
        *(rf"{quote}(?:{_ESCAPE}|[^\\{quote}\r\n])*+{quote}" for quote in "\"'"),
        *(rf"[rR]{quote}{{3}}.*?{quote}{{3}}" for quote in "\"'"),
        *(rf"[rR]{quote}[^{quote}\r\n]*{quote}" for quote in "\"'"),
    ]
)
_ESCAPED_NAME = r"[\w./ -]"
# Text that begins a token without completing it. The character at which it fails belongs to the error.
_BEGINNING = "|".join(
    [
        *(rf"{quote}(?:{_ESCAPE}|[^\\{quote}\r\n])*+(?:{_ESCAPE_BEGINNING})?" for quote in "\"'"),
        rf"`{_ESCAPED_NAME}*",
        "[=&|]",
    ]
)
_PATTERNS = {
    BLANK: r"[ \t\r\n\f]+|//[^\n]*",
    "NUM_FLOAT": r"\d*\.\d+(?:[eE][+-]?\d+)?|\d+[eE][+-]?\d+",
    "NUM_UINT": rf"(?:0x{_HEX}+|\d+)[uU]",
    "NUM_INT": rf"0x{_HEX}+|\d+",
    "STRING": _STRING,
    "BYTES": f"[bB](?:{_STRING})",
    "sign": r"(?:in|true|false|null)\b|[<>=!]=|&&|\|\||[-+*/%<>!?:.,()\[\]{}]",
    IDENTIFIER: r"[_a-zA-Z]\w*",
    ESCAPED_IDENTIFIER: f"`{_ESCAPED_NAME}+`",
    UNRECOGNIZED: f"(?:{_BEGINNING}).?|.",
}
_TOKEN = re.compile("|".join(f"(?P<{kind}>{pattern})" for kind, pattern in _PATTERNS.items()), re.DOTALL | re.ASCII)
_ESCAPE_OR_TEXT = re.compile(rf"{_ESCAPE}|[^\\]+")
_CONTROL_CHARACTERS = {"a": "\a", "b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}
_KEYWORDS = {"'true'": True, "'false'": False, "'null'": None}
_DIGITS_MAX = 20  # of a 64-bit number


@dataclass(frozen=True, slots=True)
class Token:
    kind: str
    text: str
    at: int


def split(text: str) -> Iterator[Token]:
    """Yields every token, blanks and unrecognized text included, but no end token."""
    for found in _TOKEN.finditer(text):
        kind = f"'{found[0]}'" if found.lastgroup == "sign" else str(found.lastgroup)
        yield Token(kind, found[0], found.start())


def describe(kinds: Iterable[str]) -> str:
    """Lists the kinds as a syntax error does after the word "expecting"."""
    ordered = sorted(kinds, key=_ORDER.index)
    listed = ", ".join(ordered)
    return listed if len(ordered) == 1 else f"{{{listed}}}"


def value_of(token: Token, is_negative: bool = False) -> object:
    """Returns the value of a literal. Raises ValueError with cel-go's message if it has none."""
    sign = -1 if is_negative else 1
    match token.kind:
        case "NUM_INT":
            number = sign * _whole_number(token.text)
            if not -(2**63) <= number < 2**63:
                raise ValueError("invalid int literal")
            return number
        case "NUM_UINT":
            number = _whole_number(token.text[:-1])
            if number >= 2**64:
                raise ValueError("invalid uint literal")
            return Uint(number)
        case "NUM_FLOAT":
            if math.isinf(float(token.text)):
                raise ValueError("invalid double literal")
            return sign * float(token.text)
        case "STRING":
            return _unquoted(token.text, is_bytes=False).decode(errors="surrogatepass")
        case "BYTES":
            return _unquoted(token.text[1:], is_bytes=True)
    return _KEYWORDS[token.kind]


def _whole_number(text: str) -> int:
    base = 16 if text.startswith("0x") else 10
    digits = text.removeprefix("0x").lstrip("0") or "0"
    # Python refuses to convert thousands of digits, and one more than the maximum is already out of range.
    return int(digits[: _DIGITS_MAX + 1], base)


def _unquoted(text: str, is_bytes: bool) -> bytes:
    is_raw = text[0] in "rR"
    quoted = text.lstrip("rR").replace("\r\n", "\n").replace("\r", "\n")
    quotes = 3 if quoted.startswith(("'''", '"""')) else 1
    content = quoted[quotes:-quotes]
    if is_raw:
        return content.encode(errors="surrogatepass")
    return b"".join(_unescaped(part, is_bytes) for part in _ESCAPE_OR_TEXT.findall(content))


def _unescaped(part: str, is_bytes: bool) -> bytes:
    if not part.startswith("\\"):
        return part.encode(errors="surrogatepass")
    letter = part[1]
    if len(part) == 2:
        return _CONTROL_CHARACTERS.get(letter, letter).encode()
    code = int(part[1:], 8) if letter.isdigit() else int(part[2:], 16)
    if is_bytes and letter in "uU":
        raise ValueError("unable to unescape string")
    if is_bytes:
        return bytes([code])
    if code > 0x10FFFF or 0xD800 <= code <= 0xDFFF:
        raise ValueError("invalid unicode code point")
    return chr(code).encode()
