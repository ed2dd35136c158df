"""The scheduler's metrics, with upstream's names."""

from collections import Counter
from collections.abc import Callable, Mapping
from time import perf_counter

from kubette.component_base.monitoring.metrics import Histogram, Registry, Table, exponential
from kubette.kube_scheduler.framework import FitError

_ATTEMPT_BUCKETS = exponential(0.001, 2, 15)


class Metrics:
    def __init__(self, registry: Registry) -> None:
        self.registry = registry
        labels = ("result", "profile")
        self.attempts = registry.counter(
            "scheduler_schedule_attempts_total",
            "[STABLE] Attempts at finding a node for a pod. The result 'unschedulable' means that none fitted.",
            labels,
        )
        self.attempt_duration = registry.histogram(
            "scheduler_scheduling_attempt_duration_seconds",
            "[STABLE] Seconds that one try to place a pod took.",
            labels,
            _ATTEMPT_BUCKETS,
        )
        self.algorithm_duration = registry.histogram(
            "scheduler_scheduling_algorithm_duration_seconds",
            "Seconds that filtering and scoring the nodes for a pod took.",
            buckets=_ATTEMPT_BUCKETS,
        )
        self.sli_duration = registry.histogram(
            "scheduler_pod_scheduling_sli_duration_seconds",
            "[BETA] Seconds that a pod waited for its node, over all tries.",
            ("attempts",),
            exponential(0.01, 2, 20),
        )
        self.preemption_victims = registry.histogram(
            "scheduler_preemption_victims",
            "[STABLE] Pods that one preemption chose to evict.",
            (),
            (1, 2, 4, 8, 16, 32, 64),
        )
        self.preemption_attempts = registry.counter(
            "scheduler_preemption_attempts_total",
            "[STABLE] How often the scheduler has looked for pods to evict, because a pod fitted nowhere.",
        )
        self.pod_attempts = registry.histogram(
            "scheduler_pod_scheduling_attempts",
            "[STABLE] Tries that a pod needed until it had a node.",
            buckets=exponential(1, 2, 5),
        )
        self.incoming = registry.counter(
            "scheduler_queue_incoming_pods_total",
            "[STABLE] Pods that have entered each queue, by what sent them there.",
            ("event", "queue"),
        )
        self._points = registry.histogram(
            "scheduler_framework_extension_point_duration_seconds",
            "[STABLE] Seconds that one stage of placing a pod took. Filter and Score include PreFilter and PreScore.",
            ("extension_point", "profile", "status"),
            exponential(0.0001, 2, 12),
        )
        # Each scheduler adds its queues here, and the metric shows their sum.
        self.queues: list[Callable[[], Mapping[str, int]]] = []
        registry.add(
            Table(
                "scheduler_pending_pods",
                "[STABLE] Pods that wait for a node, in each of the scheduler's queues.",
                ("queue",),
                "gauge",
                self._pending,
            )
        )

    def attempted(self, result: str, profile: str, seconds: float) -> None:
        self.attempts.inc(result, profile)
        self.attempt_duration.observe(seconds, result, profile)

    def at(self, extension_point: str, profile: str) -> "_Stage":
        """Return a context manager that times one extension point."""
        return _Stage(self._points, extension_point, profile)

    def _pending(self) -> Mapping[tuple[str, ...], float]:
        found: Counter[tuple[str, ...]] = Counter()
        for read in self.queues:
            for queue_name, count in read().items():
                found[(queue_name,)] += count
        return found


class _Stage:
    """One run of an extension point. The block may set `status`."""

    def __init__(self, durations: Histogram, extension_point: str, profile: str) -> None:
        self._durations = durations
        self._labels = (extension_point, profile)
        self._began = perf_counter()
        self.status = "Success"

    def __enter__(self) -> "_Stage":
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        # As upstream, filters that leave no node have still succeeded.
        status = self.status if kind in (None, FitError) else "Error"
        self._durations.observe(perf_counter() - self._began, *self._labels, status)
