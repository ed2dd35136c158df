"""What a driver sees of a member: its positions, its status, and when it has work."""

from enum import IntEnum

import pytest

from harness.etcd.raft_member import T, finish, leader, member
from kubette.etcd_api import raft_pb2
from kubette.raft.member import Options
from kubette.raft.messages import (
    ConfChange,
    ConfChangeType,
    ConfState,
    EntryType,
    HardState,
    Message,
    MessageType,
    Snapshot,
    Transition,
)
from kubette.raft.node import Node


@pytest.fixture
def busy() -> Node:
    """A leader whose positions all differ: compacted 1, snapshot 2, applied 3, committed 4, stable 5, last 6."""
    node = leader()
    node.propose([b"x"] * 4)
    node.step(Message(T.APP_RESP, 1, 2, 1, index=3))
    finish(node)
    node.compact(0, Snapshot(2, 1, node.conf_state))
    node.compact(1)
    node.step(Message(T.APP_RESP, 1, 2, 1, index=4))
    node.propose([b"x"])
    return node


def test_a_driver_reads_each_position_by_its_name(busy: Node) -> None:
    assert (busy.compacted, busy.snapshot_index, busy.applied, busy.committed, busy.stable) == (1, 2, 3, 4, 5)
    assert [entry.index for entry in busy.entries()] == [2, 3, 4, 5, 6]
    assert [busy.match(peer) for peer in (1, 2, 3, 4)] == [5, 4, 0, None]
    assert (busy.options.id, busy.term, busy.lead, busy.conf_state) == (1, 1, 1, ConfState((1, 2, 3)))


def test_only_the_status_of_a_leader_has_progress(busy: Node) -> None:
    status = busy.status()
    assert (status["commit"], status["applied"], status["raftState"]) == (4, 3, "StateLeader")
    assert status["progress"]["2"] == {"match": 4, "next": 7, "state": "StateReplicate"}  # type: ignore[index]
    busy.step_down()
    assert busy.status()["progress"] == {}


def test_a_member_outside_the_configuration_is_no_learner() -> None:
    node = member(2)
    node.apply_conf_change(ConfChange(((ConfChangeType.REMOVE_NODE, 1),)))
    assert not node.is_learner


@pytest.mark.parametrize("voters", [0, 1, 2])
def test_a_driver_knows_whether_there_is_one_voter(voters: int) -> None:
    assert member(voters).has_one_voter is (voters == 1)


def test_only_one_ready_is_under_way(busy: Node) -> None:
    busy.ready()
    busy.propose([b"x"])
    assert not busy.has_ready()


def test_output_that_was_taken_early_is_not_in_the_next_ready() -> None:
    node = member()
    node.step(Message(T.HEARTBEAT, 1, 2, 1))
    node.step(Message(T.READ_INDEX_RESP, 1, 2, 1, index=0, context=b"r"))
    messages, read_states = node.take_immediate()
    assert ([m.type for m in messages], read_states) == ([T.HEARTBEAT_RESP], [(0, b"r")])
    ready = node.ready()
    assert (ready.messages, ready.read_states) == ([], [])


def test_a_new_leader_alone_is_worth_a_ready() -> None:
    node = member(term=1)
    node.step(Message(T.HEARTBEAT, 1, 2, 1))
    node.take_immediate()
    assert [ready.soft_state and ready.soft_state.lead for ready in finish(node)] == [2]


def test_a_term_that_only_the_log_knows_is_written_at_once() -> None:
    node = member(entries=((2, 1),), term=1)
    assert [(ready.hard_state, ready.must_sync) for ready in finish(node)] == [(HardState(2, 0, 0), True)]


def test_a_restart_that_changes_nothing_writes_nothing() -> None:
    assert not member(entries=((2, 1),), term=2, vote=3).has_ready()


def test_a_sole_voter_does_not_win_by_a_write_that_began_before_its_vote() -> None:
    node = member(1)
    node.ready()
    node.campaign()
    node.advance()
    assert not node.is_leader
    finish(node)
    assert node.is_leader


def test_a_restarted_member_does_not_win_among_no_voters() -> None:
    """It has voted for itself, and has yet to replay the entries that tell it the configuration."""
    node = member(0, entries=((1, 1),), term=1, vote=1, commit=1)
    finish(node)
    assert not node.is_leader


def test_the_defaults_protect_a_leader_and_bound_its_memory() -> None:
    options = Options(1)
    assert (options.pre_vote, options.check_quorum) == (True, True)
    assert 0 < options.max_size_per_message < options.max_inflight_bytes < options.max_uncommitted_size


@pytest.mark.parametrize(
    ("ours", "name", "prefix"),
    [
        (EntryType, "EntryType", "Entry"),
        (ConfChangeType, "ConfChangeType", "ConfChange"),
        (Transition, "ConfChangeTransition", "ConfChangeTransition"),
    ],
)
def test_the_numbers_are_those_of_the_peer_protocol(ours: type[IntEnum], name: str, prefix: str) -> None:
    theirs = raft_pb2.DESCRIPTOR.enum_types_by_name[name].values_by_number
    for each in ours:
        expected = theirs[each].name.removeprefix(prefix).upper()
        assert each.name.replace("_", "") == expected


def test_the_types_of_messages_have_the_numbers_of_raftpb() -> None:
    names = """
        HUP BEAT PROP APP APP_RESP VOTE VOTE_RESP SNAP HEARTBEAT HEARTBEAT_RESP UNREACHABLE SNAP_STATUS CHECK_QUORUM
        TRANSFER_LEADER TIMEOUT_NOW READ_INDEX READ_INDEX_RESP PRE_VOTE PRE_VOTE_RESP
    """
    assert {kind.value: kind.name for kind in MessageType} == dict(enumerate(names.split()))
