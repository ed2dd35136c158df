"""The scheduler's metrics, with upstream's names."""

from collections import Counter
from collections.abc import Callable, Mapping

from kubette.component_base.monitoring.metrics import Registry, Table


class Metrics:
    def __init__(self, registry: Registry) -> None:
        self.registry = registry
        labels = ("result", "profile")
        self.attempts = registry.counter(
            "scheduler_schedule_attempts_total", "Number of attempts to schedule pods, by the result.", labels
        )
        self.attempt_duration = registry.histogram(
            "scheduler_scheduling_attempt_duration_seconds", "Scheduling attempt latency in seconds.", labels
        )
        self.algorithm_duration = registry.histogram(
            "scheduler_scheduling_algorithm_duration_seconds", "Scheduling algorithm latency in seconds."
        )
        self.sli_duration = registry.histogram(
            "scheduler_pod_scheduling_sli_duration_seconds",
            (
                "[BETA] E2e latency for a pod being scheduled, from the time the pod enters the scheduling queue and "
                "might involve multiple scheduling attempts."
            ),
            ("attempts",),
            tuple(0.01 * 2**n for n in range(20)),
        )
        self.preemption_victims = registry.histogram(
            "scheduler_preemption_victims", "Number of selected preemption victims.", (), (1, 2, 4, 8, 16, 32, 64)
        )
        # Each scheduler's own; their sum is shown.
        self.queues: list[Callable[[], Mapping[str, int]]] = []
        registry.add(
            Table(
                "scheduler_pending_pods",
                "Number of pending pods, by the queue type.",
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
