"""Pure: the patch that brings a pod's status in the API server to what the kubelet knows.

A strategic merge patch: conditions are merged by type (others' conditions are left alone), everything else that the
kubelet owns is replaced or removed. The uid in it makes the server refuse a pod that was deleted and created anew under
the same name.
"""

from collections.abc import Mapping, Sequence

from kubette.apimachinery import k8s
from kubette.kubelet.status.pod_status import OWN_CONDITIONS, TERMINATION_BY_KUBELET

OWNED = (
    "phase", "conditions", "message", "reason", "hostIP", "hostIPs", "podIP", "podIPs", "startTime",
    "initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses", "qosClass", "observedGeneration",
    "resources", "allocatedResources",
)  # fmt: skip
MERGED_BY_KEY = ("podIPs", "hostIPs")
_EVALUATED = "SchedulerEvaluationCompleted"


def normalized(value: object) -> object:
    """Remove nulls and empty values, because servers differ in which of them they keep."""
    if isinstance(value, dict):
        cleaned = {k: normalized(v) for k, v in value.items()}
        return {k: v for k, v in cleaned.items() if v not in (None, {}, [])}
    if isinstance(value, list):
        return [normalized(item) for item in value]
    return value


def is_kubelets(condition: k8s.PodCondition) -> bool:
    """Return whether the kubelet owns this condition. Its copy of any other may be stale, so never write that back."""
    return condition["type"] in OWN_CONDITIONS or condition.get("reason") == TERMINATION_BY_KUBELET


def _outdates_evaluation(shown: dict[str, k8s.PodCondition], changed: Sequence[Mapping[str, object]]) -> bool:
    """Return whether the scheduler's verdict on a deferred resize is void, since the resize or its shortage changed."""
    if shown[_EVALUATED].get("reason") != "DeferredPodResize":
        return False
    is_deferred = shown.get("PodResizePending", {}).get("reason") == "Deferred"
    return not is_deferred or any(one["type"] == "PodResizePending" for one in changed)


def status_patch(shown: k8s.PodStatus, known: k8s.PodStatus) -> dict[str, object] | None:
    """Return the patch from the server's status to the kubelet's, or None if they are equal."""
    patch: dict[str, object] = {}
    for name in OWNED:
        if name == "conditions":
            by_type = {c["type"]: c for c in shown.get("conditions") or []}
            # A key that a condition no longer has (the reason why it was False) is named as null: a merge would keep
            # it.
            changed = [
                {**dict.fromkeys(by_type.get(c["type"], {}).keys() - c.keys()), **c}
                for c in known.get("conditions") or []
                if is_kubelets(c) and normalized(by_type.get(c["type"])) != normalized(c)
            ]
            present = {c["type"] for c in known.get("conditions") or []}
            changed += [
                {"$patch": "delete", "type": kind} for kind in by_type if kind in OWN_CONDITIONS and kind not in present
            ]
            if _EVALUATED in by_type and _outdates_evaluation(by_type, changed):
                changed.append({"$patch": "delete", "type": _EVALUATED})
            if changed:
                patch["conditions"] = changed
            continue
        old = shown.get(name)
        new = known.get(name)
        if name == "qosClass" and old:
            # The server refuses a change of the QoS class, and admission may have given a mirror pod resources that the
            # static pod lacks.
            continue
        if normalized(old) == normalized(new) or (not new and not old):
            continue
        if new is None:
            patch[name] = None
        elif isinstance(new, dict) and old:
            patch[name] = {"$patch": "replace", **new}
        elif name in MERGED_BY_KEY and isinstance(new, list) and old:
            patch[name] = [{"$patch": "replace"}, *new]
        else:
            patch[name] = new
    return patch or None
