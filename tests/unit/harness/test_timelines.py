"""The comparison of recoveries overlooks what varies by itself, and nothing else."""

import pytest

from judging.recoveries import failures, timelines
from judging.recoveries.timelines import Difference, Timeline


def timeline(changes, events=(), output="done"):
    """None stands for an API that fails."""
    made = Timeline("", events=list(events), outputs={"the step": output})
    for second, state in changes.items():
        made.record(second, None if state is None else {"web#1": state} if state else {})
    return made


def differences(ours, *real):
    return [str(each) for each in timelines.differences(ours, real, ends_s=60, tolerance_s=10)]


REAL = timeline({0: "Running", 20: "Error", 40: "Running"})


@pytest.mark.parametrize(
    "changes",
    [{0: "Running", 29: "Error", 48: "Running"}, {0: "Running", 20: "Error", 38: "Unknown", 42: "Running"}],
)
def test_small_delays_and_brief_states_do_not_count(changes):
    assert differences(timeline(changes), REAL, REAL) == []


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({0: "Running"}, "kubette 'Running', servers 'Error' (from 20 s to 39 s)"),
        ({0: "Running", 20: "Error"}, "kubette 'Error', servers 'Running' (from 40 s to 60 s)"),
        ({0: "Running", 20: "Error", 40: "Running", 58: ""}, "kubette 'absent', servers 'Running' (from 58 s to 60 s)"),
    ],
)
def test_a_missing_state_and_another_end_count(changes, expected):
    assert differences(timeline(changes), REAL, REAL) == [f"web#1: {expected}"]


def test_what_varies_between_the_real_runs_is_allowed():
    calm = timeline({0: "Running"})
    assert differences(calm, REAL, calm) == []
    assert differences(REAL, REAL, calm) == []


def test_a_count_may_lie_between_those_of_the_real_runs():
    once, twice, thrice = (timeline({0: "0", 20: str(count)}) for count in (1, 2, 3))
    assert differences(twice, once, thrice) == []
    assert differences(thrice, once, twice) == ["web#1: kubette '3', servers '1' or '2' (from 20 s to 60 s)"]


def test_a_known_delay_excuses_neither_events_nor_what_lasts_longer():
    known = failures.Known("It starts sooner.", during=[20, 50])
    assert known.explains(Difference("web#1", range(20, 51)))
    assert not known.explains(Difference("web#1", range(20, 52)))
    assert not known.explains(Difference("web#1", range(19, 30)))
    assert not known.explains(Difference("event only in kubette: ours"))


def test_an_outage_of_the_api_is_one_difference():
    assert differences(timeline({0: "Running", 20: None, 40: "Running"}), REAL, REAL) == [
        "the API: kubette 'fails', servers 'responds' (from 20 s to 39 s)"
    ]


def test_events_and_outputs_count_unless_a_real_run_shares_them():
    ours = timeline({0: "Running"}, ["ours", "some"], output="exit code 0")
    first = timeline({0: "Running"}, ["always", "some", "seldom"], output="exit code 1")
    second = timeline({0: "Running"}, ["always"], output="exit code 1")
    assert differences(ours, first, second) == [
        "event only on the servers: always",
        "event only in kubette: ours",
        "the step: kubette 'exit code 0', servers 'exit code 1'",
    ]


def test_each_failure_is_watched_beyond_its_last_step():
    for failure in failures.load():
        assert list(failure.steps) == sorted(failure.steps)
        assert failure.ends_s >= max(failure.steps) + 30, failure.name
        for known in failure.known:
            assert known.about or known.during[1] < failure.ends_s, f"{failure.name} may end in any way"
