"""Pure: the interface of the library: what goes in, and the Ready that comes out (etcd's RawNode)."""

import random
from collections.abc import Sequence
from typing import NamedTuple

from kubette.raft.core import Raft
from kubette.raft.log import RaftLog
from kubette.raft.member import Options, Outbox, Role
from kubette.raft.messages import (
    LOCAL,
    NO_NODE,
    RESPONSES,
    ConfChange,
    ConfState,
    Entry,
    EntryType,
    HardState,
    Message,
    MessageType,
    ReadState,
    Snapshot,
)


class SoftState(NamedTuple):
    """The state that need not survive a crash: the current leader and this member's role."""

    lead: int
    role: Role


class Ready(NamedTuple):
    """The work that the driver must do now. See the package's docstring for the order."""

    soft_state: SoftState | None  # None if unchanged
    hard_state: HardState | None  # None if unchanged
    entries: tuple[Entry, ...]
    snapshot: Snapshot | None
    committed_entries: tuple[Entry, ...]
    messages: Sequence[Message]
    messages_after_persist: Sequence[Message]
    read_states: Sequence[ReadState]
    notes: Sequence[str]
    # Set if the entries, the term, the vote or the members have changed. Any other commit index can be learnt again.
    must_sync: bool


class Node:
    """One member. At most one Ready is under way: `ready`, then `advance`; other inputs may come in between."""

    def __init__(
        self, options: Options, log: RaftLog, hard_state: HardState, conf_state: ConfState, rng: random.Random
    ) -> None:
        self.raft = Raft(options, log, hard_state, conf_state, rng)
        self._soft_state = SoftState(NO_NODE, Role.FOLLOWER)
        self._hard_state = self.raft.hard_state._replace(term=hard_state.term, vote=hard_state.vote)  # what is on disk
        self._under_way: Ready | None = None
        self._held: Message | None = None

    # These properties are for drivers. Only tests and simulations should use `raft` directly.

    @property
    def options(self) -> Options:
        return self.raft.options

    @property
    def term(self) -> int:
        return self.raft.term

    @property
    def lead(self) -> int:
        return self.raft.lead

    @property
    def is_leader(self) -> bool:
        return self.raft.role is Role.LEADER

    @property
    def is_transferring(self) -> bool:
        """Return whether this leader is handing over, and therefore takes no proposals."""
        return self.raft.lead_transferee != NO_NODE

    @property
    def is_learner(self) -> bool:
        return self.raft.is_learner

    @property
    def has_one_voter(self) -> bool:
        return self.raft.tracker.is_singleton()

    @property
    def conf_state(self) -> ConfState:
        return self.raft.tracker.config.conf_state()

    @property
    def committed(self) -> int:
        return self.raft.log.committed

    @property
    def applied(self) -> int:
        return self.raft.log.applied

    @property
    def stable(self) -> int:
        """Return the index up to which the log is on disk."""
        return self.raft.log.stable

    @property
    def compacted(self) -> int:
        """Return the index after which the log begins."""
        return self.raft.log.offset

    @property
    def snapshot_index(self) -> int:
        return self.raft.log.snapshot.index

    def entries(self) -> Sequence[Entry]:
        """Return all entries that the log still holds."""
        return self.raft.log.slice(self.raft.log.first_index, self.raft.log.last_index + 1)

    def match(self, node: int) -> int | None:
        """Return the highest index that `node` is known to have of this leader's log, or None for a non-member."""
        progress = self.raft.tracker.progress.get(node)
        return None if progress is None else progress.match

    def status(self) -> dict[str, object]:
        """Describe this member as upstream's Status does in JSON. Only a leader knows the others' progress."""
        raft = self.raft
        progress = {}
        if self.is_leader:
            for node, known in raft.tracker.progress.items():
                progress[f"{node:x}"] = {"match": known.match, "next": known.next, "state": known.state.value}
        return {
            "id": f"{raft.id:x}",
            "term": raft.term,
            "vote": f"{raft.vote:x}",
            "commit": self.committed,
            "lead": f"{raft.lead:x}",
            "raftState": raft.role.value,
            "applied": self.applied,
            "progress": progress,
            "leadtransferee": f"{raft.lead_transferee:x}",
        }

    def advance_election(self, ticks: int) -> None:
        """Set the election timer as if no leader had been heard from for `ticks` ticks."""
        self.raft.election_elapsed = ticks

    def step_down(self) -> None:
        self.raft.become_follower(self.raft.term, NO_NODE)

    def tick(self) -> None:
        self.raft.tick()

    def campaign(self) -> None:
        self.raft.step(Message(MessageType.HUP))

    def step(self, message: Message) -> None:
        """Process a message from another member."""
        if message.type in LOCAL:
            return
        if message.type in RESPONSES and message.from_ not in self.raft.tracker.progress:
            return
        if message.type is MessageType.SNAP and self._under_way is not None:
            # The current Ready may still change the configuration that a snapshot replaces, so it must finish first.
            self._held = message
            return
        self.raft.step(message)

    def propose(self, datas: Sequence[bytes]) -> None:
        """Propose entries, in this order and without others between. Raises ProposalDropped."""
        entries = tuple([Entry(0, 0, data) for data in datas])
        self.raft.step(Message(MessageType.PROP, from_=self.raft.id, entries=entries))

    def propose_conf_change(self, data: bytes, entry_type: EntryType = EntryType.CONF_CHANGE_V2) -> None:
        """Propose a configuration change, encoded by the driver, who calls `apply_conf_change` when it is committed."""
        self.raft.step(Message(MessageType.PROP, from_=self.raft.id, entries=(Entry(0, 0, data, entry_type),)))

    def apply_conf_change(self, change: ConfChange) -> ConfState:
        return self.raft.apply_conf_change(change)

    def read_index(self, context: bytes) -> None:
        """Ask for a ReadState with this (unique) context. It may never come: then ask again."""
        self.raft.step(Message(MessageType.READ_INDEX, from_=self.raft.id, context=context))

    def transfer_leadership(self, target: int) -> None:
        self.raft.step(Message(MessageType.TRANSFER_LEADER, from_=target))

    def report_unreachable(self, node: int) -> None:
        self.raft.step(Message(MessageType.UNREACHABLE, from_=node))

    def report_snapshot(self, node: int, failed: bool) -> None:
        """Report that a snapshot transfer to `node` has finished or failed."""
        self.raft.step(Message(MessageType.SNAP_STATUS, from_=node, reject=failed))

    def compact(self, index: int, snapshot: Snapshot | None = None) -> None:
        """Drop the entries up to `index`. Members that still need them get `snapshot`, which must be durable and at
        `index` or later.
        """
        if snapshot is not None:
            assert snapshot.index >= index, f"snapshot {snapshot.index} does not cover {index}"
            self.raft.log.snapshot = snapshot
        assert self.raft.log.snapshot.index >= index, "compacting without a snapshot"
        self.raft.log.compact(index)

    def take_immediate(self) -> tuple[Sequence[Message], Sequence[ReadState]]:
        """Take the output that need not wait for the disk, such as a leader's requests and read states. This may be
        called while a Ready is in progress.
        """
        out = self.raft.out
        messages = out.messages
        read_states = out.read_states
        out.messages = []
        out.read_states = []
        return messages, read_states

    def has_ready(self) -> bool:
        if self._under_way is not None:
            return False
        raft = self.raft
        log = self.raft.log
        out = self.raft.out
        return bool(
            out.messages
            or out.messages_after_persist
            or out.read_states
            or out.notes
            or log.committed > log.applied
            or log.stable < log.last_index
            or log.pending_snapshot is not None
            or (raft.term, raft.vote, log.committed) != self._hard_state
            or (raft.lead, raft.role) != self._soft_state
        )

    def ready(self) -> Ready:
        assert self._under_way is None, "the Ready before was not advanced"
        raft = self.raft
        out = self.raft.out
        raft.out = Outbox()
        soft_state = SoftState(raft.lead, raft.role)
        hard_state = raft.hard_state
        entries = raft.log.unstable_entries()
        committed = raft.log.next_committed_entries(raft.options.max_committed_size_per_ready)
        changed = hard_state != self._hard_state
        ready = Ready(
            soft_state=soft_state if soft_state != self._soft_state else None,
            hard_state=hard_state if changed else None,
            entries=entries,
            snapshot=raft.log.pending_snapshot,
            committed_entries=committed,
            messages=out.messages,
            messages_after_persist=out.messages_after_persist,
            read_states=out.read_states,
            notes=out.notes,
            # Sync a committed membership change. Only the removed member might be able to report it again, and it may
            # be gone by then. A cluster of two would wait for its vote for ever.
            must_sync=bool(entries)
            or hard_state[:2] != self._hard_state[:2]
            or any(entry.type is not EntryType.NORMAL for entry in committed),
        )
        self._soft_state = soft_state
        self._hard_state = hard_state
        self._under_way = ready
        return ready

    def advance(self) -> None:
        """Acknowledge that the current Ready has been persisted, sent and applied."""
        ready = self._under_way
        self._under_way = None
        assert ready is not None, "nothing to advance"
        log = self.raft.log
        if ready.snapshot is not None:
            assert log.pending_snapshot is ready.snapshot, "`step` holds a newer snapshot back until now"
            log.pending_snapshot = None
            self.raft.applied_to(ready.snapshot.index, ())
        if ready.entries:
            last = ready.entries[-1]
            self.raft.stable_to(last.index, last.term)
        if ready.committed_entries:
            self.raft.applied_to(ready.committed_entries[-1].index, ready.committed_entries)
        if self._hard_state[:2] == (self.raft.term, self.raft.id):
            self.raft.vote_persisted()
        if self._held is not None:
            held = self._held
            self._held = None
            self.raft.step(held)
