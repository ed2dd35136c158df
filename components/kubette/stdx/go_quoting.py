"""Pure: quotes a text as Go's strconv.Quote does."""

import re

ESCAPES = {ord(char): f"\\{name}" for char, name in zip('\a\b\f\n\r\t\v"\\', 'abfnrtv"\\', strict=True)}


def quoted(value: str) -> str:
    """Quote a text as Go's `%q` does."""
    escaped = value.translate(ESCAPES)
    if not escaped.isprintable():
        escaped = "".join(map(_printable, escaped))
    return f'"{escaped}"'


def as_bytes(text: str) -> bytes:
    """Return the bytes of Go's string. A surrogate that stands for no byte becomes U+FFFD, as it does in Go's JSON."""
    return re.sub("[\ud800-\udc7f\udd00-\udfff]", "\ufffd", text).encode(errors="surrogateescape")


def _printable(char: str) -> str:
    if char.isprintable():
        return char
    code = ord(char)
    if code < 0x80 or 0xDC80 <= code <= 0xDCFF:  # These surrogates stand for bytes that are not UTF-8.
        return f"\\x{code & 0xFF:02x}"
    return f"\\u{code:04x}" if code < 0x10000 else f"\\U{code:08x}"
