"""The kubelet's metrics of its own work, under upstream's names: calls of the runtime, steps of pods, looks of the PLEG, starts, evictions."""

import contextlib
import re
from collections.abc import Callable, Iterator

from kubette.component_base.metrics import DEFAULT_BUCKETS, Registry

_START_BUCKETS = (0.5, 1, 2, 3, 4, 5, 6, 8, 10, 20, 30, 45, 60, 120, 180, 240, 300, 360, 480, 600, 900, 1200, 1800, 2700, 3600)


class Measures:
    """One for the process. `now` is a monotonic clock."""

    def __init__(self, registry: Registry, now: Callable[[], float]) -> None:
        self._now = now
        kind = ("operation_type",)
        self._calls = registry.counter("kubelet_runtime_operations_total", "[ALPHA] Cumulative number of runtime operations by operation type.", kind)
        self._errors = registry.counter(
            "kubelet_runtime_operations_errors_total", "[ALPHA] Cumulative number of runtime operation errors by operation type.", kind
        )
        self._call_duration = registry.histogram(
            "kubelet_runtime_operations_duration_seconds",
            "[ALPHA] Duration in seconds of runtime operations. Broken down by operation type.",
            kind,
            tuple(0.005 * 2.5**n for n in range(14)),
        )
        self._steps = registry.histogram(
            "kubelet_pod_worker_duration_seconds", "[ALPHA] Duration in seconds to sync a single pod. Broken down by operation type.", kind
        )
        self._relists = registry.histogram("kubelet_pleg_relist_duration_seconds", "[ALPHA] Duration in seconds for relisting pods in PLEG.")
        self._intervals = registry.histogram(
            "kubelet_pleg_relist_interval_seconds", "[ALPHA] Interval in seconds between relisting in PLEG.", (), (*DEFAULT_BUCKETS, 60, 300, 600)
        )
        self._starts = registry.histogram(
            "kubelet_pod_start_duration_seconds",
            "[ALPHA] Duration in seconds from kubelet seeing a pod for the first time to the pod starting to run",
            (),
            _START_BUCKETS,
        )
        self.evictions = registry.counter("kubelet_evictions", "[ALPHA] Cumulative number of pod evictions by eviction signal", ("eviction_signal",))
        self._groups = registry.histogram(
            "kubelet_cgroup_manager_duration_seconds", "[ALPHA] Duration in seconds for cgroup manager operations. Broken down by method.", kind
        )
        self._seen: dict[str, float] = {}
        self._relisted_at: float | None = None

    def called(self, request: str, seconds: float, failed: bool) -> None:
        """The runtime answered: `RunPodSandboxRequest` is counted as run_podsandbox."""
        words = re.sub(r"(?<=[a-z])(?=[A-Z])", "_", request.removesuffix("Request")).lower().replace("pod_sandbox", "podsandbox")
        self._calls.inc(words)
        if failed:
            self._errors.inc(words)
        self._call_duration.observe(seconds, words)

    def stepped(self, seconds: float, is_first: bool) -> None:
        """A pod's worker went one step."""
        self._steps.observe(seconds, "create" if is_first else "sync")

    @contextlib.contextmanager
    def managing_groups(self, operation: str) -> Iterator[None]:
        began = self._now()
        yield
        self._groups.observe(self._now() - began, operation)

    def relisted(self, began: float) -> None:
        if self._relisted_at is not None:
            self._intervals.observe(began - self._relisted_at)
        self._relisted_at = began
        self._relists.observe(self._now() - began)

    def pod_seen(self, uid: str) -> None:
        self._seen[uid] = self._now()

    def pod_runs(self, uid: str) -> None:
        """Counts once a pod."""
        seen = self._seen.pop(uid, None)
        if seen is not None:
            self._starts.observe(self._now() - seen)

    def pod_gone(self, uid: str) -> None:
        self._seen.pop(uid, None)
