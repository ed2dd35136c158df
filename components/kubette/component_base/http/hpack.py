"""Pure: HPACK (RFC 7541): the header compression of HTTP/2.

The decoder is complete. The encoder does not use indexing, which a server does not need.
"""

import itertools
from collections import deque

from hpack.huffman_table import decode_huffman

from kubette.stdx import varints

Header = tuple[bytes, bytes]

_STATIC_TEXT = """:authority|
:method|GET
:method|POST
:path|/
:path|/index.html
:scheme|http
:scheme|https
:status|200
:status|204
:status|206
:status|304
:status|400
:status|404
:status|500
accept-charset|
accept-encoding|gzip, deflate
accept-language|
accept-ranges|
accept|
access-control-allow-origin|
age|
allow|
authorization|
cache-control|
content-disposition|
content-encoding|
content-language|
content-length|
content-location|
content-range|
content-type|
cookie|
date|
etag|
expect|
expires|
from|
host|
if-match|
if-modified-since|
if-none-match|
if-range|
if-unmodified-since|
last-modified|
link|
location|
max-forwards|
proxy-authenticate|
proxy-authorization|
range|
referer|
refresh|
retry-after|
server|
set-cookie|
strict-transport-security|
transfer-encoding|
user-agent|
vary|
via|
www-authenticate|"""
_STATIC_ROWS = [line.partition("|") for line in _STATIC_TEXT.splitlines()]
STATIC_TABLE: tuple[Header, ...] = tuple((name.encode(), value.encode()) for name, _, value in _STATIC_ROWS)
TABLE_BYTES = 4096  # what we let the peer use; the protocol's default
MAX_HEADER_LIST_BYTES = 64 * 1024
NO_TABLE = b"\x20"  # At the start of a block, this sets the size of the table to 0.
_ENTRY_OVERHEAD = 32
_MAX_KNOWN = 16  # blocks remembered


class HpackError(Exception):
    """The header block is invalid, which ends the connection."""


def encode(headers: list[Header]) -> bytes:
    """Encode headers as literals without indexing (§6.2.2), which change no table."""
    parts = bytearray()
    for name, value in headers:
        parts.append(0)
        for text in (name, value):
            parts += _encode_int(len(text), 7)
            parts += text
    return bytes(parts)


def list_bytes(headers: list[Header]) -> int:
    """Return the size of a header list, as its limit counts it (RFC 9113 §6.5.2)."""
    return sum(map(len, itertools.chain.from_iterable(headers))) + _ENTRY_OVERHEAD * len(headers)


def _encode_int(value: int, prefix: int) -> bytes:
    limit = (1 << prefix) - 1
    if value < limit:
        return bytes([value])
    return bytes([limit]) + varints.encode(value - limit)


class Decoder:
    """Decodes the incoming header blocks of one connection."""

    __slots__ = ("_dynamic", "_known", "_list_bytes_max", "_max_size", "_size")

    def __init__(self, list_bytes_max: int = MAX_HEADER_LIST_BYTES) -> None:
        self._list_bytes_max = list_bytes_max
        # A cache of the blocks that leave the table alone. They decode the same until it changes.
        self._known: dict[bytes, list[Header]] = {}
        self._dynamic: deque[Header] = deque()
        self._size = 0
        self._max_size = TABLE_BYTES

    def decode(self, block: bytes) -> list[Header]:
        """Decode a block into its headers, in order. The caller must not modify them. Raises HpackError."""
        try:
            return self._known.get(block) or self._decode(block)
        except IndexError:
            raise HpackError("header block ends early") from None

    def _decode(self, block: bytes) -> list[Header]:
        headers: list[Header] = []
        at = 0
        end = len(block)
        total = 0
        keeps_table = True
        while at < end:
            byte = block[at]
            if byte & 0x80:  # indexed
                if byte == 0xFF:
                    index, at = _decode_int(block, at, 7)
                else:
                    index = byte & 0x7F
                    at = at + 1
                header = self._lookup(index)
            elif byte & 0xE0 == 0x20:  # the table's new size
                if headers:
                    raise HpackError("table size after a header")  # §4.2
                size, at = _decode_int(block, at, 5)
                if size > TABLE_BYTES:
                    raise HpackError(f"table size {size} is above the limit")
                self._max_size = size
                self._table_changed()
                keeps_table = False
                continue
            else:
                indexed = byte & 0x40
                index, at = _decode_int(block, at, 6 if indexed else 4)
                if index:
                    name = self._lookup(index)[0]
                else:
                    name, at = _decode_string(block, at)
                value, at = _decode_string(block, at)
                header = (name, value)
                if indexed:
                    self._dynamic.appendleft(header)
                    self._size += len(name) + len(value) + _ENTRY_OVERHEAD
                    self._table_changed()
                    keeps_table = False
            total += len(header[0]) + len(header[1]) + _ENTRY_OVERHEAD
            if total > self._list_bytes_max:
                raise HpackError("header list is too large")
            headers.append(header)
        if keeps_table and max(total, end) <= TABLE_BYTES:
            if len(self._known) == _MAX_KNOWN:
                self._known.clear()  # Blocks that never recur, as with a deadline, must not keep the others out.
            self._known[block] = headers
        return headers

    def _lookup(self, index: int) -> Header:
        if index <= 61:
            if index == 0:
                raise HpackError("index 0")
            return STATIC_TABLE[index - 1]
        if index - 62 >= len(self._dynamic):
            raise HpackError(f"index {index} is beyond the table")
        return self._dynamic[index - 62]

    def _table_changed(self) -> None:
        self._known.clear()
        while self._size > self._max_size:
            name, value = self._dynamic.pop()
            self._size -= len(name) + len(value) + _ENTRY_OVERHEAD


def _decode_int(block: bytes, at: int, prefix: int) -> tuple[int, int]:
    limit = (1 << prefix) - 1
    value = block[at] & limit
    at += 1
    if value < limit:
        return value, at
    try:
        rest, at = varints.decode(block, at, bytes_max=5)
    except OverflowError as error:
        raise HpackError(str(error)) from None
    return value + rest, at


def _decode_string(block: bytes, at: int) -> tuple[bytes, int]:
    huffman = block[at] & 0x80
    length, at = _decode_int(block, at, 7)
    end = at + length
    if end > len(block):
        raise HpackError("string ends early")
    text = block[at:end]
    if huffman:
        try:
            return bytes(decode_huffman(text)), end
        except Exception as error:
            raise HpackError("broken huffman string") from error
    return text, end
