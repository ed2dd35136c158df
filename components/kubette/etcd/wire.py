"""Pure: protobuf's wire format by hand, for the hot path.

Responses are assembled from records that are already encoded: a key-value pair is encoded once, when it is written.
"""

from kubette.stdx import varints

varint = varints.encode


def int_field(number: int, value: int) -> bytes:
    """Encode an integer or bool field. A zero value is omitted, as in proto3."""
    return varint(number << 3) + varint(value) if value else b""


def bytes_field(number: int, value: bytes) -> bytes:
    """Encode a length-delimited field, even if it is empty, as a message or an item of a repeated field requires."""
    return varint(number << 3 | 2) + varint(len(value)) + value
