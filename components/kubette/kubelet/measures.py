"""Measures the kubelet's runtime calls, pod syncs, relists, starts and evictions, under upstream's names."""

import contextlib
import re
from collections.abc import Callable, Iterator

from kubette.api import changes
from kubette.component_base import version
from kubette.component_base.monitoring.metrics import DEFAULT_BUCKETS, Registry
from kubette.stdx.clock import SYSTEM_CLOCK

_MINUTE_BUCKETS = (60, 120, 180, 240, 300, 360, 480, 600, 900, 1200, 1800, 2700, 3600)
_START_BUCKETS = (0.5, 1, 2, 3, 4, 5, 6, 8, 10, 20, 30, 45, *_MINUTE_BUCKETS)
_PULL_BUCKETS = (1, 5, 10, 20, 30, *_MINUTE_BUCKETS)
# The labels for image sizes, each with its upper bound in mebibytes.
_IMAGE_SIZES = {
    0: "N/A",
    10: "0-10MB",
    100: "10MB-100MB",
    500: "100MB-500MB",
    1 << 10: "500MB-1GB",
    5 << 10: "1GB-5GB",
    10 << 10: "5GB-10GB",
    20 << 10: "10GB-20GB",
    30 << 10: "20GB-30GB",
    40 << 10: "30GB-40GB",
    60 << 10: "40GB-60GB",
    100 << 10: "60GB-100GB",
}


class StreamMeasures:
    """Holds the metrics of the runtime's event stream."""

    def __init__(self, registry: Registry) -> None:
        prefix = "kubelet_evented_pleg_connection"
        self.connections = registry.counter(f"{prefix}_success_count", "[ALPHA] The number of opened event streams.")
        self.errors = registry.counter(f"{prefix}_error_count", "[ALPHA] The number of failed event streams.")
        self.latency = registry.histogram(f"{prefix}_latency_seconds", "[ALPHA] The age of an event when it arrives.")


class Measures:
    """Holds the metrics of the whole process. `now` is a monotonic clock."""

    def __init__(self, registry: Registry, now: Callable[[], float]) -> None:
        self._registry = registry
        self._now = now
        self._seen: dict[str, float] = {}
        self._relisted_at: float | None = None
        self._register_operations(registry)
        self._register_outcomes(registry)

    def _register_operations(self, registry: Registry) -> None:
        kind = ("operation_type",)
        self._calls = registry.counter(
            "kubelet_runtime_operations_total",
            "[ALPHA] Calls that the kubelet has made to the container runtime.",
            kind,
        )
        self._errors = registry.counter(
            "kubelet_runtime_operations_errors_total",
            "[ALPHA] Calls to the container runtime that failed.",
            kind,
        )
        self._call_duration = registry.histogram(
            "kubelet_runtime_operations_duration_seconds",
            "[ALPHA] Seconds that the container runtime took to respond to a call.",
            kind,
            tuple(0.005 * 2.5**n for n in range(14)),
        )
        self._steps = registry.histogram(
            "kubelet_pod_worker_duration_seconds",
            "[ALPHA] Seconds that one pass of a worker over its pod took.",
            kind,
        )
        self._relists = registry.histogram(
            "kubelet_pleg_relist_duration_seconds",
            "[ALPHA] Seconds that asking the runtime for the state of all containers took.",
        )
        self._intervals = registry.histogram(
            "kubelet_pleg_relist_interval_seconds",
            "[ALPHA] Seconds from one listing of all containers to the next.",
            (),
            (*DEFAULT_BUCKETS, 60, 300, 600),
        )
        self._starts = registry.histogram(
            "kubelet_pod_start_duration_seconds",
            "[ALPHA] Seconds that a pod took to run after this kubelet learnt of it.",
            (),
            _START_BUCKETS,
        )
        self.evictions = registry.counter(
            "kubelet_evictions", "[ALPHA] Pods that the kubelet has evicted, by what ran short.", ("eviction_signal",)
        )
        self._groups = registry.histogram(
            "kubelet_cgroup_manager_duration_seconds",
            "[ALPHA] Seconds that a change to the cgroups of pods took.",
            kind,
        )
        self._worker_starts = registry.histogram(
            "kubelet_pod_worker_start_duration_seconds",
            "[ALPHA] Seconds that a new pod waited for its worker to begin.",
        )
        self._sandbox_starts = registry.histogram(
            "kubelet_run_podsandbox_duration_seconds",
            "[ALPHA] Seconds that the runtime took to set up a pod's sandbox and network.",
            ("runtime_handler",),
        )
        self._pulls = registry.histogram(
            "kubelet_image_pull_duration_seconds",
            "[ALPHA] Seconds that the download of an image took.",
            ("image_size_in_bytes",),
            _PULL_BUCKETS,
        )
        self._last_relist = registry.gauge(
            "kubelet_pleg_last_seen_seconds", "[ALPHA] When the kubelet last listed the containers, as a Unix time."
        )

    def _register_outcomes(self, registry: Registry) -> None:
        self.started_pods = registry.counter(
            "kubelet_started_pods_total", "[ALPHA] Sandboxes that the kubelet has tried to start."
        )
        self.pod_errors = registry.counter(
            "kubelet_started_pods_errors_total",
            "[ALPHA] Sandboxes that failed to start, for example for lack of a network.",
        )
        self.user_namespaced_pods = registry.counter(
            "kubelet_started_user_namespaced_pods_total",
            "[ALPHA] Sandboxes with hostUsers: false that the kubelet has tried to start.",
        )
        self.user_namespaced_pod_errors = registry.counter(
            "kubelet_started_user_namespaced_pods_errors_total",
            "[ALPHA] Sandboxes with hostUsers: false that failed to start.",
        )
        self.started_containers = registry.counter(
            "kubelet_started_containers_total",
            "[ALPHA] Containers that the kubelet has tried to start, including restarts.",
            ("container_type",),
        )
        self.container_errors = registry.counter(
            "kubelet_started_containers_errors_total",
            "[ALPHA] Containers that failed to start, by the error.",
            ("code", "container_type"),
        )
        is_served = changes.COUNTS_TERMINATED_CONTAINERS.is_in(version.minor())
        self.terminated_containers = (registry if is_served else Registry()).counter(
            "kubelet_terminated_containers_total",
            "[ALPHA] Containers that have ended.",
            ("container_type", "exit_code", "reason"),
        )
        self._counts_sync_errors = changes.COUNTS_SYNC_ERRORS.is_in(version.minor())
        of_errors = registry if self._counts_sync_errors else Registry()
        self.worker_errors = of_errors.counter(
            "kubelet_pod_worker_errors_total",
            "[ALPHA] Passes of a worker over its pod that failed, apart from back-offs.",
            ("operation_type",),
        )
        self._action_errors = of_errors.counter(
            "kubelet_sync_result_errors_total",
            "[ALPHA] Actions of a pod's sync that failed, apart from back-offs.",
            ("action",),
        )
        self.rejections = registry.counter(
            "kubelet_admission_rejections_total",
            "[ALPHA] Pods that were assigned to this node, but that the kubelet refused to run.",
            ("reason",),
        )
        self.preemptions = registry.counter(
            "kubelet_preemptions",
            "[ALPHA] Pods that the kubelet has evicted to make room for a critical pod.",
            ("preemption_signal",),
        )

    def of_event_stream(self) -> StreamMeasures:
        return StreamMeasures(self._registry)

    def called(self, request: str, seconds: float, failed: bool) -> None:
        """Record a finished call to the runtime. `RunPodSandboxRequest` is counted as run_podsandbox."""
        words = (
            re.sub(r"(?<=[a-z])(?=[A-Z])", "_", request.removesuffix("Request"))
            .lower()
            .replace("pod_sandbox", "podsandbox")
        )
        words = words.replace("update_container_resources", "update_container")
        self._calls.inc(words)
        if failed or self._counts_sync_errors:
            self._errors.inc(words, by=int(failed))
        self._call_duration.observe(seconds, words)

    def action_failed(self, action: str, reason: str) -> None:
        """Record a failed action, such as StartContainer. It makes its sync fail too."""
        if not reason.endswith("BackOff"):
            self._action_errors.inc(action)
            self.worker_errors.inc("sync")

    def stepped(self, seconds: float, is_first: bool) -> None:
        """Record the duration of one step of a pod's worker."""
        self._steps.observe(seconds, "create" if is_first else "sync")

    def sandbox_ran(self, seconds: float, handler: str) -> None:
        self._sandbox_starts.observe(seconds, handler)

    def pulled(self, seconds: float, size: int) -> None:
        label = next((label for mebibytes, label in _IMAGE_SIZES.items() if size <= mebibytes << 20), "GT100GB")
        self._pulls.observe(seconds, label)

    def worker_started(self, uid: str) -> None:
        if uid in self._seen:
            self._worker_starts.observe(self._now() - self._seen[uid])

    @contextlib.contextmanager
    def managing_groups(self, operation: str) -> Iterator[None]:
        began = self._now()
        yield
        self._groups.observe(self._now() - began, operation)

    def relisted(self, began: float) -> None:
        if self._relisted_at is not None:
            self._intervals.observe(began - self._relisted_at)
        self._relisted_at = began
        self._last_relist.set(int(SYSTEM_CLOCK.wall()))
        self._relists.observe(self._now() - began)

    def pod_seen(self, uid: str) -> None:
        self._seen[uid] = self._now()

    def pod_runs(self, uid: str) -> None:
        """Record how long a pod took to start. Each pod is counted once."""
        seen = self._seen.pop(uid, None)
        if seen is not None:
            self._starts.observe(self._now() - seen)

    def pod_gone(self, uid: str) -> None:
        self._seen.pop(uid, None)
