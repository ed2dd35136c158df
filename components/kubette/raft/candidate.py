"""Pure: what a candidate or pre-candidate does with messages (§5.2)."""

from kubette.raft import leader
from kubette.raft.member import Campaign, Member, Role
from kubette.raft.messages import NO_NODE, Message, MessageType, ProposalDropped
from kubette.raft.quorum import VoteResult


def step(raft: Member, message: Message) -> None:
    kind = message.type
    mine = MessageType.PRE_VOTE_RESP if raft.role is Role.PRE_CANDIDATE else MessageType.VOTE_RESP
    if kind is MessageType.PROP:
        raise ProposalDropped(f"no leader at term {raft.term}")
    if kind in (MessageType.APP, MessageType.HEARTBEAT, MessageType.SNAP):
        # Another member has won this term (§5.2). The message has our term, because `step` handles all others.
        raft.become_follower(message.term, message.from_)
        if kind is MessageType.APP:
            raft.handle_append(message)
        elif kind is MessageType.HEARTBEAT:
            raft.handle_heartbeat(message)
        else:
            raft.handle_snapshot(message)
    elif kind is mine:
        result = raft.poll(message.from_, not message.reject)
        if result is VoteResult.WON:
            if raft.role is Role.PRE_CANDIDATE:
                raft.campaign(Campaign.ELECTION)
            else:
                leader.take_office(raft)
        elif result is VoteResult.LOST:
            # Keep our term after a lost pre-vote. `step` has already adopted a rejection's higher term.
            raft.become_follower(raft.term, NO_NODE)
