"""Pure: HTTP/2's header blocks without a dynamic table (RFC 7541), so that their coding can be cached.

Calls have the same few headers over and over; with a table, coding them took a twentieth of an API server's time.
"""

import functools
from collections.abc import Mapping

import hpack

NO_TABLE = b"\x20"  # before a connection's first block: our table has the size 0, whatever the server allows
_REMEMBERED_BYTES_MAX = 256


@functools.lru_cache(maxsize=256)
def encode(*headers: tuple[str, str]) -> bytes:
    return bytes(hpack.Encoder().encode([hpack.NeverIndexedHeaderTuple(*header) for header in headers], huffman=False))


def decode(block: bytes) -> Mapping[str, str]:
    """Decode a header block from a server that was sent HEADER_TABLE_SIZE 0. Raises HPACKError."""
    return _decode(block) if len(block) <= _REMEMBERED_BYTES_MAX else _decode.__wrapped__(block)


@functools.lru_cache(maxsize=256)
def _decode(block: bytes) -> Mapping[str, str]:
    return dict(hpack.Decoder().decode(block))
