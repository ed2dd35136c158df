"""A log that does not begin at index 1, so that a mistake about its offset shows."""

import pytest

from kubette.raft.log import RaftLog
from kubette.raft.messages import Entry, Snapshot, entry_size

ENTRIES = (Entry(2, 4), Entry(4, 5), Entry(4, 6), Entry(5, 7))


@pytest.fixture
def log() -> RaftLog:
    return RaftLog(Snapshot(3, 2), ENTRIES)


def test_a_log_may_begin_before_its_snapshot() -> None:
    log = RaftLog(Snapshot(5, 4), ENTRIES, offset=(3, 2))
    assert (log.first_index, log.applied, log.last_index, log.snapshot.index) == (4, 5, 7, 5)


def test_an_empty_log_ends_at_term_0() -> None:
    assert (RaftLog().last_index, RaftLog().last_term) == (0, 0)


def test_a_slice_ends_at_its_bound_or_at_its_size(log: RaftLog) -> None:
    size = entry_size(ENTRIES[0])
    assert log.slice(5, 7) == ENTRIES[1:3]
    assert log.slice(4, 8, 2 * size) == ENTRIES[:2]
    assert log.slice(4, 8, 2 * size - 1) == log.slice(4, 8, 0) == ENTRIES[:1]


def test_an_append_replaces_the_rest_of_the_log(log: RaftLog) -> None:
    log.append([Entry(6, 6)])
    assert log.slice(4, log.last_index + 1) == (*ENTRIES[:2], Entry(6, 6))
    assert log.unstable_entries() == (Entry(6, 6),)


@pytest.mark.parametrize(
    ("index", "term", "hint"),
    [
        (9, 9, (7, 5)),
        (7, 4, (6, 4)),
        (5, 4, (5, 4)),
        (7, 3, (4, 2)),
        (3, 3, (3, 2)),
        (3, 2, (3, 2)),
        (7, 1, (3, 0)),
        (2, 2, (2, 0)),
    ],
)
def test_a_hint_is_the_last_position_that_may_match(log: RaftLog, index: int, term: int, hint: tuple[int, int]) -> None:
    assert log.find_conflict_by_term(index, term) == hint


def test_the_commit_index_never_decreases(log: RaftLog) -> None:
    log.commit_to(6)
    log.commit_to(5)
    assert log.committed == 6
    with pytest.raises(AssertionError, match="would undo commit 6"):
        log.restore(Snapshot(6, 9))


def test_a_candidate_is_compared_with_the_whole_log_unless_only_commits_count(log: RaftLog) -> None:
    log.commit_to(6)
    assert not log.is_up_to_date(6, 4)
    assert log.is_up_to_date(6, 4, committed_only=True)
    assert not log.is_up_to_date(5, 4, committed_only=True)


@pytest.mark.parametrize("index", [4, 5])
def test_a_compaction_keeps_all_later_entries(log: RaftLog, index: int) -> None:
    log.commit_to(5)
    log.applied_to(5)
    log.compact(index)
    assert log.slice(log.first_index, log.last_index + 1) == ENTRIES[index - 3 :]


def test_a_received_snapshot_is_the_one_to_pass_on(log: RaftLog) -> None:
    log.restore(Snapshot(9, 6))
    assert log.snapshot == Snapshot(9, 6)
