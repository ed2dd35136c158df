"""Pure: which results of probes a new kubelet takes over from a pod's status (upstream: part of prober's manager)."""

from kubette.apimachinery import k8s
from kubette.kubelet.decisions.probe_state import Kind
from kubette.kubelet.pods import pod_spec


def passed(pod: k8s.Pod, kind: Kind) -> set[str]:
    """Return the IDs of the containers that have passed their readiness or startup probe, by the pod's status."""
    # While a kubelet is away, the node lifecycle controller changes only the pod's condition, and not its containers.
    if kind is Kind.READINESS and not _is_ready(pod.get("status") or {}):
        return set()
    found = set()
    for container_id, entry in _entries(pod).items():
        has_passed = entry.get("ready") if kind is Kind.READINESS else entry.get("started")
        if has_passed and kind.probe_of(pod_spec.find_container(pod, entry["name"]) or {}):
            found.add(container_id)
    return found


def is_assumed(pod: k8s.Pod, kind: Kind, container_id: str) -> bool:
    """Return whether a new kubelet counts a running container's probe as passed before it has run it.

    Upstream computes a pod's first status before it knows of the startup probe, and then keeps `started`. So a restart
    of the kubelet ends a startup probe that has never passed, and the liveness probe begins.
    """
    if kind is Kind.READINESS:
        return container_id in passed(pod, kind)
    return container_id in _entries(pod)


def _entries(pod: k8s.Pod) -> dict[str, k8s.ContainerStatus]:
    status = pod.get("status") or {}
    entries = [*(status.get("containerStatuses") or ()), *(status.get("initContainerStatuses") or ())]
    return {entry["containerID"].rpartition("//")[2]: entry for entry in entries if entry.get("containerID")}


def _is_ready(status: k8s.PodStatus) -> bool:
    return any(one["type"] == "Ready" and one.get("status") == "True" for one in status.get("conditions") or ())
