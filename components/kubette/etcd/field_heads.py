"""Pure: the bytes that precede a length-delimited field of protobuf, for callers that join many parts at once."""

from functools import lru_cache

from kubette.stdx import varints


@lru_cache(4096)
def field_head(number: int, size: int) -> bytes:
    """Return a field's tag and length. Keys and records have few different sizes."""
    return varints.encode(number << 3 | 2) + varints.encode(size)
