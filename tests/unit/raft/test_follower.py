"""What a member that does not lead makes of old messages, snapshots and requests for its vote."""

import pytest

from harness.etcd.raft_member import T, finish, member, sent
from kubette.raft.member import Role
from kubette.raft.messages import ConfChange, ConfChangeType, ConfState, Entry, Message, Snapshot
from kubette.raft.node import Node

VOTERS = ConfState((1, 2, 3))
LOG = ((1, 1), (1, 2), (1, 3), (1, 4), (1, 5))
REMOVE = ConfChangeType.REMOVE_NODE


def acknowledged(node: Node) -> list[tuple[int, int, bool]]:
    return [(m.to, m.index, m.reject) for m in sent(finish(node), T.APP_RESP)]


def grants(node: Node, request: Message) -> bool:
    node.step(request)
    (response,) = [m for m in sent(finish(node)) if m.type in (T.VOTE_RESP, T.PRE_VOTE_RESP)]
    return not response.reject


def ticks_until_campaign(node: Node) -> int:
    finish(node)
    for ticks in range(1, 100):
        node.tick()
        if sent(finish(node)):
            return ticks
    raise AssertionError("the member does not campaign")


@pytest.mark.parametrize("index", [1, 2, 3])
def test_an_old_snapshot_undoes_no_commit(index: int) -> None:
    node = member(entries=LOG, term=1, commit=3)
    finish(node)
    node.compact(3, Snapshot(3, 1, VOTERS))
    node.step(Message(T.SNAP, 1, 2, 1, snapshot=Snapshot(index, 1, VOTERS)))
    assert acknowledged(node) == [(2, 3, False)]
    assert (node.committed, node.applied, node.raft.log.last_index) == (3, 3, 5)


def test_an_old_snapshot_does_not_replace_a_newer_one_that_waits_for_the_disk() -> None:
    node = member(term=1)
    for index in (9, 5):
        node.step(Message(T.SNAP, 1, 2, 1, snapshot=Snapshot(index, 1, VOTERS)))
    assert acknowledged(node) == [(2, 9, False), (2, 9, False)]
    assert node.applied == 9


@pytest.mark.parametrize(("state", "index"), [(VOTERS, 3), (ConfState((2, 3)), 0)], ids=["known", "for others"])
def test_a_snapshot_that_is_not_installed_acknowledges_no_entry_behind_it(state: ConfState, index: int) -> None:
    """The leader may have other entries there, and would count this member for them."""
    node = member(entries=LOG, term=2)
    node.step(Message(T.SNAP, 1, 2, 2, snapshot=Snapshot(3, 1, state)))
    assert acknowledged(node) == [(2, index, False)]


@pytest.mark.parametrize("state", [ConfState((2, 3), learners=(1,)), ConfState((2, 3), voters_outgoing=(1, 2))])
def test_learners_and_outgoing_voters_take_snapshots(state: ConfState) -> None:
    node = member(term=1)
    node.step(Message(T.SNAP, 1, 2, 1, snapshot=Snapshot(5, 1, state)))
    assert acknowledged(node) == [(2, 5, False)]
    assert (node.conf_state, node.is_learner) == (state, bool(state.learners))


def test_a_member_does_not_campaign_before_its_snapshot_is_applied() -> None:
    node = member(term=1)
    node.step(Message(T.SNAP, 1, 2, 1, snapshot=Snapshot(5, 1, VOTERS)))
    node.campaign()
    assert node.raft.role is Role.FOLLOWER


def test_an_old_append_is_answered_with_the_commit_index() -> None:
    node = member(entries=LOG, term=2, commit=3)
    node.step(Message(T.APP, 1, 2, 2, index=1, log_term=1, entries=(Entry(1, 2, b"x"),)))
    assert acknowledged(node) == [(2, 3, False)]


def test_the_last_voter_commits_nothing_by_itself_while_it_follows() -> None:
    node = member(2, term=1)
    node.apply_conf_change(ConfChange(((REMOVE, 2),)))
    node.step(Message(T.APP, 1, 2, 1, entries=(Entry(1, 1),)))
    finish(node)
    assert (node.stable, node.committed) == (1, 0)


def test_a_candidate_takes_the_entries_of_the_winner() -> None:
    node = member()
    node.campaign()
    node.step(Message(T.APP, 1, 2, 1, entries=(Entry(1, 1),)))
    assert acknowledged(node) == [(2, 1, False)]


@pytest.mark.parametrize("option", ["pre_vote", "check_quorum"])
def test_a_leader_of_an_old_term_is_told_the_new_one(option: str) -> None:
    node = member(term=3, **{option: True})
    node.step(Message(T.HEARTBEAT, 1, 2, 2))
    assert [(m.to, m.term) for m in sent(finish(node))] == [(2, 3)]


def test_without_a_leader_nothing_is_passed_on() -> None:
    node = member()
    node.read_index(b"r")
    node.transfer_leadership(2)
    assert not sent(finish(node))


def test_a_member_that_knows_the_leader_of_a_term_gives_no_vote_in_it() -> None:
    node = member()
    node.step(Message(T.HEARTBEAT, 1, 2, 1))
    assert not grants(node, Message(T.VOTE, 1, 3, 1))


def test_a_member_that_has_voted_gives_a_pre_vote_only_for_a_later_term() -> None:
    node = member(term=1, vote=2)
    assert not grants(node, Message(T.PRE_VOTE, 1, 3, 1))
    assert grants(node, Message(T.PRE_VOTE, 1, 3, 2))


def test_each_round_of_pre_votes_is_counted_anew() -> None:
    node = member(5, pre_vote=True)
    for voter in (2, 3):
        node.campaign()
        node.step(Message(T.PRE_VOTE_RESP, 1, voter, 1))
    assert (node.raft.role, node.term) == (Role.PRE_CANDIDATE, 0)


@pytest.mark.parametrize(
    "cause", [Message(T.VOTE, 1, 2, 1), Message(T.VOTE_RESP, 1, 2, 2, reject=True)], ids=["a vote", "a new term"]
)
def test_the_election_timer_starts_again_from_0(cause: Message) -> None:
    node = member(term=1, pre_vote=True)
    node.advance_election(9)
    node.step(cause)
    timeout = node.raft.randomized_election_ticks
    assert [ticks_until_campaign(node), ticks_until_campaign(node)] == [timeout, timeout]


def test_a_driver_can_shorten_the_first_election_timeout() -> None:
    node = member(pre_vote=True)
    node.advance_election(8)
    assert ticks_until_campaign(node) == node.raft.randomized_election_ticks - 8


def test_a_learner_that_hears_no_leader_stays_free_to_vote() -> None:
    """It may have been promoted without knowing it. A timer that started again would make it ignore the candidates."""
    node = member(check_quorum=True)
    node.apply_conf_change(ConfChange(((ConfChangeType.ADD_LEARNER_NODE, 1),)))
    node.step(Message(T.HEARTBEAT, 1, 2, 1))
    for _ in range(node.raft.randomized_election_ticks):
        node.tick()
    assert grants(node, Message(T.VOTE, 1, 3, 2))


def test_a_learner_that_is_promoted_after_its_timeout_campaigns_at_once() -> None:
    node = member()
    node.apply_conf_change(ConfChange(((ConfChangeType.ADD_LEARNER_NODE, 1),)))
    for _ in range(node.raft.randomized_election_ticks + 1):
        node.tick()
    node.apply_conf_change(ConfChange(((ConfChangeType.ADD_NODE, 1),)))
    assert ticks_until_campaign(node) == 1


@pytest.mark.parametrize(
    ("changes", "is_granted"),
    [
        ([(REMOVE, 3), (REMOVE, 1)], True),
        ([(REMOVE, 1), (REMOVE, 3)], True),
        ([(REMOVE, 1)], False),
        ([(REMOVE, 3), (ConfChangeType.ADD_LEARNER_NODE, 1)], False),
        ([(REMOVE, 3), (REMOVE, 1), (ConfChangeType.ADD_LEARNER_NODE, 1)], False),
    ],
)
def test_only_a_removed_member_votes_for_the_shorter_log_of_the_last_voter(
    changes: list[tuple[ConfChangeType, int]], is_granted: bool
) -> None:
    node = member(entries=LOG, term=1, commit=3)
    for change in changes:
        node.apply_conf_change(ConfChange((change,)))
    assert grants(node, Message(T.VOTE, 1, 2, 2, index=3, log_term=1)) is is_granted


def test_a_newcomer_that_replays_the_first_changes_has_not_been_removed() -> None:
    node = member(0, entries=LOG, term=1, commit=3)
    node.apply_conf_change(ConfChange(((ConfChangeType.ADD_NODE, 2),)))
    assert not grants(node, Message(T.VOTE, 1, 2, 2, index=3, log_term=1))
