"""Pure: whether a pod is active, ready or available, and which pods to delete first (controller_utils.go)."""

from collections.abc import Iterable

from kubette.apimachinery import k8s, meta, timestamps
from kubette.kube_controller_manager.objects import spec, status


def phase(pod: k8s.Pod) -> str:
    return status(pod).get("phase") or "Pending"


def is_terminal(pod: k8s.Pod) -> bool:
    return phase(pod) in ("Succeeded", "Failed")


def is_active(pod: k8s.Pod) -> bool:
    """Return whether the pod is neither finished nor being deleted."""
    return not is_terminal(pod) and not meta.is_being_deleted(pod)


def ready_condition(pod: k8s.Pod) -> k8s.AnyCondition | None:
    return meta.condition(pod, "Ready")


def is_ready(pod: k8s.Pod) -> bool:
    return meta.is_condition_true(pod, "Ready")


def ready_since(pod: k8s.Pod) -> float | None:
    """Return when the pod became ready, or None if it is not ready or the time is unknown."""
    condition = ready_condition(pod)
    if condition is None or condition.get("status") != "True" or not condition.get("lastTransitionTime"):
        return None
    return timestamps.parse_time(condition["lastTransitionTime"])


def is_available(pod: k8s.Pod, min_ready_s: int, now: float) -> bool:
    """Return whether the pod has been ready for at least `min_ready_s`."""
    if not is_ready(pod):
        return False
    if min_ready_s == 0:
        return True
    since = ready_since(pod)
    return since is not None and since + min_ready_s <= now


def next_available_in_s(all_pods: Iterable[k8s.Pod], min_ready_s: int, now: float) -> float | None:
    """Return how soon the next ready pod will have been ready long enough, or None if no pod is waiting for that."""
    if min_ready_s == 0:
        return None
    moments = [since + min_ready_s for since in map(ready_since, all_pods) if since is not None]
    return min((moment - now for moment in moments if moment > now), default=None)


def sidecars(pod: k8s.Pod) -> list[k8s.Container]:
    return [one for one in spec(pod).get("initContainers") or () if one.get("restartPolicy") == "Always"]


def sidecar_statuses(pod: k8s.Pod) -> list[k8s.ContainerStatus]:
    names = {container["name"] for container in sidecars(pod)}
    return [container for container in status(pod).get("initContainerStatuses") or () if container["name"] in names]


def _sidecar_restarts(pod: k8s.Pod) -> int:
    return max((container.get("restartCount") or 0 for container in sidecar_statuses(pod)), default=0)


def restarts(pod: k8s.Pod) -> int:
    return max((c.get("restartCount") or 0 for c in status(pod).get("containerStatuses") or ()), default=0)


def deletion_cost(pod: k8s.Pod) -> int:
    try:
        return int(meta.annotations(pod).get("controller.kubernetes.io/pod-deletion-cost", "0"))
    except ValueError:
        return 0


def deletion_rank(pod: k8s.Pod, pods_on_node: int, now: float) -> tuple[float | str, ...]:
    """Sort pods for deletion: unassigned, pending, unready, cheap, crowded, newly ready, restarting, young."""
    since = ready_since(pod)
    created = meta.creation_timestamp(pod)
    return (
        bool(spec(pod).get("nodeName")),
        {"Pending": 0, "Unknown": 1}.get(phase(pod), 2),
        is_ready(pod),
        deletion_cost(pod),
        -pods_on_node,
        -_age_rank(since, now),
        -restarts(pod),
        -_sidecar_restarts(pod),
        -_age_rank(timestamps.parse_time(created) if created else None, now),
        meta.uid(pod),
    )


def progress_rank(pod: k8s.Pod) -> tuple[float, ...]:
    """Sort a Job's pods for deletion. Unlike `deletion_rank`, this ignores cost and crowding, and uses exact times."""
    created = meta.creation_timestamp(pod)
    return (
        bool(spec(pod).get("nodeName")),
        {"Pending": 0, "Unknown": 1}.get(phase(pod), 2),
        is_ready(pod),
        -(ready_since(pod) or float("inf")),
        -restarts(pod),
        -_sidecar_restarts(pod),
        -(timestamps.parse_time(created) if created else float("inf")),
    )


def _age_rank(moment: float | None, now: float) -> float:
    """Rank a time by its age's order of magnitude, so that deletions do not favour one batch (LogarithmicScaleDown).

    An older time ranks lower, and an unknown time counts as now.
    """
    if moment is None:
        return float("inf")
    nanoseconds = int(max(0.0, now - moment) * 1e9)
    return -float(nanoseconds.bit_length())


def from_template(template: k8s.PodTemplateSpec, owner_reference: k8s.OwnerReference, name_prefix: str) -> k8s.Pod:
    """Return the pod a template makes for its controller; the API server completes the name."""
    metadata = template.get("metadata") or {}
    pod_metadata: k8s.ObjectMeta = {
        "generateName": name_prefix[:253],
        "ownerReferences": [owner_reference],
    }
    for field in ("labels", "annotations"):
        if metadata.get(field):
            pod_metadata[field] = dict(metadata[field])
    if metadata.get("finalizers"):
        pod_metadata["finalizers"] = list(metadata["finalizers"])
    return {"apiVersion": "v1", "kind": "Pod", "metadata": pod_metadata, "spec": template.get("spec") or {}}
