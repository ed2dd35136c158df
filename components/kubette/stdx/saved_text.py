"""Pure: the text of a file as people save it: with a byte order mark, as UTF-16 (Notepad, PowerShell's `>`), with the
line ends of other systems.

Whoever opens a file that a person may have written reads it through here, or through `go_yaml`, which does.
"""

BYTES_MAX = 16 << 20  # of any file that is parsed

_LITTLE = b"\xff\xfe"
_BIG = b"\xfe\xff"
_MARK = "\ufeff"


class TextError(ValueError):
    """The content is not valid text. The message reads like `line 3: invalid UTF-8: byte 0xe9`."""


def too_large(bytes_max: int) -> str:
    """Return the end of an error about an input beyond its limit."""
    return f"larger than the limit of {bytes_max:,} bytes"


def decode(content: bytes) -> str:
    """Decode the text, and convert its line endings to line feeds.

    Raises TextError if the content is not in a Unicode encoding.
    """
    encoding = _encoding(content)
    try:
        text = content.decode(encoding)
    except UnicodeDecodeError as error:
        before = content[: error.start].decode(encoding, "replace")
        line = before.count("\n") + 1
        if encoding == "utf-8":
            raise TextError(f"line {line}: invalid UTF-8: byte 0x{content[error.start]:02x}") from None
        raise TextError(f"line {line}: invalid UTF-16: {error.reason}") from None
    return _normalized(text)


def _normalized(text: str) -> str:
    if "\r" in text:
        text = text.replace("\r\n", "\n").replace("\r", "\n")
    if _MARK in text:  # Concatenated files also have a byte order mark in the middle.
        text = text.removeprefix(_MARK).replace("\n" + _MARK, "\n")
    return text


def decode_leniently(content: bytes, errors: str = "replace") -> str:
    """Decode like `decode`, but replace invalid bytes, which must not stop a machine's boot or the doctor."""
    try:
        return decode(content)
    except TextError:
        return _normalized(content.decode("utf-8", errors))


def _encoding(content: bytes) -> str:
    """Detect the encoding by the byte order mark, or else by a zero byte, since configuration begins with ASCII."""
    first = content[:2]
    if first == _LITTLE or (len(first) == 2 and first[0] and not first[1]):
        return "utf-16-le"
    if first == _BIG or (len(first) == 2 and first[1] and not first[0]):
        return "utf-16-be"
    return "utf-8"
