"""Pure: the pods and claims of a StatefulSet: their names, identity and storage (stateful_set_utils.go)."""

import re

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import objects, pods, revisions
from kubette.kube_controller_manager.objects import spec
from kubette.stdx.mappings import get_in

POD_NAME = "statefulset.kubernetes.io/pod-name"
POD_INDEX = "apps.kubernetes.io/pod-index"
_NAME = re.compile(r"(.*)-([0-9]+)")


def ordinal(pod: k8s.Pod) -> int:
    """Return the number at the end of the name, or -1 if it has none."""
    found = _NAME.fullmatch(meta.name(pod))
    return int(found[2]) if found else -1


def is_member(stateful_set: k8s.StatefulSet, pod: k8s.Pod) -> bool:
    found = _NAME.fullmatch(meta.name(pod))
    return found is not None and found[1] == meta.name(stateful_set)


def has_leading_zero(pod: k8s.Pod) -> bool:
    return not meta.name(pod).endswith(f"-{ordinal(pod)}")


def start_ordinal(stateful_set: k8s.StatefulSet) -> int:
    return get_in(spec(stateful_set), "ordinals", "start") or 0


def replicas(stateful_set: k8s.StatefulSet) -> int:
    value = spec(stateful_set).get("replicas")
    return 1 if value is None else int(value)


def ordinals(stateful_set: k8s.StatefulSet) -> range:
    """Return the ordinals that the set should have."""
    first = start_ordinal(stateful_set)
    return range(first, first + replicas(stateful_set))


def claim_name(template: k8s.PersistentVolumeClaim, stateful_set: k8s.StatefulSet, number: int) -> str:
    return f"{meta.name(template)}-{meta.name(stateful_set)}-{number}"


def is_claim_of(stateful_set: k8s.StatefulSet, claim: k8s.PersistentVolumeClaim) -> bool:
    """Return whether the claim belongs to the StatefulSet. Only its name shows that."""
    base, _, number = meta.name(claim).rpartition("-")
    templates = spec(stateful_set).get("volumeClaimTemplates") or []
    return number.isdecimal() and any(
        base == f"{meta.name(template)}-{meta.name(stateful_set)}" for template in templates
    )


def claims(stateful_set: k8s.StatefulSet, number: int) -> list[k8s.PersistentVolumeClaim]:
    """Return the PersistentVolumeClaims of one ordinal, which outlive its pod."""
    labels = get_in(spec(stateful_set), "selector", "matchLabels") or {}
    found: list[k8s.PersistentVolumeClaim] = []
    for template in spec(stateful_set).get("volumeClaimTemplates") or []:
        claim = objects.copy(template)
        claim.pop("status", None)
        metadata = claim["metadata"]
        metadata.pop("creationTimestamp", None)
        metadata["name"] = claim_name(template, stateful_set, number)
        metadata["namespace"] = meta.namespace(stateful_set)
        metadata["labels"] = {**(metadata.get("labels") or {}), **labels}
        found.append({"apiVersion": "v1", "kind": "PersistentVolumeClaim", **claim})
    return found


def new_pod(stateful_set: k8s.StatefulSet, template: k8s.PodTemplateSpec, revision_name: str, number: int) -> k8s.Pod:
    name = f"{meta.name(stateful_set)}-{number}"
    reference = meta.controller_reference(stateful_set, "apps/v1", "StatefulSet")
    pod = objects.copy(pods.from_template(template, reference, f"{meta.name(stateful_set)}-"))
    pod["metadata"]["name"] = name
    pod["metadata"]["namespace"] = meta.namespace(stateful_set)
    pod["metadata"].setdefault("labels", {})[revisions.HASH_LABEL] = revision_name
    pod["spec"]["hostname"] = name
    pod["spec"]["subdomain"] = spec(stateful_set).get("serviceName") or ""
    return with_identity(stateful_set, pod)


def _claim_names(stateful_set: k8s.StatefulSet, pod: k8s.Pod) -> dict[str, str]:
    """Map the name of each volume that comes from a template to the name of its claim."""
    templates = spec(stateful_set).get("volumeClaimTemplates") or []
    return {meta.name(template): claim_name(template, stateful_set, ordinal(pod)) for template in templates}


def _has_storage(stateful_set: k8s.StatefulSet, pod: k8s.Pod) -> bool:
    mounted = {}
    for volume in spec(pod).get("volumes") or []:
        mounted[volume["name"]] = get_in(volume, "persistentVolumeClaim", "claimName")
    return _claim_names(stateful_set, pod).items() <= mounted.items()


def has_identity(stateful_set: k8s.StatefulSet, pod: k8s.Pod) -> bool:
    """Return whether the pod has its name label and the claims of its ordinal. An adopted pod may lack them."""
    return meta.labels(pod).get(POD_NAME) == meta.name(pod) and _has_storage(stateful_set, pod)


def with_identity(stateful_set: k8s.StatefulSet, pod: k8s.Pod) -> k8s.Pod:
    found: k8s.Pod = objects.copy(pod)
    found["metadata"]["labels"] = {**meta.labels(pod), POD_NAME: meta.name(pod), POD_INDEX: str(ordinal(pod))}
    if not _has_storage(stateful_set, pod):
        names = _claim_names(stateful_set, pod)
        claimed: list[k8s.Volume] = [
            {"name": volume, "persistentVolumeClaim": {"claimName": claim}} for volume, claim in names.items()
        ]
        others = [volume for volume in spec(found).get("volumes") or [] if volume["name"] not in names]
        found["spec"]["volumes"] = [*claimed, *others]
    return found


def revision_of(pod: k8s.Pod) -> str:
    return meta.labels(pod).get(revisions.HASH_LABEL, "")


def is_healthy(pod: k8s.Pod) -> bool:
    """Return whether the pod is running and ready, and is not being deleted."""
    return pods.phase(pod) == "Running" and pods.is_ready(pod) and not meta.is_being_deleted(pod)
