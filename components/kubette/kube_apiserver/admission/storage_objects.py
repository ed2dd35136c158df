"""DefaultStorageClass, PersistentVolumeClaimResize and StorageObjectInUseProtection:
claims, volumes and their classes.
"""

from typing import Any

from kubette.apimachinery import quantity
from kubette.kube_apiserver.admission.defaults import newest_default
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, Operation, Plugin, forbidden
from kubette.kube_apiserver.lister import Lister
from kubette.stdx.mappings import get_in

_DEFAULT = "storageclass.kubernetes.io/is-default-class"
_FINALIZERS = {
    ("", "persistentvolumeclaims"): "kubernetes.io/pvc-protection",
    ("", "persistentvolumes"): "kubernetes.io/pv-protection",
    ("storage.k8s.io", "volumeattributesclasses"): "kubernetes.io/vac-protection",
}


def _is_claim(attrs: AdmissionAttributes, operation: Operation) -> bool:
    return attrs.operation is operation and (attrs.group, attrs.resource, attrs.subresource) == (
        "",
        "persistentvolumeclaims",
        "",
    )


class DefaultStorageClass(Plugin):
    """A claim that names no class gets the newest default one."""

    name = "DefaultStorageClass"

    def __init__(self, lister: Lister) -> None:
        self._lister = lister

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return _is_claim(attrs, Operation.create)

    async def admit(self, attrs: AdmissionAttributes) -> None:
        assert attrs.object is not None
        if "storageClassName" in attrs.object["spec"]:
            return
        name = newest_default(await self._lister.list("storage.k8s.io", "storageclasses"), _DEFAULT)
        if name is not None:
            attrs.object["spec"]["storageClassName"] = name


class PersistentVolumeClaimResize(Plugin):
    """A claim grows only where its class says that volumes can."""

    name = "PersistentVolumeClaimResize"

    def __init__(self, lister: Lister) -> None:
        self._lister = lister

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return _is_claim(attrs, Operation.update)

    async def validate(self, attrs: AdmissionAttributes) -> None:
        old = attrs.old_object
        assert attrs.object is not None
        assert old is not None
        if _size(attrs.object) <= _size(old):
            return
        if get_in(old, "status", "phase") != "Bound":
            raise forbidden(attrs, "only bound persistent volume claims can be expanded")
        found = await self._lister.get(
            "storage.k8s.io", "storageclasses", "", attrs.object["spec"].get("storageClassName") or ""
        )
        if not (found or {}).get("allowVolumeExpansion"):
            why = (
                "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc "
                "must support resize"
            )
            raise forbidden(attrs, why)


def _size(claim: dict[str, Any]) -> quantity.Quantity:
    return quantity.parse(get_in(claim["spec"], "resources", "requests", "storage", default=0))


class StorageObjectInUseProtection(Plugin):
    """Claims and volumes carry a finalizer that keeps them while they are used."""

    name = "StorageObjectInUseProtection"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return (
            attrs.operation is Operation.create
            and (attrs.group, attrs.resource) in _FINALIZERS
            and not attrs.subresource
        )

    async def admit(self, attrs: AdmissionAttributes) -> None:
        assert attrs.object is not None
        wanted = _FINALIZERS[attrs.group, attrs.resource]
        finalizers = attrs.object["metadata"].get("finalizers") or []
        if wanted not in finalizers:
            attrs.object["metadata"]["finalizers"] = [*finalizers, wanted]
