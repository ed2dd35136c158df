"""Finds the live Kubernetes objects in an etcd snapshot, or in a member's database file."""

import hashlib
import struct
from collections.abc import Collection
from dataclasses import dataclass

from google.protobuf.message import DecodeError

from kubette.etcd.mvcc import revision
from kubette.etcd.storage import bbolt
from kubette.etcd_api import kv_pb2
from kubette.importer.reading.errors import unreadable
from kubette.importer.reading.raw import Stored
from kubette.kube_apiserver.storage.keys import DEFAULT_PREFIX

_HASH_BYTES = 32
_SECTOR_BYTES = 512
_META = struct.Struct("<24xI28sQQ")  # page size, the roots of the trees, number of pages, transaction
_PREFIX = DEFAULT_PREFIX.encode()
_USUAL_PREFIXES = (_PREFIX, b"/kubernetes.io")  # The second is OpenShift's.
_LANDMARKS = (b"/namespaces/kube-system", b"/namespaces/default")
# The API server's own records, which are not objects of the API.
_INTERNAL = (b"/masterleases/", b"/peerserverleases/", b"/ranges/")
_INTERNAL_KEYS = (b"compact_rev_key", b"health", b"/health")


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The live keys of a database."""

    values: list[Stored]
    has_hash: bool
    prefix: str
    foreign_keys: int  # how many lie outside the prefix


def read(name: str, content: bytes) -> Snapshot:
    """Verify a database and return its live keys. Raises InputError."""
    has_hash = _verify(name, content)
    try:
        live = _live(bbolt.Database(content))
    except (bbolt.BboltError, ValueError, ArithmeticError, struct.error, DecodeError) as error:
        raise unreadable(name, f"the etcd database is damaged: {str(error).removeprefix('bbolt: ')}") from None
    prefix = _prefix(live)
    values = []
    foreign_keys = 0
    for key, value in sorted(live.items()):
        relative = key.removeprefix(prefix)
        if relative in _INTERNAL_KEYS or relative.startswith(_INTERNAL):
            continue
        if key.startswith(prefix + b"/"):
            values.append(Stored(_PREFIX + relative, key, value))
        else:
            foreign_keys += 1
    if not values:
        raise unreadable(name, "the etcd database holds no Kubernetes objects")
    return Snapshot(values, has_hash, prefix.decode(errors="replace"), foreign_keys)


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


def _prefix(keys: Collection[bytes]) -> bytes:
    """Return the API server's --etcd-prefix. Every cluster has the two namespaces that show an unusual one."""
    for prefix in _USUAL_PREFIXES:
        if any(prefix + landmark in keys for landmark in _LANDMARKS):
            return prefix
    found = [key.rpartition(b"/namespaces/")[0] for key in keys if key.endswith(_LANDMARKS)]
    if found:
        return min(found, key=len)
    return max(_USUAL_PREFIXES, key=lambda prefix: sum(key.startswith(prefix + b"/") for key in keys))
