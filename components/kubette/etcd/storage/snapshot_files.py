"""Inspects and restores a snapshot file, which is the output of `snapshot save` or a copy of `member/snap/db`.

Counterpart of upstream's snapshot manager. The file is a bbolt database; the 32 bytes behind it, if there, are its
SHA-256. A restored directory belongs to a new cluster. It has new member and cluster IDs, and its log begins with the
new members instead of the old ones.
"""

import contextlib
import hashlib
import itertools
import json
import struct
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import google_crc32c
from google.protobuf.message import DecodeError

from kubette.etcd.mvcc import revision
from kubette.etcd.mvcc.store import Store
from kubette.etcd.state import membership, v2_apply
from kubette.etcd.state.v2_store import V2Store
from kubette.etcd.storage import bbolt, disk, snapshotter, storage_version, wal
from kubette.etcd.storage.pinned_disk import PinnedDisk
from kubette.etcd_api import kv_pb2, raft_pb2
from kubette.etcd_api.metadata_pb2 import Metadata
from kubette.raft.messages import ConfState, Entry, EntryType, HardState, Snapshot
from kubette.stdx import system_errors

HASH_BYTES = 32
SECTOR_BYTES = 512  # A database consists of whole pages, so any bytes after the last sector are the hash.
_U64 = struct.Struct(">Q")


class SnapshotFileError(Exception):
    """The file or the target cannot be used; the text is what the user sees."""


@dataclass(frozen=True, slots=True)
class Status:
    """The result of `snapshot status`."""

    hash: int
    revision: int
    total_keys: int
    total_bytes: int
    version: str  # the storage version, which is empty before 3.6


@dataclass(frozen=True, slots=True)
class KeyHash:
    """The result of `etcdutl hashkv`."""

    hash: int
    revision: int
    compact_revision: int


def _read(path: Path, missing: str = "stat", files: disk.Disk = disk.SYSTEM_DISK) -> bytes:
    try:
        return files.read(path)
    except OSError as error:
        verb = missing if isinstance(error, FileNotFoundError) else "open"
        raise SnapshotFileError(f"{verb} {path}: {system_errors.cause(error)}") from error


def _check_hash(content: bytes) -> None:
    """Raise SnapshotFileError unless the file carries the hash of its database."""
    if len(content) % SECTOR_BYTES != HASH_BYTES:
        raise SnapshotFileError("snapshot missing hash but --skip-hash-check=false")
    said = content[-HASH_BYTES:]
    found = hashlib.sha256(memoryview(content)[:-HASH_BYTES]).digest()
    if said != found:
        raise SnapshotFileError(f"expected sha256 {_go_bytes(said)}, got {_go_bytes(found)}")


def _go_bytes(data: bytes) -> str:
    return "[" + " ".join(str(byte) for byte in data) + "]"


def _database(content: bytes) -> bbolt.Database:
    try:
        return bbolt.Database(content)  # A trailing hash is ignored.
    except bbolt.BboltError as error:
        raise SnapshotFileError(str(error).removeprefix("bbolt: ")) from error


@contextlib.contextmanager
def _checked() -> Iterator[None]:
    """Report any corruption found while reading a database in the words of upstream's integrity check."""
    try:
        yield
    except (bbolt.BboltError, ValueError, struct.error, DecodeError) as error:
        raise SnapshotFileError(f"snapshot file integrity check failed. 1 errors found.\n{error}") from error


def status(path: Path, *, only_live: bool = False) -> Status:
    """Return a snapshot's hash, revision and size, as upstream defines them.

    The key count covers all records, or with `only_live` (from 3.6 on) only the live keys. Raises SnapshotFileError.
    """
    database = _database(_read(path))
    crc = 0
    last = 0
    count = 0
    live: set[bytes] = set()
    with _checked():
        for bucket in sorted(database.buckets()):
            crc = google_crc32c.extend(crc, bucket)
            for key, value in database.items(bucket):
                crc = google_crc32c.extend(google_crc32c.extend(crc, key), value)
                count += 1
                if bucket == b"key":
                    at, is_tombstone = revision.from_key(key)
                    last = revision.main_of(at)
                    (live.discard if is_tombstone else live.add)(kv_pb2.KeyValue.FromString(value).key)
        version = dict(database.items(b"meta")).get(storage_version.KEY, b"").decode()
    return Status(crc, last, len(live) if only_live else count, database.size, version)


def hash_kv(path: Path, at: int) -> KeyHash:
    """Hash the keys up to revision `at` (0: all), for comparison with a server's hash. Raises SnapshotFileError."""
    database = _database(_read(path))
    store = Store()
    with _checked():
        compacted = snapshotter.revision_in(dict(database.items(b"meta")), b"finishedCompactRev")
        store.restore(database.items(b"key"), compacted)
    try:
        return KeyHash(store.hash_kv(at), at or store.current, compacted)
    except Exception as error:
        what = "a future revision" if at > store.current else "compacted"
        raise SnapshotFileError(
            f"mvcc: required revision {'is' if at > store.current else 'has been'} {what}"
        ) from error


def defragment(data_dir: Path) -> None:
    """Write the database of a stopped member anew, without holes.

    Raises SnapshotFileError, BlockingIOError while the member runs.
    """
    path = data_dir / "member" / "snap" / "db"
    segments = sorted((data_dir / "member" / "wal").glob(wal.SEGMENT_NAMES))
    with open(segments[-1] if segments else path, "rb") as lock, PinnedDisk() as files:
        disk.lock(lock.fileno())  # A running member holds the lock on its log.
        files.pin(path.parent)
        database = _database(_read(path, files=files))
        with _checked():
            write_database(path, {name: database.items(name) for name in database.buckets()}, files)


def write_database(path: Path, buckets: bbolt.Buckets, files: disk.Disk = disk.SYSTEM_DISK) -> None:
    """Write a database file, durable when this returns."""
    temporary = path.with_name(path.name + ".tmp")
    with files.create(temporary) as file:
        bbolt.write(file, buckets)
        file.flush()
        files.sync(file.fileno())
    files.rename(temporary, path)
    files.sync_directory(path.parent)


@dataclass(frozen=True, slots=True)
class Target:
    """The directory to create, and the member that it is for."""

    name: str
    data_dir: Path
    wal_dir: Path
    peer_urls: Sequence[str]
    initial_cluster: str
    token: str


def restore(
    path: Path,
    target: Target,
    *,
    skip_hash_check: bool = False,
    bump_revision: int = 0,
    added: Callable[[int, int], None] = lambda *_: None,
) -> None:
    """Make the data directory of one member of a new cluster.

    `added` is called for each member (cluster id, member id).

    With `bump_revision` the new cluster's revisions begin that much later and everything before is compacted: clients
    with old revisions in their caches notice, instead of being shown a past that did not happen. Raises
    SnapshotFileError.
    """
    members = _members(target)
    for each, what in ((target.data_dir, "data-dir"), (target.wal_dir, "wal-dir")):
        if each.exists() and (not each.is_dir() or any(each.iterdir())):
            raise SnapshotFileError(f'{what} "{each}" exists')
    content = _read(path, "open")
    if not skip_hash_check:
        _check_hash(content)
    database = _database(content)
    ordered = sorted(members.values(), key=lambda member: member.id)
    cluster_id = membership.cluster_id(member.id for member in ordered)
    for member in ordered:
        added(cluster_id, member.id)
    voters = tuple(member.id for member in ordered)
    conf_state = ConfState(voters)
    snap_directory = target.data_dir / "member" / "snap"
    disk.SYSTEM_DISK.make_directory(snap_directory)
    target.data_dir.chmod(0o700)
    with _checked():
        write_database(snap_directory / "db", _buckets(database, ordered, conf_state, bump_revision))
    # Releases up to 3.5 read the members from the v2 store of the .snap file, later ones from the database.
    v2 = V2Store()
    v2_apply.seed(v2, ordered, [], "")
    snapshotter.save_snap(snap_directory, Snapshot(len(ordered), 1, conf_state, v2.save()))
    entries = [first_entry(index, member) for index, member in enumerate(ordered, 1)]
    target.wal_dir.parent.mkdir(parents=True, mode=0o700, exist_ok=True)
    if target.wal_dir.exists():
        target.wal_dir.rmdir()
    metadata = Metadata(NodeID=members[target.name].id, ClusterID=cluster_id).SerializeToString()
    log = wal.Wal.create(target.wal_dir, metadata, HardState(1, voters[0], len(entries)), entries)
    log.save_snapshot(len(entries), 1)
    log.sync()
    log.close()


def first_entry(index: int, member: membership.Member) -> Entry:
    """Return the entry that adds this member at the start of a new cluster's log."""
    change = raft_pb2.ConfChange(
        id=0, type=raft_pb2.ConfChangeAddNode, node_id=member.id, context=membership.to_json(member)
    )
    return Entry(1, index, change.SerializeToString(), EntryType.CONF_CHANGE)


def _members(target: Target) -> dict[str, membership.Member]:
    try:
        initial = membership.parse_initial_cluster(target.initial_cluster)
        membership.check_initial(initial, target.name, target.peer_urls)
    except ValueError as error:
        raise SnapshotFileError(str(error)) from None
    return membership.bootstrap(initial, target.token)


def _buckets(
    database: bbolt.Database, members: Sequence[membership.Member], conf_state: ConfState, bump: int
) -> bbolt.Buckets:
    """Return the database's buckets, with the old cluster's log position and members replaced by the new ones."""
    buckets: dict[bytes, object] = {name: database.items(name) for name in database.buckets()}
    meta = dict(database.items(b"meta"))
    meta[b"consistent_index"] = _U64.pack(len(members))
    meta[b"term"] = _U64.pack(1)
    meta[b"confState"] = json.dumps(
        {"voters": list(conf_state.voters), "auto_leave": False}, separators=(",", ":")
    ).encode()
    if bump:
        last = max((revision.from_key(key)[0] for key, _ in database.items(b"key")), default=revision.pack(1))
        bumped = revision.to_key(revision.pack(revision.main_of(last) + bump), tombstone=False)
        # As upstream, write an empty record at the new revision, and schedule a compaction.
        buckets[b"key"] = itertools.chain(database.items(b"key"), [(bumped, b"")])
        meta[b"scheduledCompactRev"] = bumped
    buckets[b"meta"] = sorted(meta.items())
    buckets[b"members"] = sorted((b"%x" % member.id, membership.to_json(member)) for member in members)
    buckets[b"members_removed"] = []
    buckets[b"cluster"] = []  # The member that starts from this database sets its own version.
    return buckets  # type: ignore[return-value]
