"""Pure: what a leader does: append, replicate, count, heartbeat, confirm reads, hand over."""

from collections.abc import Sequence

from kubette.raft.member import Member
from kubette.raft.messages import (
    NO_NODE,
    Entry,
    EntryType,
    Message,
    MessageType,
    ProposalDropped,
    ReadState,
    total_size,
)
from kubette.raft.progress import Progress, State
from kubette.raft.quorum import VoteResult, joint_vote_result
from kubette.raft.read_index import MAX_PENDING


def take_office(raft: Member) -> None:
    """Become the leader after winning an election, and append an empty entry."""
    raft.become_leader()
    # The new leader learns what is committed by committing an entry of its own term (§8).
    accepted = append_entries(raft, (Entry(0, 0),))
    assert accepted, "the empty entry was dropped"
    raft.uncommitted_size = 0
    broadcast_append(raft)


def tick(raft: Member) -> None:
    raft.heartbeat_elapsed += 1
    raft.election_elapsed += 1
    if raft.election_elapsed >= raft.options.election_ticks:
        raft.election_elapsed = 0
        own = raft.tracker.progress.get(raft.id)
        if own is None or own.is_learner:
            raft.note(f"{raft.id:x} stepped down to follower since it no longer votes")
            raft.become_follower(raft.term, NO_NODE)
            return
        if raft.options.check_quorum:
            _check_quorum(raft)
        # A transfer that takes longer than an election has failed: serve again (diss. §3.10).
        raft.lead_transferee = NO_NODE
    if raft.lead == raft.id and raft.heartbeat_elapsed >= raft.options.heartbeat_ticks:
        raft.heartbeat_elapsed = 0
        _broadcast_heartbeat(raft, raft.read_only.last_context())


def _check_quorum(raft: Member) -> None:
    """Step down if no majority has been heard from for an election timeout (diss. §6.2)."""
    if not raft.tracker.quorum_active():
        raft.note(f"{raft.id:x} stepped down to follower since quorum is not active")
        raft.become_follower(raft.term, NO_NODE)
        return
    for node, progress in raft.tracker.progress.items():
        if node != raft.id:
            progress.recent_active = False


def step(raft: Member, message: Message) -> None:
    kind = message.type
    if kind is MessageType.PROP:
        _propose(raft, message)
        return
    if kind is MessageType.READ_INDEX:
        _read_index(raft, message)
        return
    progress = raft.tracker.progress.get(message.from_)
    if progress is None:
        return
    if kind is MessageType.APP_RESP:
        progress.recent_active = True
        if message.reject:
            _append_rejected(raft, message, progress)
        else:
            _append_accepted(raft, message.from_, message.index, progress)
    elif kind is MessageType.HEARTBEAT_RESP:
        progress.recent_active = True
        # Do this even with a full window. The empty append that follows shows whether earlier ones were lost.
        progress.flow_paused = False
        if progress.match < raft.log.last_index or progress.state is State.PROBE:
            _maybe_send_append(raft, message.from_, progress, send_if_empty=True)
        _read_acknowledged(raft, message)
    elif kind is MessageType.SNAP_STATUS:
        if progress.state is State.SNAPSHOT:
            if message.reject:
                progress.pending_snapshot = 0
            progress.become_probe()
            # Wait for the member to answer before sending anything more.
            progress.flow_paused = True
    elif kind is MessageType.UNREACHABLE:
        if progress.state is State.REPLICATE:
            progress.become_probe()
    elif kind is MessageType.TRANSFER_LEADER:
        _transfer(raft, message.from_, progress)


def append_entries(raft: Member, entries: Sequence[Entry]) -> bool:
    """Append entries to the leader's log. Return False if too much is waiting to be committed."""
    size = total_size(entries)
    if raft.uncommitted_size and raft.uncommitted_size + size > raft.options.max_uncommitted_size:
        return False
    raft.uncommitted_size += size
    term = raft.term
    index = raft.log.last_index
    raft.log.append(
        [Entry(term, index + position, entry.data, entry.type) for position, entry in enumerate(entries, 1)]
    )
    return True


def _propose(raft: Member, message: Message) -> None:
    if raft.id not in raft.tracker.progress:
        raise ProposalDropped("removed from the configuration")
    if raft.lead_transferee != NO_NODE:
        raise ProposalDropped(f"transfer of leadership to {raft.lead_transferee:x} is in progress")
    entries = list(message.entries)
    pending = raft.pending_conf_index
    for position, entry in enumerate(entries, 1):
        if entry.type is EntryType.NORMAL:
            continue
        leaves = entry.type is EntryType.CONF_CHANGE_V2 and not entry.data
        if pending > raft.log.applied or raft.tracker.config.joint != leaves:
            # One change at a time: the entry keeps its place, but changes nothing.
            raft.note(
                f"{raft.id:x} ignoring conf change: pending at index {pending}, applied {raft.log.applied}, joint "
                f"{raft.tracker.config.joint}"
            )
            entries[position - 1] = Entry(0, 0)
        else:
            pending = raft.log.last_index + position
    if not append_entries(raft, entries):
        raise ProposalDropped("too much is uncommitted")
    raft.pending_conf_index = pending
    broadcast_append(raft)


def persisted(raft: Member) -> None:
    """Record that the leader's own log is on disk up to `stable`, and advance the commit index if possible."""
    own = raft.tracker.progress.get(raft.id)
    if own is not None and own.maybe_update(raft.log.stable) and _maybe_commit(raft):
        broadcast_append(raft)


def _maybe_commit(raft: Member) -> bool:
    if not raft.log.maybe_commit(raft.tracker.committed(), raft.term):
        return False
    if raft.pending_reads:
        pending = raft.pending_reads
        raft.pending_reads = []
        for message in pending:
            _read_index(raft, message)
    return True


def committed_in_term(raft: Member) -> bool:
    """Return whether the leader has committed an entry of its own term, so it knows the commit index (diss. §6.4)."""
    return raft.log.term(raft.log.committed) == raft.term


def broadcast_append(raft: Member) -> None:
    for node, progress in raft.tracker.progress.items():
        if node != raft.id:
            _maybe_send_append(raft, node, progress, send_if_empty=True)


def _maybe_send_append(raft: Member, node: int, progress: Progress, send_if_empty: bool) -> bool:
    """Send the member what it lacks, if flow control allows it. Return whether anything was sent."""
    if progress.is_paused():
        return False
    previous = progress.next - 1
    previous_term = raft.log.term(previous)
    if previous_term is None:
        return _maybe_send_snapshot(raft, node, progress)
    entries: tuple[Entry, ...] = ()
    if progress.next <= raft.log.last_index and not (progress.state is State.REPLICATE and progress.inflights.full()):
        entries = raft.log.slice(progress.next, raft.log.last_index + 1, raft.options.max_size_per_message)
    if not entries and not send_if_empty:
        return False
    raft.send(
        Message(
            MessageType.APP, to=node, index=previous, log_term=previous_term, entries=entries, commit=raft.log.committed
        )
    )
    progress.sent_entries(len(entries), total_size(entries))
    return True


def _maybe_send_snapshot(raft: Member, node: int, progress: Progress) -> bool:
    if not progress.recent_active:
        return False
    snapshot = raft.log.snapshot
    assert snapshot.index >= raft.log.offset, (
        f"snapshot {snapshot.index} is older than the log's start {raft.log.offset}"
    )
    raft.send(Message(MessageType.SNAP, to=node, snapshot=snapshot))
    progress.become_snapshot(snapshot.index)
    raft.note(f"{raft.id:x} sent snapshot [index: {snapshot.index}, term: {snapshot.term}] to {node:x}")
    return True


def _append_accepted(raft: Member, node: int, index: int, progress: Progress) -> None:
    was_paused = progress.is_paused()
    if not progress.maybe_update(index) and not (progress.match == index and progress.state is State.PROBE):
        return
    if progress.state is State.PROBE:
        progress.become_replicate()
    elif progress.state is State.SNAPSHOT:
        if progress.match + 1 >= raft.log.first_index:
            progress.become_replicate()
    else:
        progress.inflights.free_le(index)
    if _maybe_commit(raft):
        broadcast_append(raft)
    elif was_paused:
        _maybe_send_append(raft, node, progress, send_if_empty=True)
    # The window may be open again: fill it.
    while _maybe_send_append(raft, node, progress, send_if_empty=False):
        pass
    if node == raft.lead_transferee and progress.match == raft.log.last_index:
        raft.send(Message(MessageType.TIMEOUT_NOW, to=node))


def _append_rejected(raft: Member, message: Message, progress: Progress) -> None:
    hint = message.reject_hint
    if message.log_term > 0:
        # Skip every position of ours whose term the member cannot have.
        hint, _ = raft.log.find_conflict_by_term(message.reject_hint, message.log_term)
    if progress.maybe_decr_to(message.index, hint):
        if progress.state is State.REPLICATE:
            progress.become_probe()
        _maybe_send_append(raft, message.from_, progress, send_if_empty=True)


def _broadcast_heartbeat(raft: Member, context: bytes) -> None:
    for node, progress in raft.tracker.progress.items():
        if node != raft.id:
            # Never commit beyond what the member is known to have: its log may differ there.
            commit = min(progress.match, raft.log.committed)
            raft.send(Message(MessageType.HEARTBEAT, to=node, commit=commit, context=context))


def _read_index(raft: Member, message: Message) -> None:
    if not committed_in_term(raft):
        # Until then the leader does not know the commit index: wait (diss. §6.4).
        if len(raft.pending_reads) < MAX_PENDING:
            raft.pending_reads.append(message)
        return
    if raft.tracker.is_singleton() and raft.id in raft.tracker.config.voters:
        _answer_read(raft, message, raft.log.committed)
        return
    if raft.read_only.add_request(raft.log.committed, message):
        context = raft.read_only.last_context()
        raft.read_only.recv_ack(raft.id, context)
        _broadcast_heartbeat(raft, context)


def _read_acknowledged(raft: Member, message: Message) -> None:
    acks = raft.read_only.recv_ack(message.from_, message.context)
    config = raft.tracker.config
    if not acks or joint_vote_result(config.voters, config.outgoing, acks) is not VoteResult.WON:
        return
    for pending in raft.read_only.advance(message.context):
        _answer_read(raft, pending.request, pending.index)


def _answer_read(raft: Member, request: Message, index: int) -> None:
    if request.from_ in (NO_NODE, raft.id):
        raft.out.read_states.append(ReadState(index, request.context))
    else:
        raft.send(Message(MessageType.READ_INDEX_RESP, to=request.from_, index=index, context=request.context))


def _transfer(raft: Member, target: int, progress: Progress) -> None:
    if progress.is_learner or target == raft.lead_transferee:
        return
    # A new request cancels the previous transfer.
    raft.lead_transferee = NO_NODE
    if target == raft.id:
        return
    raft.election_elapsed = 0
    raft.lead_transferee = target
    if progress.match == raft.log.last_index:
        raft.send(Message(MessageType.TIMEOUT_NOW, to=target))
    else:
        _maybe_send_append(raft, target, progress, send_if_empty=True)


def config_changed(raft: Member) -> None:
    """Update the leader's state after a configuration change has taken effect."""
    own = raft.tracker.progress.get(raft.id)
    if own is None or own.is_learner:
        # This leader was removed or demoted, and steps down now that the change is committed (diss. §4.2.2). It does
        # not do so at once. In a cluster of two, the other member must first learn of the commit, or it would need the
        # vote of a member that is gone.
        raft.election_elapsed = 0
    if _maybe_commit(raft):
        broadcast_append(raft)
    else:
        for node, progress in raft.tracker.progress.items():
            if node != raft.id:
                _maybe_send_append(raft, node, progress, send_if_empty=False)
    if raft.lead_transferee not in raft.tracker.config.all_voters():
        raft.lead_transferee = NO_NODE


def maybe_leave_joint(raft: Member) -> None:
    """Append the entry that leaves a joint configuration with auto-leave, once that configuration is applied."""
    if raft.tracker.config.auto_leave and raft.log.applied >= raft.pending_conf_index:
        if append_entries(raft, (Entry(0, 0, b"", EntryType.CONF_CHANGE_V2),)):
            raft.pending_conf_index = raft.log.last_index
            broadcast_append(raft)
