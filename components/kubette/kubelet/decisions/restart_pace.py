"""Pure: how fast a rule may restart all containers of a pod. Such restarts have no back-off."""

from kubette.kubelet.cri.runtime_state import Container

# Upstream's kubelet lists the containers once a second. Ours hears of an exit at once, and would restart without pause.
_INTERVAL_S = 1.0


def delay_s(exited: Container, now: float) -> float:
    """Return how long the restart that this container's exit has caused must still wait."""
    age_s = now - exited.started_at
    return _INTERVAL_S - age_s if 0 <= age_s < _INTERVAL_S else 0.0
