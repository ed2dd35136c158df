"""Pure: the claim that a template gives a pod, and when a pod has finished with its claims."""

from kubette.api import changes, device_claims
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import objects, pods
from kubette.stdx.mappings import get_in

_PREFIX_MAX = 57  # With a hyphen and five random characters, the name has 63.


def claim_for(
    pod: k8s.Pod, entry: k8s.PodResourceClaim, template: k8s.ResourceClaimTemplate, minor: int = NEWEST_MINOR
) -> k8s.ResourceClaim:
    given = template["spec"].get("metadata") or {}
    owner = meta.controller_reference(pod, "v1", "Pod")
    if changes.CLAIM_DOES_NOT_BLOCK_ITS_POD.is_in(minor):
        owner = objects.without(owner, "blockOwnerDeletion")
    metadata: k8s.ObjectMeta = {
        "generateName": _prefix(meta.name(pod), entry["name"]),
        "namespace": meta.namespace(pod),
        "labels": given.get("labels") or {},
        "annotations": {**(given.get("annotations") or {}), device_claims.POD_CLAIM_NAME: entry["name"]},
        "ownerReferences": [owner],
    }
    return {"metadata": metadata, "spec": template["spec"].get("spec") or {}}


def _prefix(pod: str, entry: str) -> str:
    """Return the prefix of a claim's name. Long names are shortened in proportion, so that both stay recognizable."""
    prefix = f"{pod}-{entry}-"
    if len(prefix) <= _PREFIX_MAX:
        return prefix
    pod_length = len(pod) * _PREFIX_MAX // len(prefix)
    entry_length = len(entry) * _PREFIX_MAX // len(prefix)
    return f"{pod[:pod_length]}-{entry[:entry_length]}"


def admin_access_label(claim: k8s.ResourceClaim) -> str:
    requests = get_in(claim, "spec", "devices", "requests") or ()
    return str(any(get_in(request, "exactly", "adminAccess") for request in requests)).lower()


def metric_labels(claim: k8s.ResourceClaim) -> tuple[str, ...]:
    """Return whether the claim has admin access, whether it is allocated, and what it was made from."""
    source = ""
    if device_claims.is_for_extended_resources(claim):
        source = "extended_resource"
    elif meta.annotations(claim).get(device_claims.POD_CLAIM_NAME):
        source = "resource_claim_template"
    return admin_access_label(claim), str(device_claims.allocation(claim) is not None).lower(), source


def is_done(pod: k8s.Pod) -> bool:
    """Return whether the pod has ended, or can never start."""
    return pods.is_terminal(pod) or (meta.is_being_deleted(pod) and not pod["spec"].get("nodeName"))
