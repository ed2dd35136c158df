"""Stands in for the attachers of a copy's CSI drivers, and reports which volumes each node has mounted.

The controller manager decides what to attach. It detaches a volume only after the node has stopped reporting it, so a
lost node keeps its volumes as it would in the original.
"""

from kubette.api import caveats, csi, volumes
from kubette.apimachinery import k8s, meta
from kubette.client import resources
from kubette.client.controller import Controller
from kubette.client.events import CaveatRecorder
from kubette.client.informer import InformerFactory
from kubette.client.rest import Client
from kubette.kubelet.hollow.adopted.nodes import Nodes
from kubette.kubelet.hollow.nodes import RETRIES
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in


class Attachments:
    def __init__(self, client: Client, informers: InformerFactory, nodes: Nodes, recorder: CaveatRecorder) -> None:
        self._client = client
        self._nodes = nodes
        self._caveats = recorder
        self._pods = informers.informer(resources.PODS)
        self._claims = informers.informer(resources.PERSISTENTVOLUMECLAIMS)
        self._volumes = informers.informer(resources.PERSISTENTVOLUMES, indexers={"unique name": _unique_names})
        self._drivers = informers.informer(resources.CSIDRIVERS)
        self._attachments = informers.informer(resources.VOLUMEATTACHMENTS)
        self.caches = (self._claims, self._volumes, self._drivers)
        attacher = Controller("attacher", self._answer, [self._attachments], 16, RETRIES)
        self._mounts = Controller("mounts", self._report, [self._pods, nodes.informer, *self.caches], 16, RETRIES)
        self.controllers = (attacher, self._mounts)
        self._attachments.on_change(attacher.enqueue)
        self._pods.on_change(self._pod_changed)
        nodes.on_resume(self._mounts.enqueue_key)

    def are_attached(self, pod: k8s.Pod, node: k8s.Node) -> bool:
        attached = {one["name"] for one in get_in(node, "status", "volumesAttached") or ()}
        return self._attachable(pod) <= attached

    def _pod_changed(self, pod: k8s.Pod) -> None:
        if volumes.claims_of(pod) and pod["spec"].get("nodeName"):
            self._mounts.enqueue_key(pod["spec"]["nodeName"])

    def _attachable(self, pod: k8s.Pod) -> set[str]:
        """Return the unique names of the pod's volumes that must be attached."""
        names = set()
        for claim_name in volumes.claims_of(pod):
            claim = self._claims.get(f"{meta.namespace(pod)}/{claim_name}")
            volume = self._volumes.get(get_in(claim, "spec", "volumeName", default=""))
            source = get_in(volume, "spec", "csi")
            if source and csi.requires_attachment(self._drivers.get(source["driver"])):
                names.add(csi.unique_name(source["driver"], source["volumeHandle"]))
        return names

    async def _report(self, name: str) -> None:
        node = self._nodes.informer.get(name)
        if node is None or not self._nodes.working(name):
            return
        reported = set(get_in(node, "status", "volumesInUse") or ())
        # Nothing can be said of a volume that the copy lacks.
        in_use = {one for one in reported if not self._volumes.store.by_index("unique name", one)}
        for pod in self._pods.store.by_index("node", name):
            if not pod_spec.is_finished(pod["status"]):
                in_use |= self._attachable(pod)
        if in_use != reported:
            # The version makes this fail and run again if the cache has not seen our last report.
            metadata = {"resourceVersion": meta.resource_version(node)}
            patch = {"metadata": metadata, "status": {"volumesInUse": sorted(in_use) or None}}
            await self._client.patch(resources.NODES, "", name, patch, subresource="status")

    async def _answer(self, name: str) -> None:
        attachment = self._attachments.get(name)
        if attachment is None:
            return
        status = attachment.get("status") or {}
        if meta.is_being_deleted(attachment):
            if meta.finalizers(attachment) and not status.get("detachError"):
                await self._client.patch(resources.VOLUMEATTACHMENTS, "", name, {"metadata": {"finalizers": None}})
        elif not status.get("attached") and not status.get("attachError"):
            patch = {"status": {"attached": True}}
            await self._client.patch(resources.VOLUMEATTACHMENTS, "", name, patch, subresource="status")
            driver = attachment["spec"]["attacher"]
            self._caveats.caveat(
                {"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "name": driver, "uid": driver},
                caveats.Reason.VOLUME_GUESSED,
                "Its volumes are attached and detached at once and without fail, because the driver does not run here.",
            )


def _unique_names(volume: k8s.PersistentVolume) -> list[str]:
    source = volume["spec"].get("csi")
    return [csi.unique_name(source["driver"], source["volumeHandle"])] if source else []
