"""The metrics of /metrics/probes. A pod's series are removed with the pod."""

from dataclasses import dataclass

from kubette.apimachinery import k8s
from kubette.component_base.monitoring.metrics import Counter, Histogram
from kubette.kubelet.decisions.probe_state import Kind, Result
from kubette.kubelet.pods import pod_spec


@dataclass(frozen=True, slots=True)
class _OfPod:
    results: Counter
    durations: Histogram


def _empty() -> _OfPod:
    results = Counter(
        "prober_probe_total",
        "[BETA] Probes that the kubelet has run on each container, by their type and outcome.",
        ("container", "namespace", "pod", "pod_uid", "probe_type", "result"),
    )
    durations = Histogram(
        "prober_probe_duration_seconds",
        "[ALPHA] Seconds that a probe took.",
        ("container", "namespace", "pod", "probe_type"),
    )
    return _OfPod(results, durations)


class ProbeMeasures:
    """Counts probe results. The caller's `counter` gets them too, by type, result, container, pod, namespace, UID."""

    def __init__(self, counter: Counter | None) -> None:
        self._counter = counter
        self._pods: dict[str, _OfPod] = {}

    def probed(self, pod: k8s.Pod, container: str, kind: Kind, result: Result, seconds: float) -> None:
        uid = pod_spec.uid(pod)
        if uid not in self._pods:
            self._pods[uid] = _empty()
        where = (container, pod_spec.namespace(pod), pod_spec.name(pod))
        label = "successful" if result is Result.SUCCESS else "failed"
        self._pods[uid].results.inc(*where, uid, kind.value, label)
        if self._counter is not None:
            self._counter.inc(kind.value, label, container, pod_spec.name(pod), pod_spec.namespace(pod), uid)
        if result is Result.SUCCESS:
            self._pods[uid].durations.observe(seconds, *where, kind.value)

    def forget(self, uid: str) -> None:
        self._pods.pop(uid, None)

    def render(self) -> str:
        durations = [pod.durations for pod in self._pods.values()]
        results = [pod.results for pod in self._pods.values()]
        lines = []
        for metrics in (durations, results):
            if metrics:
                first = metrics[0]
                lines += [f"# HELP {first.name} {first.help}", f"# TYPE {first.name} {first.kind}"]
            for metric in metrics:
                lines += metric.render()
        return "".join(f"{line}\n" for line in lines)
