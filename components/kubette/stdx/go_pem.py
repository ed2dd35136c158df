"""Pure: reads PEM blocks as Go's encoding/pem does.

Go passes over whatever is not a whole block, where OpenSSL and `cryptography` often fail on it. In turn, Go does not
see a block whose first line is indented, or follows a byte order mark.
"""

import base64
from collections.abc import Iterator
from dataclasses import dataclass

from kubette.stdx import go_base64

_BEGIN = b"-----BEGIN "
_END = b"\n-----END "
_DASHES = b"-----"
_LINE_CHARACTERS = 64


@dataclass(frozen=True, slots=True)
class Block:
    type: str
    content: bytes
    has_headers: bool = False

    def encoded(self) -> bytes:
        """Return the block in the plain form that every reader accepts, without its headers."""
        digits = base64.b64encode(self.content).decode()
        lines = [digits[at : at + _LINE_CHARACTERS] for at in range(0, len(digits), _LINE_CHARACTERS)]
        return "\n".join([f"-----BEGIN {self.type}-----", *lines, f"-----END {self.type}-----\n"]).encode()


def blocks(text: bytes) -> Iterator[Block]:
    """Yield the whole blocks of a text."""
    start = 0
    while (end := text.find(_END, start)) >= 0:
        after_end = end + len(_END)
        # Of several lines that begin a block, the one nearest to its end counts.
        begin = text.rfind(_BEGIN, start, end)
        begins_line = begin == start or (begin > start and text[begin - 1] == ord("\n"))
        start = after_end
        if not begins_line:
            continue
        line_end = text.find(b"\n", after_end) + 1 or len(text)
        first_line, *lines = text[begin + len(_BEGIN) : end].split(b"\n")
        label = _trimmed(first_line + b"\n")
        if not label.endswith(_DASHES):
            continue
        last_line = text[after_end:line_end]
        if all(b":" in line for line in (*lines, last_line)):
            return  # Go takes even the last line for a header, and then gives up.
        if _trimmed(last_line) == label and (block := _block(label, lines)):
            yield block
            start = line_end


def _block(label: bytes, lines: list[bytes]) -> Block | None:
    """Return the block that has these lines between its first and its last one, unless it is damaged."""
    headers = next((count for count, line in enumerate(lines) if b":" not in line), len(lines))
    if headers and headers == len(lines):
        return None
    digits = b"".join(lines[headers:]).translate(None, b" \t")
    try:
        content = go_base64.decode(digits.decode("latin-1"))
    except ValueError:
        return None
    return Block(label.removesuffix(_DASHES).decode(errors="replace"), content, has_headers=headers > 0)


def _trimmed(line: bytes) -> bytes:
    if line.endswith(b"\n"):
        line = line[:-1].removesuffix(b"\r")
    return line.rstrip(b" \t")
