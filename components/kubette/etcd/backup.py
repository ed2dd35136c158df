"""Copies a member's data directory to start another cluster (upstream's `backup`, which predates snapshots).

The copy holds the state at the end of the log, as a snapshot followed by an empty log. It has new IDs and none of the
old members. A member started from it with `--force-new-cluster` is the first of the new cluster.
"""

import time
from pathlib import Path

from kubette.etcd import offline
from kubette.etcd.state import v2_apply
from kubette.etcd.state.apply import State, empty_state
from kubette.etcd.state.membership import Member
from kubette.etcd.state.v2_store import Node
from kubette.etcd.storage import snapshotter, wal
from kubette.etcd.storage.disk import SYSTEM_DISK
from kubette.etcd_api.metadata_pb2 import Metadata
from kubette.raft.messages import ConfState, HardState
from kubette.stdx import system_errors

# Upstream's placeholders for the copy's only member, until `--force-new-cluster` gives it its real addresses.
NAME = "etcdctl-v2-backup"
PEER_URL = "http://use-flag--force-new-cluster:2080"


def backup(data_dir: Path, wal_dir: Path, backup_dir: Path, backup_wal_dir: Path, with_v3: bool) -> None:
    """Write the copy. Raises OfflineError or OSError."""
    snap_directory = backup_dir / "member" / "snap"
    try:
        SYSTEM_DISK.make_directory(snap_directory)
        backup_dir.chmod(0o700)
    except OSError as error:
        text = f"mkdir {error.filename}: {system_errors.cause(error)}"
        raise offline.OfflineError(f"failed creating backup snapshot dir {snap_directory}: {text}") from error
    state = offline.recover(data_dir, wal_dir, committed_only=True)
    if backup_wal_dir.exists() and any(backup_wal_dir.iterdir()):
        raise offline.OfflineError("file already exists")  # etcd's text
    node = time.time_ns() << 8 & (1 << 64) - 1
    cluster = time.time_ns() << 9 & (1 << 64) - 1
    member = Member(node, (PEER_URL,), NAME)
    _begin_anew(state, member)
    kept = state if with_v3 else _without_v3(state)
    conf_state = ConfState((node,))
    snapshotter.save(snap_directory, snapshotter.capture(kept, conf_state))
    backup_wal_dir.parent.mkdir(parents=True, mode=0o700, exist_ok=True)
    if backup_wal_dir.exists():
        backup_wal_dir.rmdir()
    metadata = Metadata(NodeID=node, ClusterID=cluster).SerializeToString()
    log = wal.Wal.create(backup_wal_dir, metadata, HardState(state.applied_term, 0, state.applied_index))
    log.save_snapshot(state.applied_index, state.applied_term)
    log.sync()
    log.close()


def _begin_anew(state: State, member: Member) -> None:
    state.membership.members = {member.id: member}
    state.membership.removed.clear()
    version = state.membership.version
    state.membership.version = ""
    state.v2.root.children["0"] = Node("/0", 0, 0)
    v2_apply.seed(state.v2, [member], [], version)


def _without_v3(state: State) -> State:
    alone = empty_state(1)
    alone.membership = state.membership
    alone.v2 = state.v2
    alone.applied_index = state.applied_index
    alone.applied_term = state.applied_term
    return alone
