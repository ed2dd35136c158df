"""Finds the live Kubernetes objects in an etcd snapshot, or in a member's database file."""

import hashlib
import struct

from google.protobuf.message import DecodeError

from kubette.etcd.mvcc import revision
from kubette.etcd.storage import bbolt
from kubette.etcd_api import kv_pb2
from kubette.importer.reading import keyspace
from kubette.importer.reading.contents import Defect, Flaw
from kubette.importer.reading.errors import unreadable

_HASH_BYTES = 32
_SECTOR_BYTES = 512
_META = struct.Struct("<24xI28sQQ")  # page size, the roots of the trees, number of pages, transaction


def read(name: str, content: bytes) -> keyspace.Database:
    """Verify a database and return its objects. Raises InputError."""
    has_hash = _verify(name, content)
    try:
        live = _live(bbolt.Database(content))
    except (bbolt.BboltError, ValueError, ArithmeticError, struct.error, DecodeError) as error:
        raise unreadable(name, f"the etcd database is damaged: {str(error).removeprefix('bbolt: ')}") from None
    database = keyspace.database(name, "an etcd snapshot" if has_hash else "an etcd database", live)
    if not has_hash:
        cause = f"{name} is a member's own file. It has no checksum, and the last writes may be only in etcd's log."
        database.flaws.append(Flaw(Defect.UNVERIFIED_DATABASE, name, cause))
    return database


def _verify(name: str, content: bytes) -> bool:
    """Check the length and the hash, and return whether there is a hash. A member's own file has none."""
    if len(content) % _SECTOR_BYTES == _HASH_BYTES:
        if hashlib.sha256(memoryview(content)[:-_HASH_BYTES]).digest() == content[-_HASH_BYTES:]:
            return True
    if len(content) < _SECTOR_BYTES:
        raise unreadable(name, f"the etcd snapshot is cut off after {len(content):,} bytes")
    page_bytes, _, pages, _ = _META.unpack_from(content)
    size = page_bytes * pages
    if len(content) < size:
        raise unreadable(name, f"the etcd snapshot is cut off: it has {len(content):,} of {size:,} bytes")
    if len(content) % _SECTOR_BYTES == _HASH_BYTES:
        raise unreadable(name, "the etcd snapshot is damaged: its SHA-256 does not match its content")
    if len(content) % _SECTOR_BYTES:
        raise unreadable(name, "the etcd snapshot is cut off or damaged: it does not end with a whole SHA-256")
    # The file of a member that was restored and soon stopped looks the same, and only its name tells it apart.
    if len(content) == size and _was_streamed(content, page_bytes) and name.rpartition("/")[2] != "db":
        raise unreadable(
            name,
            "the etcd snapshot is cut off: the SHA-256 at its end is missing; "
            "if it is a copy of member/snap/db, name it `db`",
        )
    return False


def _was_streamed(content: bytes, page_bytes: int) -> bool:
    """Return whether `snapshot save` wrote the meta pages (bbolt's Tx.WriteTo).

    It writes the same page twice, the second time with the transaction before. In a member's file the two pages
    usually describe different trees, and unused space follows the last page.
    """
    if page_bytes + _META.size > len(content):
        return False
    *first, transaction = _META.unpack_from(content)
    *second, previous = _META.unpack_from(content, page_bytes)
    return bool(first == second and previous == transaction - 1)


def _live(database: bbolt.Database) -> dict[bytes, bytes]:
    live: dict[bytes, bytes] = {}
    for at, record in database.items(b"key"):
        _, is_tombstone = revision.from_key(at)
        pair = kv_pb2.KeyValue.FromString(record)
        if is_tombstone:
            live.pop(pair.key, None)
        elif pair.key:  # A restore with --bump-revision leaves an empty record.
            live[pair.key] = pair.value
    return live
