"""How long a container that fails waits for its next start."""

import pytest

from kubette.component_base.cli.flags import format_duration
from kubette.kubelet.containers.backoff import KeyedBackoff, restart_delay_s
from kubette.kubelet.cri.runtime_state import Container, ContainerState


def test_back_off_doubles_to_five_minutes_and_forgets_after_ten() -> None:
    backoff, now, delays = KeyedBackoff(), 1000.0, []
    assert backoff.remaining_s("web", now, now) == 0
    for _ in range(8):
        backoff.next("web", now)
        delays.append(backoff.remaining_s("web", now, now))
        now += delays[-1]
    assert delays == [10, 20, 40, 80, 160, 300, 300, 300]
    now += 601
    assert backoff.remaining_s("web", now, now) == 0
    backoff.next("web", now)
    assert backoff.delay_s("web") == 10


def test_a_low_maximum_does_not_make_the_back_off_forget_sooner() -> None:
    backoff = KeyedBackoff(1, 60)
    backoff.next("web", 0)
    backoff.next("web", 599)
    assert backoff.delay_s("web") == 2


def test_back_off_counts_from_the_failure() -> None:
    backoff = KeyedBackoff()
    backoff.next("web", 101.0)
    assert backoff.remaining_s("web", 105.0, 108.0) == 7
    backoff.forget("we")
    assert backoff.delay_s("web") == 0


def starts_of_a_container_that_is_killed_after(lives_s: list[float]) -> list[float]:
    """How long each restart came after the kill by a failed probe, which is decided in the same sync."""
    backoff, now, ended, waits = KeyedBackoff(), 1000.0, list[Container](), []
    for number, life_s in enumerate(lives_s):
        now += life_s
        seen = [Container(str(number), "web", ContainerState.RUNNING), *ended]
        ended.insert(0, Container(str(number), "web", ContainerState.EXITED, finished_at=now))
        killed_at = now
        while (wait_s := restart_delay_s(backoff, "web", seen, now)) > 0:
            now, seen = now + wait_s, ended
        waits.append(now - killed_at)
    return waits


def test_a_container_that_fails_its_liveness_probe_backs_off_like_one_that_crashes() -> None:
    assert starts_of_a_container_that_is_killed_after([4] * 8) == [0, 0, 10, 20, 40, 80, 160, 300]


def test_ten_minutes_of_life_make_up_for_failed_probes() -> None:
    waits = starts_of_a_container_that_is_killed_after([4] * 5 + [601, 4, 4])
    assert waits[-3:] == [0, 10, 20]


@pytest.mark.parametrize(
    ("seconds", "text"),
    [
        (0, "0s"),
        (10, "10s"),
        (160, "2m40s"),
        (300, "5m0s"),
        (3661.5, "1h1m1.5s"),
        (0.35, "350ms"),
        (1.234567, "1.234567s"),
        (0.0000015, "1.5µs"),
    ],
)
def test_durations_read_as_gos(seconds: float, text: str) -> None:
    assert format_duration(seconds) == text
