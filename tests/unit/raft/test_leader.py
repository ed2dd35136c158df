"""A leader's timers, limits, reads, transfers and changes of the configuration, each at its boundary."""

import pytest

from harness.etcd.raft_member import T, finish, leader, member, sent
from kubette.raft.messages import (
    ConfChange,
    ConfChangeType,
    ConfState,
    Entry,
    EntryType,
    Message,
    ProposalDropped,
    Snapshot,
    Transition,
    entry_size,
)
from kubette.raft.node import Node
from kubette.raft.progress import State

SIZE = entry_size(Entry(0, 0, b"x"))
ADD = ConfChangeType.ADD_NODE
REMOVE = ConfChangeType.REMOVE_NODE
DEMOTE = ConfChangeType.ADD_LEARNER_NODE


def tick(node: Node, times: int) -> None:
    for _ in range(times):
        node.tick()


def acknowledge(node: Node, peer: int, index: int) -> None:
    node.step(Message(T.APP_RESP, 1, peer, node.term, index=index))


def change(node: Node, kind: ConfChangeType, peer: int) -> None:
    node.apply_conf_change(ConfChange(((kind, peer),)))


def elect(node: Node) -> Node:
    node.campaign()
    node.step(Message(T.VOTE_RESP, 1, 2, node.term))
    return node


def appends_to(node: Node, peer: int) -> list[tuple[int, int]]:
    """Return the previous index and the number of entries of each append."""
    return [(m.index, len(m.entries)) for m in sent(finish(node), T.APP) if m.to == peer]


def answered_reads(node: Node) -> list[tuple[int, bytes]]:
    """Let member 2 respond to all heartbeats, and return the reads that are released."""
    readies = finish(node)
    for heartbeat in sent(readies, T.HEARTBEAT):
        node.step(Message(T.HEARTBEAT_RESP, 1, 2, node.term, context=heartbeat.context))
    return [state for ready in readies + finish(node) for state in ready.read_states]


def test_heartbeats_keep_their_interval_from_the_start_of_each_term() -> None:
    node = leader(heartbeat_ticks=3)
    tick(node, 2)
    node.step_down()
    finish(elect(node))
    counts = []
    for _ in range(6):
        node.tick()
        counts.append(len(sent(finish(node), T.HEARTBEAT)))
    assert counts == [0, 0, 2, 0, 0, 2]


def test_a_heartbeat_commits_only_what_a_quorum_has() -> None:
    node = leader(5)
    node.tick()
    assert node.match(2) == 1
    assert {m.commit for m in sent(finish(node), T.HEARTBEAT)} == {0}


def test_without_the_quorum_check_a_lonely_leader_stays() -> None:
    node = leader()
    tick(node, 30)
    assert node.is_leader


def test_a_leader_that_steps_down_sends_no_last_heartbeat() -> None:
    node = leader(check_quorum=True)
    tick(node, 19)
    finish(node)
    node.tick()
    assert not node.is_leader
    assert not sent(finish(node))


def test_a_leader_and_one_follower_are_a_quorum_in_every_period() -> None:
    node = leader(check_quorum=True)
    for _ in range(3):
        node.step(Message(T.HEARTBEAT_RESP, 1, 2, 1))
        tick(node, 10)
    assert node.is_leader


@pytest.mark.parametrize("proposals", [0, 2])
def test_a_new_voter_is_probed_with_the_last_entry_and_has_one_period_to_respond(proposals: int) -> None:
    node = leader(1, check_quorum=True)
    node.propose([b"x"] * proposals)
    change(node, ADD, 2)
    assert appends_to(node, 2) == [(proposals, 1)]
    tick(node, 19)
    assert node.is_leader
    node.tick()
    assert not node.is_leader


@pytest.mark.parametrize("kind", [REMOVE, DEMOTE])
def test_a_leader_that_no_longer_votes_stays_for_one_election_timeout(kind: ConfChangeType) -> None:
    node = leader()
    tick(node, 5)
    change(node, kind, 1)
    tick(node, 9)
    assert node.is_leader
    node.tick()
    assert not node.is_leader


def test_a_change_of_other_members_does_not_delay_the_quorum_check() -> None:
    node = leader(check_quorum=True)
    tick(node, 15)
    change(node, DEMOTE, 4)
    tick(node, 5)
    assert not node.is_leader


def test_a_smaller_quorum_commits_at_once() -> None:
    node = leader(4)
    assert node.committed == 0
    change(node, REMOVE, 4)
    assert node.committed == 1
    assert [m.commit for m in sent(finish(node), T.APP) if m.to == 2] == [1]


def test_the_limit_counts_every_entry_until_it_is_applied() -> None:
    node = leader(max_uncommitted_size=3 * SIZE)
    for _ in range(3):
        node.propose([b"x"])
    with pytest.raises(ProposalDropped):
        node.propose([b"x"])
    acknowledge(node, 2, 2)
    finish(node)
    node.propose([b"x"])
    with pytest.raises(ProposalDropped):
        node.propose([b"x"])


def test_a_new_leader_takes_one_proposal_of_any_size() -> None:
    node = leader(max_uncommitted_size=SIZE)
    node.propose([b"x"])
    node.step_down()
    elect(node).propose([b"x" * 100])
    assert node.entries()[-1].data == b"x" * 100


def test_a_leader_counts_itself_only_for_what_is_on_its_disk() -> None:
    node = leader()
    node.propose([b"written"])
    node.ready()
    node.propose([b"not written"])
    node.advance()
    acknowledge(node, 2, 3)
    assert node.committed == 2
    node.step_down()
    assert elect(node).match(1) == 2


def test_a_slow_election_does_not_bring_the_first_quorum_check_forward() -> None:
    node = member(check_quorum=True)
    node.campaign()
    tick(node, 9)
    node.step(Message(T.VOTE_RESP, 1, 2, 1))
    tick(node, 9)
    assert node.is_leader


def test_only_the_first_change_of_a_batch_is_kept() -> None:
    node = leader()
    entries = (Entry(0, 0, b"x"), Entry(0, 0, b"a", EntryType.CONF_CHANGE), Entry(0, 0, b"b", EntryType.CONF_CHANGE))
    node.step(Message(T.PROP, 1, 2, entries=entries))
    assert [entry.data for entry in node.entries()] == [b"", b"x", b"a", b""]


def test_a_change_is_refused_until_the_previous_one_is_applied() -> None:
    node = leader()
    node.propose([b"x"])
    node.propose_conf_change(b"first")
    finish(node)
    acknowledge(node, 2, 2)
    finish(node)
    node.propose_conf_change(b"before its commit")
    acknowledge(node, 2, 3)
    node.propose_conf_change(b"before it is applied")
    finish(node)
    node.propose_conf_change(b"second")
    assert [entry.data for entry in node.entries()[2:]] == [b"first", b"", b"", b"second"]


def test_an_empty_change_of_the_old_kind_leaves_no_joint_configuration() -> None:
    node = leader()
    node.propose_conf_change(b"", EntryType.CONF_CHANGE)
    assert node.entries()[-1].type is EntryType.CONF_CHANGE


def test_a_joint_configuration_is_left_by_exactly_one_entry() -> None:
    node = leader(max_committed_size_per_ready=1)
    node.propose([b"x"] * 3)
    finish(node)
    node.apply_conf_change(ConfChange(((ADD, 4),), Transition.JOINT_IMPLICIT))
    for index in (2, 5):
        acknowledge(node, 2, index)
        acknowledge(node, 3, index)
        while node.has_ready() and node.applied < 4:
            node.ready()
            node.advance()
    assert (node.applied, node.committed) == (4, 5)
    assert [entry.index for entry in node.entries() if entry.type is EntryType.CONF_CHANGE_V2] == [5]


def test_a_probed_member_is_found_again_although_it_has_everything() -> None:
    node = leader()
    node.report_unreachable(2)
    node.step(Message(T.HEARTBEAT_RESP, 1, 2, 1))
    assert appends_to(node, 2) == [(1, 0)]
    acknowledge(node, 2, 0)
    assert node.raft.tracker.progress[2].state is State.PROBE, "an old acknowledgement ends no probing"
    acknowledge(node, 2, 1)
    assert node.raft.tracker.progress[2].state is State.REPLICATE


def test_a_rejected_probe_is_repeated_although_it_has_no_entries() -> None:
    node = leader()
    node.report_unreachable(2)
    node.step(Message(T.APP_RESP, 1, 2, 1, index=1, reject=True))
    assert appends_to(node, 2) == [(1, 0)]


def test_one_acknowledgement_fills_the_whole_window() -> None:
    node = leader(max_size_per_message=1, max_inflight_messages=4)
    node.propose([b"x"] * 9)
    finish(node)
    acknowledge(node, 3, 1)
    assert appends_to(node, 3) == [(1, 1), (2, 1), (3, 1), (4, 1)]


def test_a_late_report_of_a_snapshot_does_not_pause_replication() -> None:
    node = leader()
    node.report_snapshot(2, failed=False)
    node.propose([b"x"])
    assert appends_to(node, 2) == [(1, 1)]


def test_a_rejection_skips_the_terms_that_the_member_cannot_have() -> None:
    node = elect(member(entries=((1, 1), (2, 2), (2, 3), (2, 4)), term=2))
    finish(node)
    node.step(Message(T.APP_RESP, 1, 2, 3, index=4, reject=True, reject_hint=3, log_term=1))
    assert appends_to(node, 2) == [(1, 4)]


def test_a_hint_without_a_term_is_taken_as_it_is() -> None:
    node = elect(member(entries=((1, 1), (2, 2), (2, 3), (2, 4)), term=2))
    finish(node)
    node.step(Message(T.APP_RESP, 1, 2, 3, index=4, reject=True, reject_hint=2))
    assert appends_to(node, 2) == [(2, 3)]


def sending_a_snapshot() -> Node:
    """Return a leader whose log begins after 3, and which has sent its snapshot at 4 to member 3."""
    node = leader()
    node.propose([b"x"] * 3)
    acknowledge(node, 2, 4)
    finish(node)
    node.compact(3, Snapshot(4, 1, ConfState((1, 2, 3))))
    node.step(Message(T.HEARTBEAT_RESP, 1, 3, 1))
    assert sent(finish(node), T.SNAP)
    return node


@pytest.mark.parametrize(("index", "state"), [(2, State.SNAPSHOT), (3, State.REPLICATE), (4, State.REPLICATE)])
def test_the_wait_for_a_snapshot_ends_once_the_log_reaches_the_member(index: int, state: State) -> None:
    node = sending_a_snapshot()
    acknowledge(node, 3, index)
    assert node.raft.tracker.progress[3].state is state
    assert not sent(finish(node), T.SNAP)


def test_a_lost_message_does_not_start_a_second_snapshot() -> None:
    node = sending_a_snapshot()
    node.report_unreachable(3)
    node.step(Message(T.HEARTBEAT_RESP, 1, 3, 1))
    assert not sent(finish(node))


def test_after_a_failed_snapshot_the_leader_assumes_nothing_of_it() -> None:
    node = sending_a_snapshot()
    node.report_snapshot(3, failed=True)
    assert node.raft.tracker.progress[3].next == 1


@pytest.mark.parametrize("voters", [1, 3])
def test_a_read_waits_for_exactly_what_is_committed(voters: int) -> None:
    node = leader(voters)
    node.propose([b"committed"])
    node.ready()
    node.advance()
    acknowledge(node, 2, 2)
    node.propose([b"not committed"])
    assert (node.applied, node.committed) == (1, 2)
    node.read_index(b"r")
    assert answered_reads(node) == [(2, b"r")]
    assert not len(node.raft.read_only)


def test_a_read_that_waited_for_the_first_commit_is_answered_once() -> None:
    node = elect(member())
    node.read_index(b"r")
    node.propose([b"x"])
    finish(node)
    acknowledge(node, 2, 1)
    assert answered_reads(node) == [(1, b"r")]
    acknowledge(node, 2, 2)
    assert answered_reads(node) == []


def test_waiting_reads_end_with_their_term() -> None:
    node = elect(member())
    node.read_index(b"r")
    node.step_down()
    finish(elect(node))
    acknowledge(node, 2, 2)
    assert answered_reads(node) == []


def test_a_removed_leader_does_not_read_in_the_name_of_the_last_voter() -> None:
    node = leader(2)
    change(node, REMOVE, 1)
    node.read_index(b"r")
    assert not node.ready().read_states


def test_a_sole_voter_asks_the_outgoing_voters_before_a_read() -> None:
    node = leader(2)
    node.apply_conf_change(ConfChange(((REMOVE, 2),), Transition.JOINT_EXPLICIT))
    node.read_index(b"r")
    assert not node.ready().read_states


def test_leadership_is_not_handed_to_a_learner() -> None:
    node = leader()
    change(node, DEMOTE, 2)
    node.transfer_leadership(2)
    assert not node.is_transferring


def test_a_transfer_has_one_election_timeout_however_often_it_is_requested() -> None:
    node = leader()
    tick(node, 5)
    node.transfer_leadership(3)
    tick(node, 9)
    node.transfer_leadership(3)
    assert node.is_transferring
    node.tick()
    assert not node.is_transferring


def test_the_successor_campaigns_only_when_it_has_the_uncommitted_entries_too() -> None:
    node = leader()
    node.propose([b"x", b"x"])
    finish(node)
    node.transfer_leadership(2)
    acknowledge(node, 2, 2)
    assert not sent(finish(node), T.TIMEOUT_NOW)
    acknowledge(node, 2, 3)
    assert [m.to for m in sent(finish(node), T.TIMEOUT_NOW)] == [2]


@pytest.mark.parametrize(("removed", "goes_on"), [(2, True), (3, False)])
def test_a_transfer_ends_when_its_target_is_removed(removed: int, goes_on: bool) -> None:
    node = leader()
    node.transfer_leadership(3)
    change(node, REMOVE, removed)
    assert node.is_transferring is goes_on


def test_a_transfer_ends_with_its_term() -> None:
    node = leader()
    node.transfer_leadership(3)
    node.step(Message(T.HEARTBEAT, 1, 3, 2))
    assert not node.is_transferring
