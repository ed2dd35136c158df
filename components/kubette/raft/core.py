"""Pure: the Raft state machine: the rules about terms and votes, and which role gets a message.

The state is in member.py; what differs by role is in follower.py, candidate.py and leader.py. Sections cited: the Raft
paper (§) and Ongaro's dissertation (diss. §). Beyond the paper, as in etcd: pre-vote (diss. §9.6), check-quorum with
stickiness to a leader (diss. §6.2, §9.6), ReadIndex (diss. §6.4), leadership transfer (diss. §3.10), learners and joint
configurations (diss. §4).
"""

from collections.abc import Sequence

from kubette.raft import candidate, confchange, follower, leader
from kubette.raft.member import CAMPAIGN_TRANSFER, Campaign, Member, Role
from kubette.raft.messages import (
    NO_NODE,
    ConfChange,
    ConfState,
    Entry,
    Message,
    MessageType,
    total_size,
)
from kubette.raft.quorum import VoteResult


class Raft(Member):
    """One member's state machine.

    Its inputs are `tick` and `step`. Its outputs are the outbox and the log's markers.
    """

    def tick(self) -> None:
        """Advance the logical clock by one tick."""
        if self.role is Role.LEADER:
            leader.tick(self)
            return
        self.election_elapsed += 1
        if self.promotable() and self.election_elapsed >= self.randomized_election_ticks:
            self.election_elapsed = 0
            self.hup(Campaign.PRE_ELECTION if self.options.pre_vote else Campaign.ELECTION)

    def step(self, message: Message) -> None:
        """Process a message. The rules about terms come first, because they hold in every role (§5.1)."""
        if message.term > self.term:
            if not self._accept_higher_term(message):
                return
        elif 0 < message.term < self.term:
            self._answer_lower_term(message)
            return
        kind = message.type
        if kind is MessageType.HUP:
            self.hup(Campaign.PRE_ELECTION if self.options.pre_vote else Campaign.ELECTION)
        elif kind is MessageType.VOTE or kind is MessageType.PRE_VOTE:
            self._answer_vote(message)
        elif self.role is Role.LEADER:
            leader.step(self, message)
        elif self.role is Role.FOLLOWER:
            follower.step(self, message)
        else:
            candidate.step(self, message)

    def _accept_higher_term(self, message: Message) -> bool:
        kind = message.type
        if kind is MessageType.VOTE or kind is MessageType.PRE_VOTE:
            forced = message.context == CAMPAIGN_TRANSFER
            hears_leader = (
                self.options.check_quorum
                and self.lead != NO_NODE
                and self.election_elapsed < self.options.election_ticks
            )
            if hears_leader and not forced:
                # A member that has recently heard from a leader ignores candidates, and keeps its term (diss. §4.2.3).
                return False
        if kind is MessageType.PRE_VOTE or (kind is MessageType.PRE_VOTE_RESP and not message.reject):
            # A pre-vote is about a future term, which no member enters before the real election.
            return True
        self.become_follower(message.term, NO_NODE)  # If a leader has sent the message, follower.py records that.
        return True

    def _answer_lower_term(self, message: Message) -> None:
        kind = message.type
        if kind in (MessageType.HEARTBEAT, MessageType.APP) and (self.options.check_quorum or self.options.pre_vote):
            # A leader of an old term would otherwise never learn of the new one, because its stickiness makes it ignore
            # our vote requests.
            self.send(Message(MessageType.APP_RESP, to=message.from_))
        elif kind is MessageType.PRE_VOTE:
            # Tell a candidate that is behind what the term is, or it would ask for ever.
            self.send(Message(MessageType.PRE_VOTE_RESP, to=message.from_, term=self.term, reject=True))

    def _answer_vote(self, message: Message) -> None:
        pre = message.type is MessageType.PRE_VOTE
        answer = MessageType.PRE_VOTE_RESP if pre else MessageType.VOTE_RESP
        # One vote per term, first come first served (§5.2); and only for a log at least as up to date as ours (§5.4.1).
        free = (
            self.vote == message.from_
            or (self.vote == NO_NODE and self.lead == NO_NODE)
            or (pre and message.term > self.term)
        )
        # The remaining member of two may not know yet that this one was removed, and cannot lead without its vote. It
        # may lack entries of this log, but no committed ones, because each commit needed its disk. That does not hold
        # if more than one member remains.
        alone = self.has_left and self.tracker.config.all_voters() == [message.from_]
        if free and self.log.is_up_to_date(message.index, message.log_term, committed_only=alone):
            self.send(Message(answer, to=message.from_, term=message.term))
            if not pre:
                self.election_elapsed = 0
                self.vote = message.from_
        else:
            self.send(Message(answer, to=message.from_, term=self.term, reject=True))

    def apply_conf_change(self, change: ConfChange) -> ConfState:
        """Put a configuration change into effect as its entry is applied, at the same index on every member."""
        was_member = self.id in self.tracker.progress
        self._switch_config(confchange.apply(self.tracker.config, change))
        self.has_left = self.id not in self.tracker.progress and (was_member or self.has_left)
        if self.role is Role.LEADER:
            leader.config_changed(self)
        return self.tracker.config.conf_state()

    def vote_persisted(self) -> None:
        """Record that this member's vote in this term is on disk. A sole voter wins the election now.

        If it won earlier, learners could hold entries of a term that it forgets in a crash and then reuses for other
        entries.
        """
        if self.role is Role.CANDIDATE and self.tracker.tally() is VoteResult.WON:
            leader.take_office(self)

    def stable_to(self, index: int, term: int) -> None:
        """Record that the log is on disk up to `index`. Only now does the leader count itself towards the quorum."""
        self.log.stable_to(index, term)
        if self.role is Role.LEADER:
            leader.persisted(self)

    def applied_to(self, index: int, applied: Sequence[Entry]) -> None:
        self.log.applied_to(index)
        self.uncommitted_size = max(0, self.uncommitted_size - total_size(applied))
        if self.role is Role.LEADER:
            leader.maybe_leave_joint(self)
