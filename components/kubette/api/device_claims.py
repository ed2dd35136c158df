"""Pure: how pods refer to ResourceClaims, and what device taints mean (upstream: the resourceclaim package)."""

from collections.abc import Iterable
from typing import cast

from kubette.apimachinery import k8s, meta
from kubette.stdx.mappings import get_in

FINALIZER = "resource.kubernetes.io/delete-protection"
POD_CLAIM_NAME = "resource.kubernetes.io/pod-claim-name"
EXTENDED_RESOURCE_CLAIM = "resource.kubernetes.io/extended-resource-claim"
RESERVATIONS_MAX = 256


class ClaimError(Exception):
    """A pod cannot use one of its claims. The text is upstream's."""


class NotCreated(ClaimError):
    """The claim has not been made from its template yet."""


def entries(pod: k8s.Pod) -> list[k8s.PodResourceClaim]:
    return pod["spec"].get("resourceClaims") or []


def name_of(pod: k8s.Pod, entry: k8s.PodResourceClaim) -> str | None:
    """Return the claim's name for an entry of `spec.resourceClaims`, or None if it needs none. Raises NotCreated."""
    if entry.get("resourceClaimName"):
        return str(entry["resourceClaimName"])
    for status in get_in(pod, "status", "resourceClaimStatuses") or ():
        if status["name"] == entry["name"]:
            return status.get("resourceClaimName") or None
    raise NotCreated(f'pod "{meta.key(pod)}": ResourceClaim not created yet')


def known_names(pod: k8s.Pod) -> list[str]:
    """Return the names of all claims that the pod is known to use, with the one for its extended resources."""
    holders = [
        *entries(pod),
        *(get_in(pod, "status", "resourceClaimStatuses") or ()),
        extended_status(pod),
    ]
    return [holder["resourceClaimName"] for holder in holders if holder.get("resourceClaimName")]


def extended_status(pod: k8s.Pod) -> k8s.PodExtendedResourceClaimStatus:
    """Return which claim serves the pod's extended resources, and which container gets which of its requests."""
    return get_in(pod, "status", "extendedResourceClaimStatus") or {}


def is_for_extended_resources(claim: k8s.ResourceClaim) -> bool:
    return meta.annotations(claim).get(EXTENDED_RESOURCE_CLAIM) == "true"


def check_owner(pod: k8s.Pod, entry: k8s.PodResourceClaim, claim: k8s.ResourceClaim) -> None:
    """Raise ClaimError if a claim that was made from a template does not belong to the pod."""
    if not entry.get("resourceClaimName") and not meta.is_controlled_by(claim, pod):
        raise ClaimError(f"ResourceClaim {meta.key(claim)} was not created for Pod {meta.key(pod)} (Pod is not owner)")


def allocation(claim: k8s.ResourceClaim) -> k8s.AllocationResult | None:
    found: k8s.AllocationResult | None = get_in(claim, "status", "allocation")
    return found


def results(claim: k8s.ResourceClaim) -> list[k8s.DeviceRequestAllocationResult]:
    """Return one entry for each device that is allocated to the claim."""
    return get_in(claim, "status", "allocation", "devices", "results") or []


def reservations(claim: k8s.ResourceClaim) -> list[k8s.ResourceClaimConsumerReference]:
    return get_in(claim, "status", "reservedFor") or []


def is_reserved_for(claim: k8s.ResourceClaim, pod: k8s.Pod) -> bool:
    return any(consumer["uid"] == meta.uid(pod) for consumer in reservations(claim))


def reserved_for(claim: k8s.ResourceClaim, pod: k8s.Pod) -> k8s.ResourceClaim:
    consumer = {"resource": "pods", "name": meta.name(pod), "uid": meta.uid(pod)}
    return with_status(claim, reservedFor=[*reservations(claim), consumer])


def with_status(claim: k8s.ResourceClaim, **fields: object) -> k8s.ResourceClaim:
    """Return a copy with these fields of the status. None removes a field."""
    status = {**(claim.get("status") or {}), **fields}
    kept = {name: value for name, value in status.items() if value is not None}
    return {**claim, "status": cast(k8s.ResourceClaimStatus, kept)}


def deallocated(claim: k8s.ResourceClaim) -> k8s.ResourceClaim:
    return with_status(claim, allocation=None, reservedFor=None, devices=None)


def with_finalizer(claim: k8s.ResourceClaim, is_wanted: bool) -> k8s.ResourceClaim:
    others = [name for name in meta.finalizers(claim) if name != FINALIZER]
    finalizers = [*others, FINALIZER] if is_wanted else others
    return {**claim, "metadata": {**claim["metadata"], "finalizers": finalizers}}


def tolerates(toleration: k8s.DeviceToleration, taint: k8s.DeviceTaint) -> bool:
    if toleration.get("effect") and toleration["effect"] != taint["effect"]:
        return False
    if toleration.get("key") and toleration["key"] != taint["key"]:
        return False
    return toleration.get("operator") == "Exists" or toleration.get("value", "") == taint.get("value", "")


def rule_taints(rules: Iterable[k8s.DeviceTaintRule], driver: str, pool: str, device: str) -> list[k8s.DeviceTaint]:
    """Return the taints that DeviceTaintRules put on a device. A rule without a selector selects nothing."""
    identity = {"driver": driver, "pool": pool, "device": device}
    taints = []
    for rule in rules:
        selector = rule["spec"].get("deviceSelector")
        if selector is not None and all(selector.get(name, value) == value for name, value in identity.items()):
            taints.append(rule["spec"]["taint"])
    return taints
