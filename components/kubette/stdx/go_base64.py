"""Pure: reads base64 as Go's encoding/base64 does, and fails in its words.

Go skips line breaks and refuses every other stray character. Python either skips them all or refuses them all, and what
it makes of wrong padding depends on its release. Text that the API server has already checked needs none of this.
"""

import binascii
import re
from typing import NamedTuple


class Encoding(NamedTuple):
    digits: re.Pattern[str]
    is_padded: bool


STD = Encoding(re.compile("[A-Za-z0-9+/]*"), is_padded=True)
RAW_STD = Encoding(STD.digits, is_padded=False)
RAW_URL = Encoding(re.compile("[A-Za-z0-9_-]*"), is_padded=False)
_PADDING = {0: "", 2: "==", 3: "="}  # by the number of digits in the last group of four


def decode(text: str, encoding: Encoding = STD) -> bytes:
    """Return the bytes that a text stands for. Raises ValueError."""
    line = _checked_line(text, encoding).replace("-", "+").replace("_", "/")
    return binascii.a2b_base64(line + "=" * (-len(line) % 4))


def canonical(text: str) -> str:
    """Return a text as Go would write it again: on one line, and without stray bits in its last digit.

    This is faster than decoding it. Raises ValueError.
    """
    line = _checked_line(text, STD)
    if not line.endswith("="):
        return line
    return line[:-4] + binascii.b2a_base64(binascii.a2b_base64(line[-4:]), newline=False).decode()


def _checked_line(text: str, encoding: Encoding) -> str:
    """Return the text without its line breaks. Raises ValueError."""
    line = text.replace("\n", "").replace("\r", "")
    found = encoding.digits.match(line)
    assert found is not None, "the pattern matches the empty string"
    count = found.end()
    if count % 4 == 1 or line[count:] != (_PADDING[count % 4] if encoding.is_padded else ""):
        raise ValueError(f"illegal base64 data at input byte {_wrong_offset(text, count, encoding)}")
    return line


def _wrong_offset(text: str, count: int, encoding: Encoding) -> int:
    """Return the offset that Go blames in a wrong text, which begins with `count` digits."""
    end = count
    for breaks in re.finditer("[\r\n]+", text):
        if breaks.start() > end:
            break
        end += len(breaks[0])
    in_last_group = count % 4
    if end == len(text):
        return end - in_last_group
    if not encoding.is_padded or in_last_group < 2 or text[end] != "=":
        return end
    rest = text[end + 1 :].lstrip("\r\n")
    if in_last_group == 2 and rest:
        if rest[0] != "=":
            return len(text) - len(rest) - 1
        rest = rest[1:].lstrip("\r\n")
    return len(text) - len(rest)
