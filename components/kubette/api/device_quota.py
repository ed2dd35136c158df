"""Pure: what a ResourceClaim counts against quotas on extended resources.

A device of a class can be asked for by a claim, by the class's extended resource, or by the class's implicit resource.
A claim counts under all these names, so that a quota on one of them cannot be avoided through another.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from kubette.api import device_claims, quota
from kubette.api.pod_resources import Amounts
from kubette.apimachinery import k8s, meta, quantity

_IMPLICIT = "requests.deviceclass.resource.kubernetes.io/"


@dataclass(frozen=True, slots=True)
class Surroundings:
    """The device classes, and the claims of the namespace. `find_pod` returns a pod of the namespace by its name."""

    classes: Sequence[k8s.DeviceClass]
    claims: Sequence[k8s.ResourceClaim]
    find_pod: Callable[[str], k8s.Pod | None]


def is_extended(name: str) -> bool:
    """Return whether a name in a quota's `hard` is that of an extended resource."""
    return name.startswith("requests.") and "/" in name


def counts_claims(hard: Iterable[str], classes: Sequence[k8s.DeviceClass]) -> bool:
    """Return whether a quota with these names looks at claims at all."""
    names = {f"count/{quota.CLAIMS}"}
    for class_name, resource in _resource_names(classes).items():
        names |= {f"requests.{resource}", _IMPLICIT + class_name}
    return any(name in names or name.endswith(quota.DEVICES_OF_CLASS) for name in hard)


def usage(claim: k8s.ResourceClaim, around: Surroundings) -> Amounts:
    """Return the claim's devices as extended resources, less what its pod has already paid for them."""
    resource_names = _resource_names(around.classes)
    asked: Amounts = {}
    for name, amount in quota.usage(quota.CLAIMS, claim).items():
        if name.endswith(quota.DEVICES_OF_CLASS):
            class_name = name.removesuffix(quota.DEVICES_OF_CLASS)
            asked[_IMPLICIT + class_name] = amount
            if class_name in resource_names:
                asked[f"requests.{resource_names[class_name]}"] = amount
    payer = _paying_pod(claim, around)
    paid = quota.usage("pods", payer) if payer is not None else {}
    rest = {name: amount - paid.get(name, quantity.zero()) for name, amount in asked.items()}
    return {name: amount for name, amount in rest.items() if amount.nanos > 0}


def _resource_names(classes: Sequence[k8s.DeviceClass]) -> dict[str, str]:
    named = [one for one in classes if one["spec"].get("extendedResourceName")]
    return {meta.name(one): one["spec"]["extendedResourceName"] for one in named}


def owner_name(claim: k8s.ResourceClaim) -> str:
    """Return the name of the pod whose extended resources the claim says it serves, if there is one."""
    owner = meta.controller_of(claim)
    if owner is None or not device_claims.is_for_extended_resources(claim):
        return ""
    return str(owner["name"]) if (owner["apiVersion"], owner["kind"]) == ("v1", "Pod") else ""


def _paying_pod(claim: k8s.ResourceClaim, around: Surroundings) -> k8s.Pod | None:
    """Return the pod that has already been charged for a claim, if any.

    Anyone can annotate a claim, so a pod pays for only one: the claim in its status, or else its oldest.
    """
    name = owner_name(claim)
    pod = around.find_pod(name) if name else None
    if pod is None or not meta.is_controlled_by(claim, pod):
        return None
    if status := device_claims.extended_status(pod):
        return pod if status["resourceClaimName"] == meta.name(claim) else None
    rivals = [one for one in around.claims if owner_name(one) and meta.is_controlled_by(one, pod)]
    return None if any(_age_order(one) < _age_order(claim) for one in rivals) else pod


def _age_order(claim: k8s.ResourceClaim) -> tuple[str, str]:
    return meta.creation_timestamp(claim), meta.name(claim)
