"""Pure: reads the values of DER (ITU-T X.690) that occur in a certificate.

As in Go, lengths and numbers must have their shortest form, and nobody looks at what follows the last known field.
"""

import datetime
import functools
import re

from kubette.stdx import go_time

BOOLEAN = 0x01
INTEGER = 0x02
BIT_STRING = 0x03
OCTET_STRING = 0x04
OBJECT_IDENTIFIER = 0x06
UTC_TIME = 0x17
GENERALIZED_TIME = 0x18
SEQUENCE = 0x30
SET = 0x31
# Add the number of a field to one of these to get its tag.
FIELD = 0x80
CONSTRUCTED_FIELD = 0xA0

_LONG_TAG = 0x1F
_LONG_LENGTH = 0x80
_LENGTH_BYTES_MAX = 4
_ARC = re.compile(rb"(?:[\x81-\xff][\x80-\xff]*)?[\x00-\x7f]")
_ARCS = re.compile(b"(?:%s)+" % _ARC.pattern)
_ARC_BITS_MAX = 31
_ZONE = rb"(?:Z|(?![+-]0000)([+-])([01]\d|2[0-4])([0-5]\d))"
_TIMES = {
    UTC_TIME: ("UTCTime", re.compile(rb"(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)?" + _ZONE)),
    GENERALIZED_TIME: ("GeneralizedTime", re.compile(rb"(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)" + _ZONE)),
}


def invalid(problem: str) -> ValueError:
    return ValueError(f"x509: {problem}")


class Reader:
    """Takes one value after the other from a run of bytes. It is true while bytes remain.

    Each method raises ValueError with its `problem`, or else with the reader's.
    """

    __slots__ = ("_at", "_data", "_problem")

    def __init__(self, data: bytes, problem: str) -> None:
        self._data = data
        self._problem = problem
        self._at = 0

    def __bool__(self) -> bool:
        return self._at < len(self._data)

    def error(self, problem: str = "") -> ValueError:
        return invalid(problem or self._problem)

    def is_at(self, tag: int) -> bool:
        return self._at < len(self._data) and self._data[self._at] == tag

    def take_any(self, problem: str = "") -> tuple[int, bytes]:
        """Return the next value's tag and content."""
        data = self._data
        start = self._at + 2
        if start > len(data) or data[self._at] & _LONG_TAG == _LONG_TAG:
            raise self.error(problem)
        tag = data[self._at]
        length = data[start - 1]
        if length >= _LONG_LENGTH:
            count = length - _LONG_LENGTH
            length = int.from_bytes(data[start : start + count])
            if count > _LENGTH_BYTES_MAX or length < _LONG_LENGTH or data[start] == 0:
                raise self.error(problem)
            start += count
        if start + length > len(data):
            raise self.error(problem)
        self._at = start + length
        return tag, data[start : self._at]

    def take(self, tag: int, problem: str = "") -> bytes:
        """Return the content of the next value, which must have this tag."""
        found, content = self.take_any(problem)
        if found != tag:
            raise self.error(problem)
        return content

    def take_whole(self, tag: int | None, problem: str = "") -> bytes:
        """Return the next value together with its tag and length."""
        start = self._at
        if self.take_any(problem)[0] != tag and tag is not None:
            raise self.error(problem)
        return self._data[start : self._at]

    def enter(self, tag: int = SEQUENCE, problem: str = "") -> "Reader":
        """Return a reader for the content of the next value."""
        return Reader(self.take(tag, problem), problem or self._problem)

    def take_boolean(self, problem: str = "") -> bool:
        """Read a boolean that is false if it is absent."""
        content = self.take(BOOLEAN, problem) if self.is_at(BOOLEAN) else b"\0"
        if content not in (b"\0", b"\xff"):
            raise self.error(problem)
        return content != b"\0"

    def take_big_integer(self, problem: str = "", tag: int = INTEGER) -> int:
        content = self.take(tag, problem)
        number = int.from_bytes(content, signed=True)
        magnitude = ~number if number < 0 else number
        if len(content) != magnitude.bit_length() // 8 + 1:
            raise self.error(problem)
        return number

    def take_integer(self, problem: str = "", tag: int = INTEGER) -> int:
        """Read an integer that fits into Go's int64."""
        number = self.take_big_integer(problem, tag)
        if not -(1 << 63) <= number < 1 << 63:
            raise self.error(problem)
        return number

    def take_bits(self, problem: str = "") -> tuple[bytes, int]:
        """Return the bytes of a bit string, and how many bits of the last byte are unused."""
        content = self.take(BIT_STRING, problem)
        if not content or content[0] > 7:
            raise self.error(problem)
        unused = content[0]
        if unused and (len(content) == 1 or content[-1] & ((1 << unused) - 1)):
            raise self.error(problem)
        return content[1:], unused

    def take_bits_as_bytes(self, problem: str = "") -> bytes:
        """Read a bit string that holds a key or a signature. Unused bits move to its front."""
        content, unused = self.take_bits(problem)
        return (int.from_bytes(content) >> unused).to_bytes(len(content)) if unused else content

    def take_oid(self, problem: str = "") -> str:
        """Read an object identifier, and return it in dotted form."""
        if dotted := _dotted(self.take(OBJECT_IDENTIFIER, problem)):
            return dotted
        raise self.error(problem)

    def take_time(self) -> int:
        """Return a time in seconds since 1970."""
        tag = next(filter(self.is_at, _TIMES), None)
        if tag is None:
            raise self.error("unsupported time format")
        name, pattern = _TIMES[tag]
        found = pattern.fullmatch(self.take(tag, f"malformed {name}"))
        seconds = _seconds(found) if found else None
        if seconds is None:
            raise self.error(f"malformed {name}")
        return seconds


def is_oid(content: bytes) -> bool:
    return _ARCS.fullmatch(content) is not None


@functools.lru_cache(128)  # All certificates use the same few.
def _dotted(content: bytes) -> str:
    """Return the dotted form of an object identifier, or an empty string if Go cannot hold it."""
    if not is_oid(content):
        return ""
    arcs = []
    for encoded in _ARC.findall(content):
        arc = 0
        for byte in encoded:
            arc = arc << 7 | byte & 0x7F
            if arc.bit_length() > _ARC_BITS_MAX:
                return ""
        arcs.append(arc)
    first = min(arcs[0] // 40, 2)
    return ".".join(map(str, (first, arcs[0] - 40 * first, *arcs[1:])))


def _seconds(found: re.Match[bytes]) -> int | None:
    year, month, day, hour, minute, second = (int(digits or 0) for digits in found.groups()[:6])
    if len(found[1]) == 2:
        year += 1900 if year >= 50 else 2000  # RFC 5280 §4.1.2.5.1
    # Python has no year 0, so the date is looked up in a year with the same calendar.
    cycles, year_in_cycle = divmod(year - 2000, go_time.CYCLE_YEARS)
    try:
        moment = datetime.datetime(2000 + year_in_cycle, month, day, hour, minute, second, tzinfo=datetime.UTC)
    except ValueError:
        return None
    offset_s = int(found[8] or 0) * 3600 + int(found[9] or 0) * 60
    local = int(moment.timestamp()) + cycles * go_time.CYCLE_DAYS * 86400
    return local + offset_s if found[7] == b"-" else local - offset_s
