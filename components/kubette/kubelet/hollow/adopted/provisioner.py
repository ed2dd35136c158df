"""Stands in for the provisioners of a copy's storage classes. A pod with an ephemeral volume needs one to move."""

from collections.abc import Iterable

from kubette.api import caveats, volumes
from kubette.api.copies.record import Original
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.controller import Controller
from kubette.client.events import CaveatRecorder
from kubette.client.informer import InformerFactory
from kubette.client.rest import Client
from kubette.kubelet.hollow.nodes import RETRIES
from kubette.stdx.mappings import get_in


class Provisioner:
    def __init__(
        self, client: Client, informers: InformerFactory, original: Original, recorder: CaveatRecorder
    ) -> None:
        self._client = client
        self._original = original
        self._caveats = recorder
        self._claims = informers.informer(resources.PERSISTENTVOLUMECLAIMS)
        self._volumes = informers.informer(resources.PERSISTENTVOLUMES)
        self._classes = informers.informer(resources.STORAGECLASSES)
        self._nodes = informers.informer(resources.NODES)
        caches = (self._claims, self._volumes, self._classes, self._nodes)
        self.controller = Controller("provisioner", self._reconcile, caches, 4, RETRIES)
        self._claims.on_change(self.controller.enqueue)

    async def _reconcile(self, key: str) -> None:
        claim = self._claims.get(key)
        if claim is None or not is_waiting(claim) or meta.uid(claim) in self._original["stalledClaims"]:
            return
        storage_class = self._classes.get(volumes.class_of(claim))
        node = self._nodes.get(meta.annotations(claim).get(volumes.SELECTED_NODE, ""))
        if storage_class is None or (node is None and volumes.waits_for_consumer(storage_class)):
            return
        volume = volume_for(claim, storage_class, node, self._volumes.list())
        if self._volumes.get(meta.name(volume)) is not None:
            return
        await self._client.create(resources.PERSISTENTVOLUMES, "", volume)
        self._caveats.caveat(
            {**storage_class, "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass"},
            caveats.Reason.VOLUME_GUESSED,
            "New claims get a volume like the others of this class, although its provisioner does not run here.",
        )


def is_waiting(claim: k8s.PersistentVolumeClaim) -> bool:
    """Pure: return whether the binder has called a provisioner for an unbound claim."""
    is_called = any(key in meta.annotations(claim) for key in volumes.STORAGE_PROVISIONERS)
    return is_called and not claim["spec"].get("volumeName") and not meta.is_being_deleted(claim)


def volume_for(
    claim: k8s.PersistentVolumeClaim,
    storage_class: k8s.StorageClass,
    node: k8s.Node | None,
    others: Iterable[k8s.PersistentVolume],
) -> k8s.PersistentVolume:
    """Pure: return a volume that is tied to its node in the same way as another one of its class."""
    name = f"pvc-{meta.uid(claim)}"
    provisioner = storage_class["provisioner"]
    sibling = next((one for one in others if volumes.class_of(one) == meta.name(storage_class)), None)
    spec: k8s.PersistentVolumeSpec = {
        "capacity": {"storage": str(volumes.requested(claim))},
        "accessModes": claim["spec"].get("accessModes") or [],
        "claimRef": volumes.claim_ref(claim),
        "persistentVolumeReclaimPolicy": storage_class.get("reclaimPolicy") or "Delete",
        "storageClassName": meta.name(storage_class),
        "volumeMode": claim["spec"].get("volumeMode") or "Filesystem",
    }
    is_csi = "csi" in sibling["spec"] if sibling else "/" not in provisioner
    if is_csi:
        spec["csi"] = {"driver": get_in(sibling, "spec", "csi", "driver") or provisioner, "volumeHandle": name}
    else:
        spec["hostPath"] = {"path": f"/{name}"}
    if affinity := get_in(sibling, "spec", "nodeAffinity"):
        spec["nodeAffinity"] = _moved(affinity, node) if node else affinity
    return {"metadata": {"name": name, "annotations": {volumes.PROVISIONED_BY: provisioner}}, "spec": spec}


def _moved(affinity: k8s.VolumeNodeAffinity, node: k8s.Node) -> k8s.VolumeNodeAffinity:
    """Return an affinity with the same keys, and with the values of this node."""
    labels = meta.labels(node)
    wanted: list[k8s.NodeSelectorRequirement] = []
    for term in (get_in(affinity, "required", "nodeSelectorTerms") or ())[:1]:
        keys = [one["key"] for one in term.get("matchExpressions") or () if one["key"] in labels]
        wanted += [{"key": key, "operator": "In", "values": [labels[key]]} for key in keys]
    if wanted:
        return {"required": {"nodeSelectorTerms": [{"matchExpressions": wanted}]}}
    by_name: k8s.NodeSelectorRequirement = {"key": "metadata.name", "operator": "In", "values": [meta.name(node)]}
    return {"required": {"nodeSelectorTerms": [{"matchFields": [by_name]}]}}
