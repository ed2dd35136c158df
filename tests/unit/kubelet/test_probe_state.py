"""What the runs of a probe add up to."""

from hypothesis import given
from hypothesis import strategies as st

from kubette.kubelet.decisions.probe_state import Kind, ProbeState, Result


def test_readiness_begins_unready_and_needs_its_threshold_to_change() -> None:
    state = ProbeState.begin(Kind.READINESS, {"failureThreshold": 2})
    assert state.result is Result.FAILURE
    assert state.observe(Result.SUCCESS)
    assert not state.observe(Result.FAILURE)
    assert state.observe(Result.FAILURE)
    assert state.result is Result.FAILURE


def test_a_failed_liveness_probe_is_on_hold_until_the_container_is_replaced() -> None:
    state = ProbeState.begin(Kind.LIVENESS, {"failureThreshold": 1})
    assert state.result is Result.SUCCESS
    assert state.observe(Result.FAILURE)
    assert not state.due(100, {})


def test_a_startup_probe_is_over_when_it_has_succeeded() -> None:
    state = ProbeState.begin(Kind.STARTUP, {"initialDelaySeconds": 5})
    assert state.result is Result.UNKNOWN
    assert not state.due(4, {"initialDelaySeconds": 5})
    assert state.due(5, {"initialDelaySeconds": 5})
    state.observe(Result.SUCCESS)
    assert not state.due(100, {})


@given(st.lists(st.sampled_from([Result.SUCCESS, Result.FAILURE])), st.integers(1, 4), st.integers(1, 4))
def test_a_probe_result_is_the_last_run_that_was_long_enough(
    outcomes: list[Result], successes: int, failures: int
) -> None:
    state = ProbeState.begin(Kind.READINESS, {"successThreshold": successes, "failureThreshold": failures})
    expected, run = Result.FAILURE, 0
    for index, outcome in enumerate(outcomes):
        run = run + 1 if index and outcomes[index - 1] is outcome else 1
        if run >= (successes if outcome is Result.SUCCESS else failures):
            expected = outcome
        state.observe(outcome)
    assert state.result is expected
