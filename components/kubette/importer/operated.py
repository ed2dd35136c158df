"""Pure: describes the pods that no controller of the copy would replace, so that the hollow nodes can do it.

Their owner is a custom resource, an object that the input lacks, or a Node whose kubelet mirrors a static pod.
"""

from collections.abc import Container, Sequence
from typing import cast

from kubette.api.copies import as_submitted
from kubette.api.copies.record import Operated
from kubette.apimachinery import k8s, meta
from kubette.importer import conduct

_CONTROLLERS = {
    ("apps/v1", "DaemonSet"),
    ("apps/v1", "ReplicaSet"),
    ("apps/v1", "StatefulSet"),
    ("batch/v1", "Job"),
    ("v1", "ReplicationController"),
}
_GENERATED_PREFIX_MAX = 58
_GENERATED_SUFFIX = 5


def has_controller(owner: k8s.OwnerReference) -> bool:
    """Return whether Kubernetes itself makes the pods of such an owner."""
    return (owner["apiVersion"], owner["kind"]) in _CONTROLLERS


def of_owner(pods: Sequence[k8s.Pod], path: str, pinned: Container[str]) -> Operated | None:
    """Return the record of one owner's pods, or None if none of them would come back. `pinned` has uids."""
    lasting = [pod for pod in pods if not conduct.is_finished(pod) and not _is_leaving(pod)]
    owner = meta.controller_of(pods[0])
    if not lasting or owner is None:
        return None
    reference: k8s.ObjectReference = {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "namespace": meta.namespace(pods[0]),
        "name": owner["name"],
        "uid": owner["uid"],
    }
    created = [_as_created(pod, owner["kind"] == "Node" or meta.uid(pod) in pinned) for pod in lasting]
    return {"owner": reference, "path": path, "pods": created}


def _is_leaving(pod: k8s.Pod) -> bool:
    """Return whether a pod has probably been replaced already. One with a fixed name cannot have been."""
    return meta.is_being_deleted(pod) and _has_generated_name(pod)


def _has_generated_name(pod: k8s.Pod) -> bool:
    prefix = pod["metadata"].get("generateName", "")[:_GENERATED_PREFIX_MAX]
    return bool(prefix) and len(meta.name(pod)) == len(prefix) + _GENERATED_SUFFIX


def _as_created(pod: k8s.Pod, is_pinned: bool) -> k8s.Pod:
    naming = "generateName" if _has_generated_name(pod) else "name"
    kept = (naming, "namespace", "labels", "annotations", "ownerReferences", "finalizers")
    metadata = {field: value for field, value in pod["metadata"].items() if field in kept}
    spec = as_submitted.spec_of(pod)
    if not is_pinned:
        spec.pop("nodeName", None)
    return cast(k8s.Pod, {"metadata": metadata, "spec": spec})
