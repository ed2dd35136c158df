"""Pure: protobuf's wire format by hand, for the hot path.

Answers are put together out of records that are already encoded: a key-value pair is encoded once, when it is written.
"""

from kubette.stdx import varints

varint = varints.encode


def int_field(number: int, value: int) -> bytes:
    """An integer or bool field; nothing for zero (proto3)."""
    return varint(number << 3) + varint(value) if value else b""


def bytes_field(number: int, value: bytes) -> bytes:
    """A length-delimited field, present even if empty (a message, or one of a repeated field)."""
    return varint(number << 3 | 2) + varint(len(value)) + value
