"""Reads and converts the data directory of a stopped member, up to the end of its log.

This is the counterpart of what upstream's `etcdctl migrate` and `backup` do with the files. It uses no network.
"""

import heapq
import json
import math
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from kubette.component_base.run import StartupError
from kubette.etcd import bootstrap
from kubette.etcd.mvcc import revision
from kubette.etcd.state import membership, v2_apply
from kubette.etcd.state.apply import Applier, State
from kubette.etcd.state.v2_store import V2Store
from kubette.etcd.storage import bbolt, disk, raft_codec, snapshot_files, snapshotter, wal
from kubette.etcd.storage.disk import SYSTEM_DISK
from kubette.etcd.storage.log_requests import request_of
from kubette.etcd_api.kv_pb2 import KeyValue
from kubette.raft.messages import ConfState, Entry, EntryType, Snapshot
from kubette.stdx import polling, system_errors
from kubette.stdx.clock import SYSTEM_CLOCK

LOCK_TIMEOUT = "failed to open database: timeout"

Nodes = list[dict[str, Any]]


class OfflineError(Exception):
    """The directory cannot be used; the text is what the user sees."""


@contextmanager
def held(data_dir: Path, wal_dir: Path, wait: Callable[[Path], None], timeout_s: float = 0.0) -> Iterator[None]:
    """Lock the directory against members. If a member holds the lock, call `wait` once and then block.

    Raises OfflineError after the timeout, if there is one.
    """
    told = False
    while segments := sorted(wal_dir.glob(wal.SEGMENT_NAMES)):
        with segments[-1].open("rb") as file:
            try:
                disk.lock(file.fileno())
            except BlockingIOError:
                if not told:
                    wait(data_dir / "member" / "snap" / "db")
                told = True
                _wait_locked(file.fileno(), timeout_s)
            # If there is a newer segment, the lock's holder has moved on to it.
            if max(wal_dir.glob(wal.SEGMENT_NAMES)) == segments[-1]:
                yield
                return
    yield


def _wait_locked(fd: int, timeout_s: float) -> None:
    if not timeout_s:
        disk.lock(fd, wait=True)
        return
    for _ in polling.Attempts(timeout_s):
        with suppress(BlockingIOError):
            disk.lock(fd)
            return
    raise OfflineError(LOCK_TIMEOUT)


def read(data_dir: Path, wal_dir: Path) -> tuple[Snapshot, wal.Contents]:
    """Return the newest readable snapshot and the log that follows it. Raises OfflineError."""
    try:
        os.listdir(data_dir / "member" / "snap")
        if not wal.segments(wal_dir):
            raise OfflineError("wal: file not found")
        snapshot = snapshotter.load_newest(data_dir / "member" / "snap", wal.snapshot_positions(wal_dir)) or Snapshot()
        return snapshot, wal.read(wal_dir, snapshot.index)
    except OSError as error:
        raise OfflineError(f"open {error.filename}: {system_errors.cause(error)}") from error
    except (wal.WalError, snapshotter.SnapshotError) as error:
        raise OfflineError(str(error)) from error


def recover(data_dir: Path, wal_dir: Path, *, committed_only: bool = False) -> State:
    """Return the state after applying the whole log, or only its committed part. Raises OfflineError."""
    snapshot, contents = read(data_dir, wal_dir)
    try:
        state = bootstrap.load_state(data_dir / "member" / "snap", snapshot, contents, 1, SYSTEM_DISK)
        last = max(contents.hard_state.commit, state.applied_index) if committed_only else math.inf
        _replay(state, [entry for entry in contents.entries if entry.index <= last])
    except (StartupError, snapshotter.SnapshotError) as error:
        raise OfflineError(str(error)) from error
    state.v2.now = int(SYSTEM_CLOCK.wall() * 1e9)
    return state


def _replay(state: State, entries: Sequence[Entry]) -> None:
    applier = Applier(state, lambda _: b"", SYSTEM_CLOCK.wall)
    for entry in entries:
        fresh = entry.index > state.applied_index
        if entry.type is not EntryType.NORMAL:
            _apply_change(state, entry)
        elif entry.data and fresh:
            applier.apply(request_of(entry.data), 0.0)
        elif entry.data:
            v2_apply.replay(state.v2, request_of(entry.data))
        if fresh:
            state.applied_index = entry.index
            state.applied_term = entry.term


def _apply_change(state: State, entry: Entry) -> None:
    change, context, _ = raft_codec.conf_change_of(entry)
    members = state.members_before(entry.index)
    try:
        members.check_change(change, context)
    except membership.MembershipError:
        return
    members.apply_change(change, context)
    v2_apply.record_change(state.v2, change, members.members.get)


def has_v2_content(data_dir: Path) -> bool:
    """Return whether the newest snapshot has v2 keys besides etcd's own. Raises OfflineError."""
    snap_dir = data_dir / "member" / "snap"
    wal_dir = data_dir / "member" / "wal"
    try:
        snapshot = snapshotter.load_newest(snap_dir, wal.snapshot_positions(wal_dir)) if wal.segments(wal_dir) else None
        store = V2Store()
        if snapshot is not None and snapshot.data:
            store.restore(snapshot.data)
    except ValueError as error:
        raise OfflineError(f"failed to recover v2store from snapshot: {error}") from error
    except OSError as error:
        raise OfflineError(f"open {error.filename}: {system_errors.cause(error)}") from error
    except wal.WalError as error:
        raise OfflineError(str(error)) from error
    return v2_apply.has_custom_content(store)


def database(data_dir: Path) -> tuple[bbolt.Buckets, dict[bytes, bytes]]:
    """Return the database's buckets, and its `meta` bucket as a mapping. Raises OfflineError."""
    path = data_dir / "member" / "snap" / "db"
    try:
        found = bbolt.Database(path.read_bytes())
        return {name: found.items(name) for name in found.buckets()}, dict(found.items(b"meta"))
    except OSError as error:
        raise OfflineError(f"stat {path}: {system_errors.cause(error)}") from error
    except bbolt.BboltError as error:
        raise OfflineError(str(error)) from error


def write_meta(data_dir: Path, buckets: bbolt.Buckets, meta: Mapping[bytes, bytes]) -> None:
    """Write the database anew with another `meta`. Raises OfflineError."""
    try:
        snapshot_files.write_database(data_dir / "member" / "snap" / "db", {**buckets, b"meta": sorted(meta.items())})
    except bbolt.BboltError as error:
        raise OfflineError(str(error)) from error


def v2_nodes(state: State, with_ttl: bool) -> Nodes:
    """Return the root of the users' keys and all nodes below it, by key. Those with a TTL need `with_ttl`."""
    found: Nodes = []

    def take(node: dict[str, Any]) -> None:
        below = node.pop("nodes", ())
        node["key"] = node["key"].removeprefix(v2_apply.KEYS) or "/"
        if with_ttl or not node.get("ttl"):
            found.append(node)
        for each in below:
            take(each)

    take(state.v2.get(v2_apply.KEYS, recursive=True, ordered=True).node)
    return found


def as_pairs(nodes: Nodes) -> list[KeyValue]:
    """Convert v2 nodes to v3 key-value pairs in the default way, where indexes become revisions."""
    return [
        KeyValue(
            key=node["key"].encode(),
            value=node["value"].encode(),
            create_revision=node["createdIndex"],
            mod_revision=node["modifiedIndex"],
            version=1,
        )
        for node in nodes
        if not node.get("dir")
    ]


def node_json(node: Mapping[str, object]) -> bytes:
    """Encode a v2 node as the JSON that a transformer reads."""
    return json.dumps(node, separators=(",", ":"), ensure_ascii=False).encode()


def write_pairs(data_dir: Path, state: State, pairs: list[KeyValue]) -> None:
    """Rewrite the database with these pairs at their revisions, replacing any records that are there."""
    members = state.membership.sorted()
    voters = tuple(each.id for each in members if not each.is_learner)
    learners = tuple(each.id for each in members if each.is_learner)
    conf_state = ConfState(voters, learners)
    buckets = snapshotter.capture(state, conf_state).buckets()
    added = {
        revision.to_key(revision.pack(pair.mod_revision), tombstone=False): pair.SerializeToString() for pair in pairs
    }
    kept = (each for each in buckets[b"key"] if each[0] not in added)
    buckets[b"key"] = heapq.merge(kept, sorted(added.items()))
    snapshot_files.write_database(data_dir / "member" / "snap" / "db", buckets)
