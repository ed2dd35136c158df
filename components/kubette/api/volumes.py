"""Pure: how the binder and the scheduler match claims and volumes (upstream: component-helpers/storage/volume)."""

from collections.abc import Callable, Iterable, Mapping

from kubette.apimachinery import k8s, meta, quantity, selectors
from kubette.stdx.mappings import get_in

BIND_COMPLETED = "pv.kubernetes.io/bind-completed"
BOUND_BY_CONTROLLER = "pv.kubernetes.io/bound-by-controller"
LOCAL_PATH_PROVISIONER = "rancher.io/local-path"
PROVISIONED_BY = "pv.kubernetes.io/provisioned-by"
SELECTED_NODE = "volume.kubernetes.io/selected-node"
STORAGE_PROVISIONERS = ("volume.beta.kubernetes.io/storage-provisioner", "volume.kubernetes.io/storage-provisioner")
NO_PROVISIONER = "kubernetes.io/no-provisioner"
DEFAULT_CLASS = "storageclass.kubernetes.io/is-default-class"
_DEFAULT_CLASS_BEFORE_1_6 = "storageclass.beta.kubernetes.io/is-default-class"
_CLASS_BEFORE_1_6 = "volume.beta.kubernetes.io/storage-class"


def class_of(obj: k8s.PersistentVolume | k8s.PersistentVolumeClaim) -> str:
    """Return the storage class of a claim or a volume, or an empty string if it has none."""
    return meta.annotations(obj).get(_CLASS_BEFORE_1_6) or get_in(obj, "spec", "storageClassName") or ""


def default_class(classes: Iterable[k8s.StorageClass]) -> str:
    """Return the name of the newest default class, or an empty string. Names break a tie."""
    marked = [
        one
        for one in classes
        if "true" in (meta.annotations(one).get(DEFAULT_CLASS), meta.annotations(one).get(_DEFAULT_CLASS_BEFORE_1_6))
    ]
    marked.sort(key=meta.name)
    return meta.name(max(marked, key=meta.creation_timestamp)) if marked else ""


def waits_for_consumer(storage_class: k8s.StorageClass | None) -> bool:
    return storage_class is not None and storage_class.get("volumeBindingMode") == "WaitForFirstConsumer"


def is_for(volume: k8s.PersistentVolume, claim: k8s.PersistentVolumeClaim) -> bool:
    """Return whether the binder or the volume's author has reserved it for this claim."""
    reference = volume["spec"].get("claimRef")
    if not reference or (reference.get("namespace"), reference.get("name")) != (
        meta.namespace(claim),
        meta.name(claim),
    ):
        return False
    return reference.get("uid") in (None, "", meta.uid(claim))


def shortcoming(volume: k8s.PersistentVolume, claim: k8s.PersistentVolumeClaim) -> str:
    """Return why the volume does not satisfy the claim, or an empty string if it does."""
    if meta.is_being_deleted(volume):
        return f'the volume is marked for deletion "{meta.name(volume)}"'
    if requested(claim) > _storage(volume["spec"].get("capacity")):
        return "requested PV is too small"
    if class_of(volume) != class_of(claim):
        return "storageClassName does not match"
    if _attributes_class(volume) != _attributes_class(claim):
        return "volumeAttributesClassName does not match"
    if not has_mode_of(volume, claim):
        return "incompatible volumeMode"
    if not has_access_modes_of(volume, claim):
        return "incompatible accessMode"
    return ""


def has_mode_of(volume: k8s.PersistentVolume, claim: k8s.PersistentVolumeClaim) -> bool:
    return _mode(volume) == _mode(claim)


def has_access_modes_of(volume: k8s.PersistentVolume, claim: k8s.PersistentVolumeClaim) -> bool:
    return set(claim["spec"].get("accessModes") or ()) <= set(volume["spec"].get("accessModes") or ())


def best_match(
    claim: k8s.PersistentVolumeClaim,
    volumes: Iterable[k8s.PersistentVolume],
    on_node: Callable[[k8s.PersistentVolume], bool] | None = None,
    waits: bool = False,
    taken: Iterable[str] = (),
) -> k8s.PersistentVolume | None:
    """Return the volume made for this claim, or else the smallest free one that will do.

    With `waits` only the former counts until a node is chosen.
    """
    wanted = claim["spec"].get("selector")
    selector = selectors.from_label_selector(wanted) if wanted else None
    best: k8s.PersistentVolume | None = None
    for volume in volumes:
        if meta.name(volume) in taken or meta.is_being_deleted(volume):
            continue
        reserved = is_for(volume, claim)
        if volume["spec"].get("claimRef") and not reserved:
            continue
        if not has_mode_of(volume, claim) or requested(claim) > _storage(volume["spec"].get("capacity")):
            continue
        if _attributes_class(volume) != _attributes_class(claim):
            continue
        if reserved:
            return volume if on_node is None or on_node(volume) else None
        if waits and on_node is None:
            continue
        if get_in(volume, "status", "phase") != "Available" or (selector and not selector.matches(meta.labels(volume))):
            continue
        if shortcoming(volume, claim) or (on_node is not None and not on_node(volume)):
            continue
        if best is None or _storage(volume["spec"]["capacity"]) < _storage(best["spec"]["capacity"]):
            best = volume
    return best


def requested(claim: k8s.PersistentVolumeClaim) -> quantity.Quantity:
    return _storage(get_in(claim["spec"], "resources", "requests"))


def reserved_for(volume: k8s.PersistentVolume, claim: k8s.PersistentVolumeClaim) -> k8s.PersistentVolume:
    """Return a copy that is reserved for the claim. A new reservation is marked, so that the binder may undo it."""
    metadata = volume["metadata"].copy()
    reference = volume["spec"].get("claimRef")
    if not reference:
        metadata["annotations"] = {**(metadata.get("annotations") or {}), BOUND_BY_CONTROLLER: "yes"}
    return {**volume, "metadata": metadata, "spec": {**volume["spec"], "claimRef": claim_ref(claim)}}


def claim_ref(claim: k8s.PersistentVolumeClaim) -> k8s.ObjectReference:
    """Return the `spec.claimRef` that binds a volume to this claim."""
    return {
        "kind": "PersistentVolumeClaim",
        "namespace": meta.namespace(claim),
        "name": meta.name(claim),
        "uid": meta.uid(claim),
        "apiVersion": "v1",
        "resourceVersion": meta.resource_version(claim),
    }


def claims_of(pod: k8s.Pod) -> list[str]:
    """Return the names of the claims that a pod mounts, including those made for its ephemeral volumes."""
    named = [
        str(volume["persistentVolumeClaim"]["claimName"])
        for volume in pod["spec"].get("volumes") or ()
        if volume.get("persistentVolumeClaim")
    ]
    return named + ephemeral_claims(pod)


def ephemeral_claims(pod: k8s.Pod) -> list[str]:
    return [ephemeral_claim(pod, volume) for volume in pod["spec"].get("volumes") or () if volume.get("ephemeral")]


def ephemeral_claim(pod: k8s.Pod, volume: k8s.Volume) -> str:
    return f"{meta.name(pod)}-{volume.get('name', '')}"


def not_made_for(pod: k8s.Pod, claim: k8s.PersistentVolumeClaim) -> str:
    """Return why the pod must not take a claim that has the name of its ephemeral volume, or an empty string."""
    return (
        ""
        if meta.is_controlled_by(claim, pod)
        else f"PVC {meta.key(claim)} was not created for pod {meta.key(pod)} (pod is not owner)"
    )


def _attributes_class(obj: k8s.PersistentVolume | k8s.PersistentVolumeClaim) -> str:
    return obj["spec"].get("volumeAttributesClassName") or ""


def _mode(obj: k8s.PersistentVolume | k8s.PersistentVolumeClaim) -> str:
    return obj["spec"].get("volumeMode") or "Filesystem"


def _storage(amounts: Mapping[str, str] | None) -> quantity.Quantity:
    return quantity.parse((amounts or {}).get("storage", "0"))
