"""The plugins DefaultStorageClass, PersistentVolumeClaimResize and StorageObjectInUseProtection admit claims, volumes
and their classes.
"""

from kubette.api import volumes
from kubette.apimachinery import k8s, meta, quantity
from kubette.kube_apiserver.admission.interfaces import AdmissionAttributes, ListerPlugin, Operation, Plugin, forbidden
from kubette.stdx.mappings import get_in

_CLASS_ANNOTATION = "volume.beta.kubernetes.io/storage-class"
_FINALIZERS = {
    ("", "persistentvolumeclaims"): "kubernetes.io/pvc-protection",
    ("", "persistentvolumes"): "kubernetes.io/pv-protection",
    ("storage.k8s.io", "volumeattributesclasses"): "kubernetes.io/vac-protection",
}


class DefaultStorageClass(ListerPlugin):
    """A claim that names no class gets the newest default one."""

    name = "DefaultStorageClass"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.creates("", "persistentvolumeclaims")

    async def admit(self, attrs: AdmissionAttributes[k8s.PersistentVolumeClaim]) -> None:
        assert attrs.object is not None
        if "storageClassName" in attrs.object["spec"] or _CLASS_ANNOTATION in meta.annotations(attrs.object):
            return
        if name := volumes.default_class(await self._lister.list("storage.k8s.io", "storageclasses")):
            attrs.object["spec"]["storageClassName"] = name


class PersistentVolumeClaimResize(ListerPlugin):
    """A claim grows only where its class says that volumes can."""

    name = "PersistentVolumeClaimResize"

    def handles(self, attrs: AdmissionAttributes) -> bool:
        return attrs.writes("", "persistentvolumeclaims") and attrs.operation is Operation.update

    async def validate(self, attrs: AdmissionAttributes[k8s.PersistentVolumeClaim]) -> None:
        old = attrs.old_object
        assert attrs.object is not None
        assert old is not None
        if _size(attrs.object) <= _size(old):
            return
        if get_in(old, "status", "phase") != "Bound":
            raise forbidden(attrs, "Only bound persistent volume claims can be expanded")
        found: k8s.StorageClass | None = await self._lister.get(
            "storage.k8s.io", "storageclasses", "", volumes.class_of(old)
        )
        if volumes.class_of(attrs.object) != volumes.class_of(old) or not (found or {}).get("allowVolumeExpansion"):
            why = (
                "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc "
                "must support resize"
            )
            raise forbidden(attrs, why)


def _size(claim: k8s.PersistentVolumeClaim) -> quantity.Quantity:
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

    async def admit(self, attrs: AdmissionAttributes[k8s.KubeObject]) -> None:
        assert attrs.object is not None
        wanted = _FINALIZERS[attrs.group, attrs.resource]
        finalizers = attrs.object["metadata"].get("finalizers") or []
        if wanted not in finalizers:
            attrs.object["metadata"]["finalizers"] = [*finalizers, wanted]
