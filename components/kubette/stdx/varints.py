"""Pure: reads and writes the integers of Protobuf and HPACK, which have seven bits in a byte, the lowest first."""

from functools import lru_cache

ONE_BYTE = [bytes([value]) for value in range(0x80)]
_FIRST_BYTE = [bytes([value | 0x80]) for value in range(0x80)]
_VALUE_MAX = (1 << 64) - 1


def encode(value: int) -> bytes:
    """Encode the lowest 64 bits of a number, so a negative one becomes its two's complement."""
    if 0 <= value < 0x80:
        return ONE_BYTE[value]
    if 0 <= value <= _VALUE_MAX:
        return _FIRST_BYTE[value & 0x7F] + _encode_rest(value >> 7)
    return encode(value & _VALUE_MAX)


# Revisions, indexes and times grow slowly, so all but their first byte is mostly the same.
_encode_rest = lru_cache(maxsize=256)(encode)


def decode(data: bytes, at: int, bytes_max: int = 10) -> tuple[int, int]:
    """Return a number and the offset after it. Raises IndexError if it is cut off, and OverflowError if too long."""
    value = shift = 0
    while shift < 7 * bytes_max:
        byte = data[at]
        at += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, at
        shift += 7
    raise OverflowError("integer is too large")
