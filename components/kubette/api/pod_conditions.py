"""Pure: the conditions that the control plane writes on pods (upstream: pkg/api/v1/pod, UpdatePodCondition)."""

from kubette.apimachinery import k8s, meta, timestamps


def stamped(pod: k8s.Pod, condition: k8s.PodCondition, now: float, tracks_generation: bool) -> k8s.PodCondition:
    """Return the condition with its transition time and the generation of the pod that it is about.

    `tracks_generation` is the feature gate PodObservedGenerationTracking. Without it, only a generation that is already
    there is kept current.
    """
    current = meta.condition(pod, condition["type"]) or {}
    found: k8s.PodCondition = {**condition, "lastTransitionTime": timestamps.format_time(now)}
    if current.get("status") == condition["status"] and current.get("lastTransitionTime"):
        found["lastTransitionTime"] = current["lastTransitionTime"]
    if meta.generation(pod) and (tracks_generation or current.get("observedGeneration")):
        found["observedGeneration"] = meta.generation(pod)
    return found


def is_written(pod: k8s.Pod, condition: k8s.PodCondition) -> bool:
    """Return whether the pod already has every field of this condition."""
    current = meta.condition(pod, condition["type"]) or {}
    return condition.items() <= current.items()


def disruption_target(reason: str, message: str) -> k8s.PodCondition:
    return {"type": "DisruptionTarget", "status": "True", "reason": reason, "message": message}
