"""Pure: texts as Go's fmt and strconv write them, because scripts read them."""

import re
from collections.abc import Sequence

from kubette.stdx import go_integers, go_quoting

_UNESCAPES = {"a": 7, "b": 8, "t": 9, "n": 10, "v": 11, "f": 12, "r": 13, '"': 34, "\\": 92, "'": 39}
_ARGUMENT = re.compile(r""""(?:[^"\\]|\\.)*"|'[^']*'|[^'"\s]\S*[^'"\s]?""")


def quote(value: str | bytes) -> str:
    """Quote a text, or bytes that need not be UTF-8, as Go's `%q` does."""
    data = value.encode("utf-8", "surrogateescape") if isinstance(value, str) else value
    return go_quoting.quoted(data.decode("utf-8", "surrogateescape"))


def unquote(text: str) -> bytes:
    """Decode a double-quoted Go string. Raises ValueError."""
    if len(text) < 2 or text[0] != '"' or text[-1] != '"':
        raise ValueError("expected quoted string")
    out = bytearray()
    at = 1
    end = len(text) - 1
    while at < end:
        char = text[at]
        at += 1
        if char != "\\":
            out += char.encode("utf-8", "surrogateescape")
            continue
        kind = text[at : at + 1]
        at += 1
        if kind in _UNESCAPES:
            out.append(_UNESCAPES[kind])
        elif kind in ("x", "u", "U"):
            digits = {"x": 2, "u": 4, "U": 8}[kind]
            code = _code(text[at : min(at + digits, end)], digits, 16)
            if code > 0x10FFFF or 0xD800 <= code <= 0xDFFF:
                raise ValueError("invalid syntax")
            at += digits
            out += bytes([code]) if kind == "x" else chr(code).encode()
        elif kind and kind in "01234567":
            if (code := _code(text[at - 1 : min(at + 2, end)], 3, 8)) > 0xFF:
                raise ValueError("invalid syntax")
            out.append(code)
            at += 2
        else:
            raise ValueError("invalid syntax")
    return bytes(out)


def _code(digits: str, count: int, base: int) -> int:
    if len(digits) != count or not all(digit in "0123456789abcdef"[:base] for digit in digits.lower()):
        raise ValueError("invalid syntax")
    return int(digits, base)


def argify(line: str) -> list[str]:
    """Split a line into words, which may be quoted. Raises ValueError."""
    words = []
    for word in _ARGUMENT.findall(line):
        if word.startswith("'"):
            words.append(word[1:-1])
        elif word.startswith('"'):
            words.append(unquote(word).decode("utf-8", "surrogateescape"))
        else:
            words.append(word)
    return words


def parse_int(text: str, base: int = 10, *, unsigned: bool = False) -> int:
    """Read a number of 64 bits. Raises ValueError with Go's words."""
    return go_integers.parse_uint(text, base) if unsigned else go_integers.parse_int(text, base)


def humanize_bytes(count: int) -> str:
    """go-humanize's Bytes: powers of 1000, one decimal below 10."""
    if count < 10:
        return f"{count} B"
    size = float(count)
    unit = 0
    while size >= 1000 and unit < 6:
        size /= 1000
        unit += 1
    rounded = int(size * 10 + 0.5) / 10
    return f"{rounded:.1f} {_UNITS[unit]}" if rounded < 10 else f"{rounded:.0f} {_UNITS[unit]}"


_UNITS = ("B", "kB", "MB", "GB", "TB", "PB", "EB")


def table(header: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Draw a table as olekukonko/tablewriter does, with cells aligned right and long text wrapped between words."""
    titles = [name.upper().replace("_", " ") for name in header]
    cells = [list(map(_wrapped, row)) for row in rows]
    widths = []
    for column, title in enumerate(titles):
        lengths = [len(line) for row in cells for line in row[column]]
        widths.append(max([len(title), *lengths]))
    rule = "+" + "+".join("-" * (width + 2) for width in widths) + "+"
    lines = [
        rule,
        "|" + "|".join(f" {_centred(title, width)} " for title, width in zip(titles, widths, strict=True)) + "|",
        rule,
    ]
    for row in cells:
        height = max(len(cell) for cell in row)
        for at in range(height):
            texts = [cell[at] if at < len(cell) else "" for cell in row]
            lines.append(_row(texts, widths))
    if rows:
        lines.append(rule)
    return "\n".join(lines)


def _row(cells: Sequence[str], widths: Sequence[int]) -> str:
    return "|" + "|".join(f" {cell:>{width}} " for cell, width in zip(cells, widths, strict=True)) + "|"


def _centred(text: str, width: int) -> str:
    left = (width - len(text)) // 2
    return " " * left + text + " " * (width - len(text) - left)


def _wrapped(text: str, width: int = 30) -> list[str]:
    words = text.split()
    width = max([width, *map(len, words)])
    lines: list[str] = []
    for word in words:
        if lines and len(lines[-1]) + 1 + len(word) <= width:
            lines[-1] += " " + word
        else:
            lines.append(word)
    return lines or [""]


def tabbed(rows: Sequence[tuple[str, str]]) -> list[str]:
    """Format two columns, indented by a tab and aligned with tabs of width eight (text/tabwriter)."""
    width = (max((len(left) for left, _ in rows), default=0) + 1 + 7) // 8 * 8
    return [f"{left}{chr(9) * ((width - len(left) + 7) // 8)}{right}" for left, right in rows]
