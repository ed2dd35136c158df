"""Pure: which pods nobody else will remove (pkg/controller/podgc)."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import pods
from kubette.kube_controller_manager.objects import spec, status

OUT_OF_SERVICE = "node.kubernetes.io/out-of-service"
# The `reason` label of the metrics, by `Removal.why`.
METRIC_REASONS = {
    "terminated": "terminated",
    "orphaned": "orphaned",
    "terminating and unscheduled": "unscheduled",
    "out of service": "out-of-service",
}
FAILURE_MESSAGES = {
    "terminated": "Failed to delete terminated pod",
    "orphaned": "Failed to delete orphaned pod",
    "terminating and unscheduled": "Failed to delete unscheduled terminating pod",
    "out of service": "Failed to delete terminating pod on out-of-service node",
}


@dataclass(frozen=True, slots=True)
class Removal:
    """A pod to delete without a grace period. `reason` and `message` are for its DisruptionTarget condition."""

    pod: k8s.Pod
    why: str
    reason: str = ""
    message: str = ""


def surplus_terminated(all_pods: Sequence[k8s.Pod], threshold: int) -> list[Removal]:
    """Return the finished pods beyond the threshold, evicted and old ones first. A threshold below 1 keeps all."""
    finished = [p for p in all_pods if pods.is_terminal(p)]
    surplus = len(finished) - threshold
    if threshold <= 0 or surplus <= 0:
        return []
    oldest = sorted(
        finished, key=lambda p: (status(p).get("reason") != "Evicted", meta.creation_timestamp(p), meta.name(p))
    )[:surplus]
    return [Removal(p, "terminated") for p in oldest]


def on_missing_nodes(all_pods: Sequence[k8s.Pod], nodes: Collection[str]) -> dict[str, list[k8s.Pod]]:
    """Group the pods whose node does not exist by the node's name."""
    found: dict[str, list[k8s.Pod]] = {}
    for pod in all_pods:
        node = spec(pod).get("nodeName")
        if node and node not in nodes:
            found.setdefault(node, []).append(pod)
    return found


def orphaned(pod: k8s.Pod) -> Removal:
    return Removal(pod, "orphaned", "DeletionByPodGC", "PodGC: node no longer exists")


def unscheduled_terminating(all_pods: Sequence[k8s.Pod]) -> list[Removal]:
    """Return the pods that were deleted before they got a node. No kubelet will confirm their end."""
    return [
        Removal(p, "terminating and unscheduled")
        for p in all_pods
        if meta.is_being_deleted(p) and not spec(p).get("nodeName")
    ]


def on_out_of_service_nodes(all_pods: Sequence[k8s.Pod], nodes: Sequence[k8s.Node]) -> list[Removal]:
    """Select the terminating pods of nodes that an administrator has declared down with the out-of-service taint."""
    down = {meta.name(node) for node in nodes if _is_out_of_service(node)}
    return [
        Removal(p, "out of service") for p in all_pods if meta.is_being_deleted(p) and spec(p).get("nodeName") in down
    ]


def _is_out_of_service(node: k8s.Node) -> bool:
    if meta.is_condition_true(node, "Ready"):
        return False
    return any(taint["key"] == OUT_OF_SERVICE for taint in spec(node).get("taints") or [])
