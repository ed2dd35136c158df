"""Pure: the state of one member of a Raft group, and what every role does with it. Sections are cited as in core.py."""

import random
from dataclasses import dataclass, field
from enum import Enum

from kubette.raft import confchange
from kubette.raft.log import RaftLog
from kubette.raft.messages import (
    AFTER_PERSIST,
    NO_NODE,
    ConfState,
    EntryType,
    HardState,
    Message,
    MessageType,
    ReadState,
    Snapshot,
)
from kubette.raft.progress import Progress
from kubette.raft.quorum import VoteResult
from kubette.raft.read_index import ReadOnly
from kubette.raft.tracker import Config, Tracker

CAMPAIGN_TRANSFER = b"CampaignTransfer"  # a vote request that a leader asked for: stickiness does not apply


class Role(Enum):
    FOLLOWER = "StateFollower"
    PRE_CANDIDATE = "StatePreCandidate"
    CANDIDATE = "StateCandidate"
    LEADER = "StateLeader"


class Campaign(Enum):
    PRE_ELECTION = "CampaignPreElection"
    ELECTION = "CampaignElection"
    TRANSFER = "CampaignTransfer"


@dataclass(frozen=True, slots=True)
class Options:
    """A member's settings. The driver decides how long a tick is."""

    id: int
    election_ticks: int = 10
    heartbeat_ticks: int = 1
    max_size_per_message: int = 512 * 1024
    max_inflight_messages: int = 512
    max_inflight_bytes: int = 64 << 20
    max_uncommitted_size: int = 1 << 30
    max_committed_size_per_ready: int = 4 << 20
    pre_vote: bool = True
    check_quorum: bool = True


@dataclass(slots=True)
class Outbox:
    """The output that the member has queued since the last Ready."""

    messages: list[Message] = field(default_factory=list)
    messages_after_persist: list[Message] = field(default_factory=list)
    read_states: list[ReadState] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)  # messages for the driver to log


class Member:
    """The state of one Raft member, which follower.py, candidate.py and leader.py work on."""

    def __init__(
        self, options: Options, log: RaftLog, hard_state: HardState, conf_state: ConfState, rng: random.Random
    ) -> None:
        assert options.id != NO_NODE, "a member's id cannot be 0"
        assert options.election_ticks > options.heartbeat_ticks > 0, (
            "election_ticks must be greater than heartbeat_ticks"
        )
        self.options = options
        self.id = options.id
        self.log = log
        # A torn write may have left entries of a term and not the hard state that goes with them. In that term nobody
        # got this member's vote: it would have been on disk before.
        self.term = max(hard_state.term, log.last_term)
        self.vote = hard_state.vote if self.term == hard_state.term else NO_NODE
        self.log.commit_to(hard_state.commit)
        self.rng = rng
        self.role = Role.FOLLOWER
        self.lead = NO_NODE
        self.tracker = Tracker(options.max_inflight_messages, options.max_inflight_bytes)
        self.read_only = ReadOnly()
        self.pending_reads: list[Message] = []  # reads that came before the leader committed an entry of its term
        self.out = Outbox()
        self.lead_transferee = NO_NODE
        self.pending_conf_index = 0  # no further configuration change until this index is applied
        self.has_left = False  # a change of the configuration removed this member
        self.uncommitted_size = 0
        self.election_elapsed = 0
        self.heartbeat_elapsed = 0
        self.randomized_election_ticks = 0
        self._switch_config(confchange.restore(conf_state))
        self.become_follower(self.term, NO_NODE)

    @property
    def hard_state(self) -> HardState:
        return HardState(self.term, self.vote, self.log.committed)

    @property
    def is_learner(self) -> bool:
        progress = self.tracker.progress.get(self.id)
        return progress is not None and progress.is_learner

    def promotable(self) -> bool:
        """Return whether the member may stand for election. It must be a voter with no pending snapshot."""
        progress = self.tracker.progress.get(self.id)
        return progress is not None and not progress.is_learner and self.log.pending_snapshot is None

    def reset(self, term: int) -> None:
        if term != self.term:
            self.term = term
            self.vote = NO_NODE
        self.lead = NO_NODE
        self.election_elapsed = self.heartbeat_elapsed = 0
        # Randomized timeouts: split votes are rare and resolved quickly (§5.2).
        self.randomized_election_ticks = self.options.election_ticks + self.rng.randrange(self.options.election_ticks)
        self.lead_transferee = NO_NODE
        self.tracker.reset_votes()
        for node, old in self.tracker.progress.items():
            # The member's own log counts only as far as it is on disk.
            match = self.log.stable if node == self.id else 0
            self.tracker.progress[node] = Progress(
                self.log.last_index + 1, self.tracker.new_inflights(), match, old.is_learner
            )
        self.pending_conf_index = 0
        self.uncommitted_size = 0
        self.read_only = ReadOnly()
        self.pending_reads = []

    def become_follower(self, term: int, lead: int) -> None:
        previous = (self.role, self.term, self.lead)
        self.reset(term)
        self.lead = lead
        self.role = Role.FOLLOWER
        if previous != (self.role, self.term, self.lead):
            self.note(f"{self.id:x} became follower at term {self.term}")

    def become_candidate(self) -> None:
        assert self.role is not Role.LEADER, "invalid transition [leader -> candidate]"
        self.reset(self.term + 1)
        self.vote = self.id
        self.role = Role.CANDIDATE
        self.note(f"{self.id:x} became candidate at term {self.term}")

    def become_pre_candidate(self) -> None:
        assert self.role is not Role.LEADER, "invalid transition [leader -> pre-candidate]"
        # Neither term nor vote changes: a member cut off must not disturb the others when it returns (diss. §9.6).
        self.tracker.reset_votes()
        self.lead = NO_NODE
        self.role = Role.PRE_CANDIDATE
        self.note(f"{self.id:x} became pre-candidate at term {self.term}")

    def become_leader(self) -> None:
        assert self.role is not Role.FOLLOWER, "invalid transition [follower -> leader]"
        self.reset(self.term)
        self.lead = self.id
        self.role = Role.LEADER
        progress = self.tracker.progress[self.id]
        progress.become_replicate()
        progress.recent_active = True  # No quorum check clears the leader's own mark.
        # There may be a configuration change among the uncommitted entries: allow no other before they are applied.
        self.pending_conf_index = self.log.last_index
        self.note(f"{self.id:x} became leader at term {self.term}")

    def hup(self, campaign: Campaign) -> None:
        """Stand for election, unless something forbids it."""
        if self.role is Role.LEADER or not self.promotable():
            return
        if self._committed_conf_change_waits():
            # Our configuration is not yet the one that the committed log prescribes: we might count the wrong votes.
            self.note(
                f"{self.id:x} cannot campaign at term {self.term} since there are still pending configuration "
                "changes to apply"
            )
            return
        self.note(f"{self.id:x} is starting a new election at term {self.term}")
        self.campaign(campaign)

    def _committed_conf_change_waits(self) -> bool:
        return any(entry.type is not EntryType.NORMAL for entry in self.log.next_committed_entries())

    def campaign(self, campaign: Campaign) -> None:
        if campaign is Campaign.PRE_ELECTION:
            self.become_pre_candidate()
            request = MessageType.PRE_VOTE
            term = self.term + 1
        else:
            self.become_candidate()
            request = MessageType.VOTE
            term = self.term
        if self.poll(self.id, granted=True) is VoteResult.WON:
            # A single voter decides alone. A vote that counts must be on disk, one's own too: see
            # `Raft.vote_persisted`.
            if campaign is Campaign.PRE_ELECTION:
                self.campaign(Campaign.ELECTION)
            return
        context = CAMPAIGN_TRANSFER if campaign is Campaign.TRANSFER else b""
        who = f"{self.id:x} [logterm: {self.log.last_term}, index: {self.log.last_index}]"
        name = "MsgPreVote" if request is MessageType.PRE_VOTE else "MsgVote"
        for node in self.tracker.config.all_voters():
            if node != self.id:
                self.note(f"{who} sent {name} request to {node:x} at term {self.term}")
                self.send(
                    Message(
                        request,
                        to=node,
                        term=term,
                        index=self.log.last_index,
                        log_term=self.log.last_term,
                        context=context,
                    )
                )

    def poll(self, node: int, granted: bool) -> VoteResult:
        self.tracker.record_vote(node, granted)
        return self.tracker.tally()

    def send(self, message: Message) -> None:
        """Queue a message, and fill in its term and, unless it is forwarded, its sender. Votes and acknowledgements
        wait until the state that they promise is on disk.
        """
        kind = message.type
        sender = message.from_ or self.id
        term = message.term
        if kind in _CARRY_TERM:
            assert term, f"term should be set when sending {kind.name}"
        elif kind is not MessageType.PROP and kind is not MessageType.READ_INDEX:  # those belong to no term
            term = self.term
        message = Message(kind, message.to, sender, term, *message[4:])  # as `_replace` does, in a third of the time
        assert message.to != self.id, f"sending {kind.name} to itself"
        (self.out.messages_after_persist if kind in AFTER_PERSIST else self.out.messages).append(message)

    def note(self, text: str) -> None:
        self.out.notes.append(text)

    def handle_append(self, message: Message) -> None:
        if message.index < self.log.committed:
            self.send(Message(MessageType.APP_RESP, to=message.from_, index=self.log.committed))
            return
        last = self.log.maybe_append(message.index, message.log_term, message.commit, message.entries)
        if last is not None:
            self.send(Message(MessageType.APP_RESP, to=message.from_, index=last))
            return
        # Hint where the logs may meet, so that the leader skips a whole term at a time (§5.3, last paragraph).
        hint_index, hint_term = self.log.find_conflict_by_term(message.index, message.log_term)
        self.send(
            Message(
                MessageType.APP_RESP,
                to=message.from_,
                index=message.index,
                reject=True,
                reject_hint=hint_index,
                log_term=hint_term,
            )
        )

    def handle_heartbeat(self, message: Message) -> None:
        self.log.commit_to(message.commit)
        self.send(Message(MessageType.HEARTBEAT_RESP, to=message.from_, context=message.context))

    def handle_snapshot(self, message: Message) -> None:
        assert message.snapshot is not None
        self._restore(message.snapshot)
        # Entries behind the commit index may differ from the leader's, so they are not acknowledged.
        self.send(Message(MessageType.APP_RESP, to=message.from_, index=self.log.committed))

    def _restore(self, snapshot: Snapshot) -> None:
        """Restore from a snapshot (§7), unless it has nothing new or is not meant for this member."""
        if snapshot.index <= self.log.committed:
            return
        state = snapshot.conf_state
        if self.id not in (*state.voters, *state.learners, *state.voters_outgoing):
            self.note(f"{self.id:x} attempted to restore snapshot but it is not in its ConfState")
            return
        if self.log.match_term(snapshot.index, snapshot.term):
            # We have the entries already: only learn that they are committed.
            self.log.commit_to(snapshot.index)
            return
        self.log.restore(snapshot)
        self._switch_config(confchange.restore(state))
        self.note(f"{self.id:x} restored snapshot [index: {snapshot.index}, term: {snapshot.term}]")

    def _switch_config(self, config: Config) -> None:
        self.tracker.config = config
        learners = {*config.learners}
        progress = {}
        for node in sorted({*config.voters, *config.outgoing, *learners}):
            kept = self.tracker.progress.get(node)
            if kept is None:
                kept = Progress(max(self.log.last_index, 1), self.tracker.new_inflights())
                # A newcomer counts as active, or the next quorum check could depose the leader that added it.
                kept.recent_active = True
            kept.is_learner = node in learners
            progress[node] = kept
        self.tracker.progress = progress


_CARRY_TERM = frozenset({MessageType.VOTE, MessageType.VOTE_RESP, MessageType.PRE_VOTE, MessageType.PRE_VOTE_RESP})
