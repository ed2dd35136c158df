"""Pure: the durations of admission and of each of its plugins (upstream's admission/metrics)."""

from collections.abc import Callable
from dataclasses import dataclass

from kubette.component_base.monitoring.metrics import Registry

_BUCKETS = (0.005, 0.025, 0.1, 0.5, 1.0, 2.5)


@dataclass(frozen=True, slots=True)
class Timer:
    """Records a duration by its outcome. A write passes a dozen plugins, so their series are looked up in advance."""

    allowed: Callable[[float], None]
    rejected: Callable[[float], None]


class Measures:
    """Makes the timers. `step` is upstream's label `type`: admit or validate."""

    def __init__(self, registry: Registry) -> None:
        self._plugins = registry.histogram(
            "apiserver_admission_controller_admission_duration_seconds",
            "[STABLE] Seconds that one admission plugin spent on a request that concerned it.",
            ("name", "operation", "rejected", "type"),
            _BUCKETS,
        )
        self._steps = registry.histogram(
            "apiserver_admission_step_admission_duration_seconds",
            "[STABLE] Seconds that all mutating plugins, or all validating ones, spent on a request.",
            ("operation", "rejected", "type"),
            _BUCKETS,
        )

    def of_plugin(self, name: str, operation: str, step: str) -> Timer:
        return Timer(*(self._plugins.observer(name, operation, rejected, step) for rejected in ("false", "true")))

    def of_step(self, operation: str, step: str) -> Timer:
        return Timer(*(self._steps.observer(operation, rejected, step) for rejected in ("false", "true")))
