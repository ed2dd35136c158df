"""Pure: typed reading of `metadata` on plain dicts: names, keys, labels, owners, finalizers, deletion."""

from collections.abc import Mapping
from typing import Any, cast

from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Object

ORPHAN_DEPENDENTS = "orphan"
DELETE_DEPENDENTS = "foregroundDeletion"


def metadata(obj: Mapping[str, Any]) -> dict[str, Any]:
    """Return the object's metadata, which is added if it is absent. The object is a dict of any kind."""
    found = obj.get("metadata")
    if not isinstance(found, dict):
        found = cast(Object, obj)["metadata"] = {}
    return found


def name(obj: Mapping[str, Any]) -> str:
    return str((obj.get("metadata") or {}).get("name") or "")


def namespace(obj: Mapping[str, Any]) -> str:
    return str((obj.get("metadata") or {}).get("namespace") or "")


def uid(obj: Mapping[str, Any]) -> str:
    return str((obj.get("metadata") or {}).get("uid") or "")


def key(obj: Mapping[str, Any]) -> str:
    """Return `namespace/name`, or `name` for cluster-scoped objects (client-go's MetaNamespaceKeyFunc)."""
    space = namespace(obj)
    return f"{space}/{name(obj)}" if space else name(obj)


def split_key(key: str) -> tuple[str, str]:
    """Split a key into its namespace, which may be empty, and its name."""
    space, slash, rest = key.partition("/")
    return (space, rest) if slash else ("", key)


def labels(obj: Mapping[str, Any]) -> dict[str, str]:
    """Return the object's labels, never None. Do not modify the result; write through `metadata` instead."""
    return (obj.get("metadata") or {}).get("labels") or {}


def annotations(obj: Mapping[str, Any]) -> dict[str, str]:
    return (obj.get("metadata") or {}).get("annotations") or {}


def resource_version(obj: Mapping[str, Any]) -> str:
    return str((obj.get("metadata") or {}).get("resourceVersion") or "")


def generation(obj: Mapping[str, Any]) -> int:
    return int((obj.get("metadata") or {}).get("generation") or 0)


def creation_timestamp(obj: Mapping[str, Any]) -> str:
    return str((obj.get("metadata") or {}).get("creationTimestamp") or "")


def deletion_timestamp(obj: Mapping[str, Any]) -> str:
    return str((obj.get("metadata") or {}).get("deletionTimestamp") or "")


def is_being_deleted(obj: Mapping[str, Any]) -> bool:
    return bool((obj.get("metadata") or {}).get("deletionTimestamp"))


def finalizers(obj: Mapping[str, Any]) -> list[str]:
    return (obj.get("metadata") or {}).get("finalizers") or []


def owner_references(obj: Mapping[str, Any]) -> list[k8s.OwnerReference]:
    return (obj.get("metadata") or {}).get("ownerReferences") or []


def controller_of(obj: Mapping[str, Any]) -> k8s.OwnerReference | None:
    """Return the owner reference whose `controller` is true."""
    return next((ref for ref in owner_references(obj) if ref.get("controller")), None)


def is_controlled_by(obj: Mapping[str, Any], owner: Mapping[str, Any]) -> bool:
    ref = controller_of(obj)
    return ref is not None and ref.get("uid") == uid(owner)


def controller_reference(owner: Mapping[str, Any], api_version: str, kind: str) -> k8s.OwnerReference:
    """Return the owner reference that a controller puts on the objects it creates (metav1.NewControllerRef)."""
    return {
        "apiVersion": api_version,
        "kind": kind,
        "name": name(owner),
        "uid": uid(owner),
        "controller": True,
        "blockOwnerDeletion": True,
    }


def condition(obj: Mapping[str, Any], type: str) -> k8s.AnyCondition | None:
    """Return the entry of `status.conditions` of that type."""
    conditions = (obj.get("status") or {}).get("conditions") or []
    return next((one for one in conditions if one.get("type") == type), None)


def is_condition_true(obj: Mapping[str, Any], type: str) -> bool:
    found = condition(obj, type)
    return found is not None and found.get("status") == "True"
