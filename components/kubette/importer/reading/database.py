"""Writes the objects of a cluster as an etcd snapshot, as `etcdctl snapshot save` would."""

import hashlib
import os
from collections.abc import Iterable, Iterator
from pathlib import Path

from kubette.etcd.mvcc import revision
from kubette.etcd.storage import bbolt
from kubette.etcd_api import kv_pb2
from kubette.importer.reading.contents import Contents

_FIRST_REVISION = 2  # An empty etcd is at revision 1.
_EMPTY_BUCKETS = (b"alarm", b"auth", b"authRoles", b"authUsers", b"cluster", b"lease", b"members", b"members_removed")


def write(path: Path, contents: Contents) -> None:
    """Write a snapshot with its hash, which only the user can read. Each object gets a revision of its own."""
    buckets: dict[bytes, Iterable[tuple[bytes, bytes]]] = dict.fromkeys(_EMPTY_BUCKETS, ())
    buckets[b"key"] = _records(contents)
    buckets[b"meta"] = [(b"consistent_index", bytes(8))]
    with open(path, "w+b", opener=lambda name, flags: os.open(name, flags, 0o600)) as file:
        os.fchmod(file.fileno(), 0o600)  # The file may have existed.
        bbolt.write(file, buckets)
        file.seek(0)
        file.write(hashlib.file_digest(file, "sha256").digest())


def _records(contents: Contents) -> Iterator[tuple[bytes, bytes]]:
    for number, key in enumerate(sorted(contents.entries), _FIRST_REVISION):
        value = contents.entries[key].value
        pair = kv_pb2.KeyValue(key=key, value=value, create_revision=number, mod_revision=number, version=1)
        yield revision.to_key(revision.pack(number), tombstone=False), pair.SerializeToString()
