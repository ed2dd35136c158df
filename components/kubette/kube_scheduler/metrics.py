"""The scheduler's metrics, with upstream's names."""

from collections import Counter
from collections.abc import Callable, Mapping

from kubette.component_base.monitoring.metrics import Registry, Table


class Metrics:
    def __init__(self, registry: Registry) -> None:
        self.registry = registry
        labels = ("result", "profile")
        self.attempts = registry.counter(
            "scheduler_schedule_attempts_total",
            "Attempts at finding a node for a pod. The result 'unschedulable' means that none fitted.",
            labels,
        )
        self.attempt_duration = registry.histogram(
            "scheduler_scheduling_attempt_duration_seconds", "Seconds that one try to place a pod took.", labels
        )
        self.algorithm_duration = registry.histogram(
            "scheduler_scheduling_algorithm_duration_seconds",
            "Seconds that filtering and scoring the nodes for a pod took.",
        )
        self.sli_duration = registry.histogram(
            "scheduler_pod_scheduling_sli_duration_seconds",
            "[BETA] Seconds that a pod waited for its node, over all tries.",
            ("attempts",),
            tuple(0.01 * 2**n for n in range(20)),
        )
        self.preemption_victims = registry.histogram(
            "scheduler_preemption_victims", "Pods that one preemption chose to evict.", (), (1, 2, 4, 8, 16, 32, 64)
        )
        # Each scheduler adds its queues here, and the metric shows their sum.
        self.queues: list[Callable[[], Mapping[str, int]]] = []
        registry.add(
            Table(
                "scheduler_pending_pods",
                "Pods that wait for a node, in each of the scheduler's queues.",
                ("queue",),
                "gauge",
                self._pending,
            )
        )

    def _pending(self) -> Mapping[tuple[str, ...], float]:
        found: Counter[tuple[str, ...]] = Counter()
        for read in self.queues:
            for queue_name, count in read().items():
                found[(queue_name,)] += count
        return found
