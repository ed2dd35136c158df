"""Pure: protobuf's wire format by hand, for the hot path.

Responses are assembled from records that are already encoded: a key-value pair is encoded once, when it is written.
"""

from functools import lru_cache

from kubette.etcd.field_heads import field_head
from kubette.stdx import varints

varint = varints.encode


# Most numbers recur from one response to the next: the term, a count, and the revision between two writes.
@lru_cache(64)
def int_field(number: int, value: int) -> bytes:
    """Encode an integer or bool field. A zero value is omitted, as in proto3."""
    return varint(number << 3) + varint(value) if value else b""


def bytes_field(number: int, value: bytes) -> bytes:
    """Encode a length-delimited field, even if it is empty, as a message or an item of a repeated field requires."""
    return field_head(number, len(value)) + value
