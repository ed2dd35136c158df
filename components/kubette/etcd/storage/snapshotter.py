"""Snapshots on disk, as etcd lays them out: `member/snap/<term>-<index>.snap` says which configuration and position
(and holds the small v2 store), and `member/snap/db` (a bbolt file) holds the data.

The database is written first, under another name, and carries its own position (`consistent_index`): whichever file a
crash leaves behind, data and position always belong together.
"""

import json
import struct
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import BinaryIO

import google_crc32c
from google.protobuf.message import DecodeError

from kubette.component_base import logs
from kubette.etcd.mvcc import revision
from kubette.etcd.state import membership, v2_apply
from kubette.etcd.state.apply import State
from kubette.etcd.state.membership import Member
from kubette.etcd.state.v2_store import V2Store
from kubette.etcd.storage import bbolt, raft_codec, storage_version
from kubette.etcd.storage.disk import SYSTEM_DISK, Disk
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.lease_pb2 import Lease as LeaseMessage
from kubette.etcd_api.raft_pb2 import Snapshot as SnapshotMessage
from kubette.etcd_api.snap_pb2 import snapshot as SnapFile
from kubette.raft.messages import ConfState, Snapshot

log = logs.logger(__name__)
_U64 = struct.Struct(">Q")


class SnapshotError(Exception):
    """A snapshot file cannot be used; the text names it."""


@dataclass(slots=True)
class Image:
    """The state as of one index, copied so that a thread may write it while the state moves on."""

    snapshot: Snapshot
    order: list[int]
    records: dict[int, bytes]
    tombstones: set[int]
    small: dict[bytes, list[tuple[bytes, bytes]]]

    def buckets(self) -> dict[bytes, Iterable[tuple[bytes, bytes]]]:
        return {**self.small, b"key": self._keys()}

    def _keys(self) -> Iterator[tuple[bytes, bytes]]:
        for at in self.order:
            yield revision.to_key(at, at in self.tombstones), self.records[at]


def capture(state: State, conf_state: ConfState, after: int = 0) -> Image:
    """Capture an image of the current state, with only the revisions above `after`."""
    # Up to etcd 3.5, the .snap file carries the v2 store with the members. Including it lets a real etcd start from our
    # directory.
    snapshot = Snapshot(state.applied_index, state.applied_term, conf_state, state.v2.save())
    return replace(capture_database(state, conf_state, after), snapshot=snapshot)


def capture_database(state: State, conf_state: ConfState, after: int) -> Image:
    """Capture an image without the v2 store, and with only the revisions above `after`."""
    order, records, tombstones = state.store.capture(after)
    meta = [
        *(
            [(b"confState", json.dumps(_conf_state_json(conf_state), separators=(",", ":")).encode())]
            if conf_state.voters
            else []
        ),
        (b"consistent_index", _U64.pack(state.applied_index)),
        (b"term", _U64.pack(state.applied_term)),
        *(
            [(storage_version.KEY, storage_version.mark(agreed))]
            if (agreed := _minor(state)) >= storage_version.FIRST_MARKED
            else []
        ),
    ]
    if state.store.compacted >= 0:
        compacted = revision.to_key(revision.pack(state.store.compacted), tombstone=False)
        meta += [(b"finishedCompactRev", compacted), (b"scheduledCompactRev", compacted)]
    small: dict[bytes, list[tuple[bytes, bytes]]] = {
        b"alarm": sorted(
            (pb.AlarmMember(memberID=member, alarm=kind).SerializeToString(), b"")  # type: ignore[arg-type]
            for kind, member in state.alarms
        ),
        **state.auth.buckets(),
        b"cluster": list(_cluster(state)),
        b"lease": sorted(
            (_U64.pack(lease.id & (1 << 64) - 1), LeaseMessage(ID=lease.id, TTL=lease.ttl).SerializeToString())
            for lease in state.lessor.leases.values()
        ),
        b"members": sorted(
            (b"%x" % member.id, membership.to_json(member)) for member in state.membership.members.values()
        ),
        b"members_removed": sorted((b"%x" % member, b"removed") for member in state.membership.removed),
        b"meta": sorted(meta),
    }
    snapshot = Snapshot(state.applied_index, state.applied_term, conf_state)
    return Image(snapshot, order, records, tombstones, small)


def _cluster(state: State) -> Iterator[tuple[bytes, bytes]]:
    if state.membership.version:
        yield b"clusterVersion", state.membership.version.encode()
    if state.downgrade:
        yield (
            b"downgrade",
            json.dumps({"target-version": state.downgrade, "enabled": True}, separators=(",", ":")).encode(),
        )


def _minor(state: State) -> storage_version.Version:
    """Return the major and minor numbers of the cluster version."""
    major, minor = map(int, (state.membership.version or "0.0").split(".")[:2])
    return major, minor


def _conf_state_json(state: ConfState) -> dict[str, object]:
    """Return the document that Go's encoding/json writes for a raftpb.ConfState."""
    document: dict[str, object] = {"voters": list(state.voters)}
    for name, nodes in (
        ("learners", state.learners),
        ("voters_outgoing", state.voters_outgoing),
        ("learners_next", state.learners_next),
    ):
        if nodes:
            document[name] = list(nodes)
    return {**document, "auto_leave": state.auto_leave}


def write_database(
    path: Path,
    image: Image,
    disk: Disk = SYSTEM_DISK,
    layout: bbolt.Layout | None = None,
    *,
    install: Callable[[Path], None] | None = None,
) -> int:
    """Write the image durably as a bbolt file, and return its size. An empty `layout` is filled.

    If `install` is given, it gets the finished temporary file, and must rename that file to `path`.
    """
    temporary = path.with_name(path.name + ".tmp")
    try:
        with disk.create(temporary) as file:
            size = (layout or bbolt.Layout()).write(file, image.buckets())
            file.flush()
            disk.sync(file.fileno())
        if install is None:
            disk.rename(temporary, path)
        else:
            install(temporary)
    except OSError:
        # Free the space, in case the disk is full.
        disk.remove(temporary)
        raise
    disk.sync_directory(path.parent)
    return size


def stream_database(file: BinaryIO, image: Image) -> int:
    """Write the image into an open file."""
    return bbolt.write(file, image.buckets())


def save(directory: Path, image: Image, disk: Disk = SYSTEM_DISK) -> None:
    """Write the database, and then the .snap file. Afterwards the log may record the snapshot."""
    write_database(directory / "db", image, disk)
    save_snap(directory, image.snapshot, disk)


def save_snap(directory: Path, snapshot: Snapshot, disk: Disk = SYSTEM_DISK) -> None:
    data = raft_codec.snapshot_to(snapshot).SerializeToString()
    content = SnapFile(crc=google_crc32c.value(data), data=data).SerializeToString()
    disk.write_atomic(directory / f"{snapshot.term:016x}-{snapshot.index:016x}.snap", content)


def load_snap(path: Path, disk: Disk) -> Snapshot:
    """Read a `.snap` file, and verify its checksum. Raises SnapshotError."""
    try:
        file = SnapFile.FromString(disk.read(path))
        if not file.data or not file.crc:
            raise SnapshotError(f"snap: empty snapshot file {path}")
        if file.crc != google_crc32c.value(file.data):
            raise SnapshotError(f"snap: crc mismatch in {path}")
        return raft_codec.snapshot_from(SnapshotMessage.FromString(file.data))
    except SnapshotError:
        raise
    except Exception as error:
        raise SnapshotError(f"snap: cannot read {path}: {error}") from error


def load_newest(directory: Path, known: list[tuple[int, int]] | None, disk: Disk = SYSTEM_DISK) -> Snapshot | None:
    """Load the newest snapshot that the log knows of, or the newest of all if `known` is None.

    A corrupt file is renamed to .broken, and an older one is used.
    """
    for path in _snaps(directory, disk)[::-1]:
        try:
            snapshot = load_snap(path, disk)
        except SnapshotError as error:
            log.warning("set a broken snapshot aside", err=error, renamed_to=path.name + ".broken")
            disk.rename(path, path.with_name(path.name + ".broken"))
            continue
        if known is None or (snapshot.index, snapshot.term) in known:
            return snapshot
    return None


def _snaps(directory: Path, disk: Disk) -> list[Path]:
    return [directory / name for name in disk.names(directory) if name.endswith(".snap")]


def purge(directory: Path, keep: int, disk: Disk = SYSTEM_DISK) -> None:
    """Keep the newest `keep` .snap files (0: all)."""
    for path in _snaps(directory, disk)[:-keep] if keep > 0 else ():
        disk.remove(path)


def load_database(path: Path, state: State, disk: Disk = SYSTEM_DISK) -> ConfState | None:
    """Fill an empty state from a database; returns the configuration it holds (None in files of etcd before 3.5).

    Raises SnapshotError.
    """
    try:
        with disk.mapped(path) as content:
            return _fill(bbolt.Database(content), state)
    except (bbolt.BboltError, ValueError, struct.error, DecodeError) as error:
        raise SnapshotError(f"snap: cannot read {path}: {error}") from error


def load_v2(state: State, snapshot: Snapshot) -> None:
    """Fill the v2 store with what a snapshot says, after everything else is loaded. Raises SnapshotError."""
    if not snapshot.data:
        known = state.membership
        voters = snapshot.conf_state.voters
        learners = snapshot.conf_state.learners
        # The database may be ahead, so take the members from the snapshot and only their details from the database.
        members = [
            replace(known.members.get(node, Member(node, ())), is_learner=node in learners)
            for node in sorted((*voters, *learners))
        ]
        state.v2 = V2Store()
        v2_apply.seed(state.v2, members, sorted({*known.removed} - {*voters, *learners}), known.version)
        return
    try:
        state.v2.restore(snapshot.data)
    except ValueError as error:
        raise SnapshotError(f"snap: cannot read the v2 store: {error}") from error


def revision_in(meta: dict[bytes, bytes], key: bytes) -> int:
    return revision.main_of(revision.from_key(meta[key])[0]) if key in meta else -1


def _fill(database: bbolt.Database, state: State) -> ConfState | None:
    meta = dict(database.items(b"meta"))
    compacted = revision_in(meta, b"finishedCompactRev")
    for _, value in database.items(b"lease"):
        lease = LeaseMessage.FromString(value)
        state.lessor.grant(lease.ID, lease.TTL, 0.0)
    for key, lease_id in state.store.restore(database.items(b"key"), compacted):
        if lease_id in state.lessor.leases:
            state.lessor.attach(key, lease_id)
    # A compaction that was decided on and not finished (a crash of the real etcd, or `restore --mark-compacted`) is
    # done now.
    scheduled = revision_in(meta, b"scheduledCompactRev")
    if max(compacted, 0) < scheduled <= state.store.current:
        state.store.compact(scheduled)
    for _, value in database.items(b"members"):
        member = membership.from_json(value)
        state.membership.members[member.id] = member
    for key, _ in database.items(b"members_removed"):
        state.membership.removed[int(key, 16)] = None
    for key, value in database.items(b"cluster"):
        if key == b"clusterVersion":
            state.membership.version = value.decode()
        elif key == b"downgrade" and (said := json.loads(value)).get("enabled"):
            state.downgrade = said.get("target-version", "")
    for key, _ in database.items(b"alarm"):
        alarm = pb.AlarmMember.FromString(key)
        state.alarms[(alarm.alarm, alarm.memberID)] = None
    state.auth.load(database.items)
    state.applied_index = _U64.unpack(meta[b"consistent_index"])[0] if b"consistent_index" in meta else 0
    state.applied_term = _U64.unpack(meta[b"term"])[0] if b"term" in meta else 0
    if b"confState" not in meta:
        return None
    document = json.loads(meta[b"confState"])
    voters = tuple(sorted(document.get("voters") or ()))
    learners = tuple(sorted(document.get("learners") or ()))
    outgoing = tuple(sorted(document.get("voters_outgoing") or ()))
    following = tuple(sorted(document.get("learners_next") or ()))
    return ConfState(voters, learners, outgoing, following, bool(document.get("auto_leave", False)))
