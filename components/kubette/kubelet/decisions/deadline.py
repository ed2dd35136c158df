"""Pure: when a pod has been active for too long (upstream's active_deadline)."""

from kubette.apimachinery import k8s, timestamps
from kubette.kubelet.pods import pod_spec

EXCEEDED = ("DeadlineExceeded", "Pod was active on the node longer than the specified deadline")


def remaining_s(pod: k8s.Pod, now: float) -> float | None:
    """Return the time until the pod's deadline, or None if it has none, has not started or has ended."""
    deadline_s = pod["spec"].get("activeDeadlineSeconds")
    status = pod.get("status") or {}
    if deadline_s is None or not status.get("startTime") or pod_spec.is_finished(status):
        return None
    return float(timestamps.parse_time(status["startTime"]) + int(deadline_s) - now)


def is_exceeded(pod: k8s.Pod, now: float) -> bool:
    left_s = remaining_s(pod, now)
    return left_s is not None and left_s <= 0
