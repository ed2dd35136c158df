"""`--force-new-cluster`: one member of a cluster that has lost its majority goes on alone, with what was committed.

The log gets entries that remove everyone else, and they are marked as committed without a vote. Applying them does the
rest. What was not committed is lost.
"""

from pathlib import Path

from kubette.component_base import logs
from kubette.etcd.state import membership, v2_apply
from kubette.etcd.state.apply import State
from kubette.etcd.state.membership import Member, Membership
from kubette.etcd.state.v2_store import Node
from kubette.etcd.storage import raft_codec, snapshotter, wal
from kubette.etcd.storage.disk import Disk
from kubette.etcd.storage.log_requests import request_of
from kubette.etcd_api import raft_pb2
from kubette.raft.log import RaftLog
from kubette.raft.messages import ConfChangeType, ConfState, Entry, EntryType, HardState, Snapshot

log = logs.logger(__name__)


def begin_at(
    state: State, entries: list[Entry], hard_state: HardState, log_file: wal.Wal, snap_directory: Path, disk: Disk
) -> tuple[Snapshot, HardState]:
    """Restart the log from a durable snapshot of the state, for a database that is ahead of the log's commit index.

    Such a database was received right before a crash, or copied later than the log. Entries at the indexes that it has
    passed would not be applied.
    """
    for entry in entries:
        if entry.index <= hard_state.commit and entry.type is EntryType.NORMAL and entry.data:
            v2_apply.replay(state.v2, request_of(entry.data))
    members = state.membership.sorted()
    voters = tuple(each.id for each in members if not each.is_learner)
    learners = tuple(each.id for each in members if each.is_learner)
    state.applied_term = state.applied_term or hard_state.term
    state.v2.root.children["0"] = Node("/0", 0, 0)
    v2_apply.seed(state.v2, members, sorted(state.membership.removed), state.membership.version)
    snapshot = Snapshot(state.applied_index, state.applied_term, ConfState(voters, learners), state.v2.save())
    snapshotter.save_snap(snap_directory, snapshot, disk)
    log_file.save_snapshot(snapshot.index, snapshot.term)
    hard_state = HardState(max(hard_state.term, snapshot.term), 0, snapshot.index)
    log_file.save(hard_state, ())
    log_file.sync()
    return snapshot, hard_state


def alone(
    own: int, members: Membership, snapshot: Snapshot, entries: list[Entry], hard_state: HardState, log_file: wal.Wal
) -> tuple[RaftLog, HardState]:
    """Rewrite the log on disk so that only this member remains. Return the new log and hard state."""
    kept = [entry for entry in entries if entry.index <= hard_state.commit]
    voters, learners = _configuration(snapshot, kept)
    others = sorted(node for node in (*voters, *learners) if node != own)
    at = kept[-1].index if kept else snapshot.index
    added: list[Entry] = []
    changes = [raft_pb2.ConfChange(type=raft_pb2.ConfChangeRemoveNode, node_id=node) for node in others]
    if own not in voters:
        member = members.members.get(own, Member(own, ("http://localhost:2380",)))
        context = membership.promotion_context(member) if own in learners else membership.to_json(member)
        changes.insert(0, raft_pb2.ConfChange(type=raft_pb2.ConfChangeAddNode, node_id=own, context=context))
    for change in changes:
        at += 1
        added.append(Entry(hard_state.term, at, change.SerializeToString(), EntryType.CONF_CHANGE))
    decreed = HardState(hard_state.term, hard_state.vote, at)
    log_file.save(decreed, added)
    log_file.sync()
    log.warning(
        "forcing restart member",
        local_member_id=f"{own:x}",
        commit_index=at,
        removed=len(others),
        discarded=len(entries) - len(kept),
    )
    return RaftLog(snapshot, kept + added), decreed


def _configuration(snapshot: Snapshot, entries: list[Entry]) -> tuple[dict[int, None], dict[int, None]]:
    """Voters and learners as of the end of `entries`."""
    state = snapshot.conf_state
    voters = dict.fromkeys((*state.voters, *state.voters_outgoing)) if snapshot.index else {}
    learners = dict.fromkeys((*state.learners, *state.learners_next)) if snapshot.index else {}
    for entry in entries:
        if entry.type is EntryType.NORMAL:
            continue
        change, _, _ = raft_codec.conf_change_of(entry)
        for kind, node in change.changes:
            if kind is ConfChangeType.UPDATE_NODE:
                continue
            voters.pop(node, None)
            learners.pop(node, None)
            if kind is ConfChangeType.ADD_NODE:
                voters[node] = None
            elif kind is ConfChangeType.ADD_LEARNER_NODE:
                learners[node] = None
    return voters, learners
