"""Finds the indexes at which a few keys were written, in etcd's write-ahead log on disk. It reads the files while the
member writes them, and does not contact the member.

The format is etcd's (wal/encoder.go), with an 8-byte word of length and padding before each record. Reading stops at
the first incomplete record.
"""

import struct
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import orjson

from kubette.apimachinery import protobuf
from kubette.apimachinery.objects import Object
from kubette.tools.trace.story import Write

if TYPE_CHECKING:
    from kubette.etcd_api.raft_internal_pb2 import InternalRaftRequest

# types of records
ENTRY = 2
STATE = 3
_WORD = struct.Struct("<Q")


def writes(directory: Path, keys: Collection[str]) -> list[Write]:
    """Return the committed conditional writes of `keys` that are still in the log, or none if it cannot be read."""
    from google.protobuf.message import DecodeError

    from kubette.etcd_api import raft_internal_pb2, raft_pb2, wal_pb2

    wanted = [key.encode() for key in keys]
    commit = 0
    last = 0
    found: dict[int, tuple[int, bytes]] = {}
    try:
        for segment in sorted(directory.glob("*.wal")):
            for frame in _frames(segment.read_bytes()):
                record = wal_pb2.Record.FromString(frame)
                if record.type == STATE:
                    commit = raft_pb2.HardState.FromString(record.data).commit
                elif record.type == ENTRY:
                    entry = raft_pb2.Entry.FromString(record.data)
                    if entry.Index <= last:  # it replaces the one that was there and all that followed (Raft §5.3)
                        found = {index: value for index, value in found.items() if index < entry.Index}
                    last = entry.Index
                    if any(key in entry.Data for key in wanted):
                        found[last] = entry.Term, entry.Data
    except (OSError, DecodeError):
        return []
    made: list[Write] = []
    for index, (term, data) in sorted(found.items()):
        try:
            request = raft_internal_pb2.InternalRaftRequest.FromString(data)
        except DecodeError:  # Another kind of entry, such as a membership change, may contain the key's bytes.
            continue
        if index <= commit and (write := _read(index, term, request, keys)) is not None:
            made.append(write)
    return made


def _frames(content: bytes) -> Iterator[bytes]:
    offset = 0
    while offset + 8 <= len(content):
        (word,) = _WORD.unpack_from(content, offset)
        length = word & 0x00FFFFFFFFFFFFFF
        end = offset + 8 + length + ((word >> 56) & 0x7 if word >> 63 else 0)
        if not length or end > len(content):
            return
        yield content[offset + 8 : offset + 8 + length]
        offset = end


def _read(index: int, term: int, request: "InternalRaftRequest", keys: Collection[str]) -> Write | None:
    if not request.HasField("txn") or len(request.txn.compare) != 1 or len(request.txn.success) != 1:
        return None
    put = request.txn.success[0].request_put
    key = put.key.decode(errors="replace")
    if key not in keys:
        return None
    try:
        return Write(index, term, key, request.txn.compare[0].mod_revision, _decoded(put.value))
    except ValueError:  # The value is encrypted.
        return None


def _decoded(value: bytes) -> Object:
    """Decode a stored object. Our API server stores JSON, and upstream's stores Protobuf."""
    return protobuf.Decoder.load().decode(value) if value.startswith(protobuf.MAGIC) else dict(orjson.loads(value))
