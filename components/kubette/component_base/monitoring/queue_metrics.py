"""client-go's metrics of work queues, for the controllers of one process."""

from collections.abc import Callable, Mapping
from typing import Any

from kubette.component_base.monitoring.metrics import Registry, Table, exponential

# From ten nanoseconds upwards by tens, as client-go has them.
_BUCKETS = exponential(1e-08, 10, 10)


class QueueMetrics:
    """The metrics of work queues. The label `name` holds the name of the queue's controller.

    `now` is the clock that the queues are measured by.
    """

    def __init__(self, registry: Registry, now: Callable[[], float]) -> None:
        label = ("name",)
        self.adds = registry.counter("workqueue_adds_total", "[ALPHA] Keys that were put into each work queue.", label)
        self.retries = registry.counter(
            "workqueue_retries_total", "[ALPHA] Keys that were queued again for a later attempt.", label
        )
        self.waited = registry.histogram(
            "workqueue_queue_duration_seconds",
            "[ALPHA] Seconds that a key waited for a free worker.",
            label,
            _BUCKETS,
        )
        self.worked = registry.histogram(
            "workqueue_work_duration_seconds",
            "[ALPHA] Seconds that a worker spent on one key.",
            label,
            _BUCKETS,
        )
        self._depths: dict[str, Callable[[], int]] = {}
        self._begun: dict[str, Mapping[str, float]] = {}
        registry.add(
            Table(
                "workqueue_depth",
                "[ALPHA] Keys that are waiting now. If this keeps rising, the controller is falling behind.",
                label,
                "gauge",
                lambda: {(n,): float(d()) for n, d in self._depths.items()},
            )
        )
        registry.add(
            Table(
                "workqueue_unfinished_work_seconds",
                "[ALPHA] Seconds that all busy workers together have spent on their current keys.",
                label,
                "gauge",
                lambda: {(name,): sum(_ages(begun, now())) for name, begun in self._begun.items()},
            )
        )
        registry.add(
            Table(
                "workqueue_longest_running_processor_seconds",
                "[ALPHA] Seconds that the slowest busy worker has spent on its current key. A high value means that "
                "it is stuck.",
                label,
                "gauge",
                lambda: {(name,): max(_ages(begun, now()), default=0.0) for name, begun in self._begun.items()},
            )
        )

    def follow(self, name: str, depth: Callable[[], int], begun: Mapping[str, float]) -> None:
        """Report on one more queue. `begun` has the keys that are being worked on, each with its start time."""
        self._depths[name] = depth
        self._begun[name] = begun


def _ages(begun: Mapping[Any, float], now: float) -> list[float]:
    return [now - at for at in begun.values()]
