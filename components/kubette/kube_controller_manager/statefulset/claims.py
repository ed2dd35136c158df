"""Pure: turns a StatefulSet's `persistentVolumeClaimRetentionPolicy` into owner references (KEP-1847).

The set owns the claims that are to be deleted with it. A pod that is removed by a scale-down owns its claims, so the
garbage collector deletes them once the pod is gone.
"""

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager.objects import spec
from kubette.kube_controller_manager.statefulset import pods_of
from kubette.stdx.mappings import get_in

_SET = ("apps/v1", "StatefulSet")
_POD = ("v1", "Pod")


def goes(stateful_set: k8s.StatefulSet, when: str) -> bool:
    """Return whether the retention policy deletes claims. `when` is `whenDeleted` or `whenScaled`."""
    policy: str | None = get_in(spec(stateful_set), "persistentVolumeClaimRetentionPolicy", when)
    return policy == "Delete"


def is_stale(claim: k8s.PersistentVolumeClaim, stateful_set: k8s.StatefulSet, pod_name: str) -> bool:
    """Return whether the claim awaits deletion with an earlier pod of that name. A new pod must not start on it."""
    return goes(stateful_set, "whenScaled") and any(_names(ref, _POD, pod_name) for ref in meta.owner_references(claim))


def has_other_controller(claim: k8s.PersistentVolumeClaim, stateful_set: k8s.StatefulSet, pod: k8s.Pod) -> bool:
    """Return whether another owner controls the claim, so that the retention policy does not apply."""
    if not (goes(stateful_set, "whenDeleted") or goes(stateful_set, "whenScaled")):
        return False
    ours = (meta.uid(stateful_set), meta.uid(pod))
    return any(
        ref["uid"] not in ours
        and (ref.get("controller") or _names(ref, _SET, meta.name(stateful_set)) or _names(ref, _POD, meta.name(pod)))
        for ref in meta.owner_references(claim)
    )


def owners(claim: k8s.PersistentVolumeClaim, stateful_set: k8s.StatefulSet, pod: k8s.Pod) -> list[k8s.OwnerReference]:
    """Return the owner references that the claim shall have while `pod` exists."""
    has = meta.owner_references(claim)
    ours = ((_SET, stateful_set), (_POD, pod))
    if any(_names(ref, kind, meta.name(one)) and ref["uid"] != meta.uid(one) for ref in has for kind, one in ours):
        return has  # An earlier set or pod of that name owns it, and the garbage collector is on its way.
    kept = [ref for ref in has if ref["uid"] not in (meta.uid(stateful_set), meta.uid(pod))]
    if has_other_controller(claim, stateful_set, pod):
        return kept
    is_scaled_away = pods_of.ordinal(pod) not in pods_of.ordinals(stateful_set)
    owner, kind = (pod, _POD) if is_scaled_away and goes(stateful_set, "whenScaled") else (stateful_set, _SET)
    if owner is stateful_set and not goes(stateful_set, "whenDeleted"):
        return kept
    wanted = meta.controller_reference(owner, *kind)
    return has if wanted in has and len(has) == len(kept) + 1 else [*kept, wanted]


def _names(ref: k8s.OwnerReference, kind: tuple[str, str], name: str) -> bool:
    return (ref["apiVersion"], ref["kind"], ref["name"]) == (*kind, name)
