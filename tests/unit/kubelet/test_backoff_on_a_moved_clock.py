"""A crash loop's back-off when the runtime's clock is the host's, and the kubelet's the cluster's."""

import pytest

from kubette.kubelet.containers.backoff import KeyedBackoff, restart_delay_s
from kubette.kubelet.cri.runtime_state import Container, ContainerState

LEAD_S = 86400.0


@pytest.mark.parametrize("runtime_behind_s", [0.0, LEAD_S])
def test_a_container_waits_from_its_end_whichever_clock_stamped_that(runtime_behind_s: float) -> None:
    def attempt(began: float, ended: float) -> Container:
        return Container(
            "id",
            "app",
            ContainerState.EXITED,
            created_at=began - runtime_behind_s,
            finished_at=ended - runtime_behind_s,
        )

    backoff, start = KeyedBackoff(), 1.8e9
    assert restart_delay_s(backoff, "key", [attempt(start - 5, start - 1)], start, LEAD_S) == 0
    assert restart_delay_s(backoff, "key", [attempt(start, start + 30)], start + 31, LEAD_S) == 9


def test_a_clock_that_is_set_back_does_not_lengthen_the_wait() -> None:
    backoff, ahead = KeyedBackoff(), 1.8e9
    attempts = [Container("id", "app", ContainerState.EXITED, created_at=ahead, finished_at=ahead + 1)]
    assert restart_delay_s(backoff, "key", attempts, ahead + 1) == 0
    assert restart_delay_s(backoff, "key", attempts, ahead - 7200) == 10
    assert restart_delay_s(backoff, "key", attempts, ahead - 7190) == 0
