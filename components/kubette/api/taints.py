"""Pure: which taints a pod tolerates."""

from kubette.apimachinery import k8s
from kubette.stdx.mappings import get_in


def toleration_matches(toleration: k8s.Toleration, taint: k8s.Taint) -> bool:
    """Return whether a toleration matches a taint (upstream: core/v1's Toleration.ToleratesTaint)."""
    if toleration.get("effect") and toleration["effect"] != taint.get("effect"):
        return False
    if toleration.get("key") and toleration["key"] != taint["key"]:
        return False
    if (toleration.get("operator") or "Equal") == "Exists":
        return True
    return bool(toleration.get("key")) and (toleration.get("value") or "") == (taint.get("value") or "")


def tolerates(pod: k8s.Pod, taint: k8s.Taint) -> bool:
    return any(toleration_matches(t, taint) for t in get_in(pod, "spec", "tolerations") or ())
