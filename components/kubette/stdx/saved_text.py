"""Pure: the text of a file as people save it: with a byte order mark, as UTF-16 (Notepad, PowerShell's `>`), with the
line ends of other systems.

Whoever opens a file that a person may have written reads it through here, or through `go_yaml`, which does.
"""

import json

BYTES_MAX = 16 << 20  # of any file that is parsed

_MARK = "\ufeff"


class TextError(ValueError):
    """The content is not valid text. The message reads like `line 3: invalid UTF-8: byte 0xe9`."""


def too_large(bytes_max: int) -> str:
    """Return the end of an error about an input beyond its limit."""
    return f"larger than the limit of {bytes_max:,} bytes"


def decode(content: bytes, errors: str = "strict") -> str:
    """Decode the text, and convert its line endings to line feeds. Raises TextError for bytes that `errors` refuses."""
    try:
        text = content.decode(json.detect_encoding(content), errors)
    except UnicodeDecodeError as error:
        line = error.object[: error.start].decode(error.encoding, "replace").count("\n") + 1
        name = error.encoding.removesuffix("-le").removesuffix("-be").upper()
        cause = f"byte 0x{error.object[error.start]:02x}" if name == "UTF-8" else error.reason
        raise TextError(f"line {line}: invalid {name}: {cause}") from None
    text = text.replace("\r\n", "\n").replace("\r", "\n")
    return text.replace("\n" + _MARK, "\n")  # Concatenated files also have a byte order mark in the middle.


def decode_leniently(content: bytes, errors: str = "replace") -> str:
    """Decode like `decode`, but never fail. Invalid bytes must not stop a machine's boot or the doctor."""
    can_escape = json.detect_encoding(content).startswith("utf-8")  # "surrogateescape" can fail in other encodings.
    return decode(content, errors if can_escape else "replace")
