"""Keeps the ResourceSlices of hollow nodes as their pools declare them, as a DRA driver would."""

from collections.abc import Sequence

from kubette.api import hollow_nodes
from kubette.apimachinery import k8s, meta, status
from kubette.apimachinery.objects import Object
from kubette.client import resources
from kubette.client.controller import Controller
from kubette.client.informer import Informer
from kubette.client.rest import Client
from kubette.kubelet.hollow.nodes import RETRIES
from kubette.kubelet.sources import static_pods


class Slices:
    def __init__(self, client: Client, nodes: Informer[k8s.Node], plan: hollow_nodes.Plan) -> None:
        self._client = client
        self._nodes = nodes
        self._groups = {node.name: node.devices for node in plan.nodes}
        self.informer = Informer(client, resources.RESOURCESLICES, label_selector=hollow_nodes.LABEL)
        self.informer.store.add_index("node", lambda one: [one["spec"].get("nodeName", "")])
        self.controller = Controller("resource slices", self._reconcile, [nodes, self.informer], 16, RETRIES)
        nodes.on_change(self.controller.enqueue)
        self.informer.on_change(lambda changed: self.controller.enqueue_key(changed["spec"].get("nodeName", "")))

    async def _reconcile(self, name: str) -> None:
        node = self._nodes.get(name)
        if node is None:
            return
        wanted = {meta.name(one): one for one in slices_of(node, self._groups.get(name, ()))}
        for present in self.informer.store.by_index("node", name):
            if present["spec"] == wanted.get(meta.name(present), {}).get("spec"):
                del wanted[meta.name(present)]
            else:
                await self._client.delete(resources.RESOURCESLICES, "", meta.name(present))
        for body in wanted.values():
            try:
                await self._client.create(resources.RESOURCESLICES, "", body)
            except status.ApiError as error:
                if not status.is_already_exists(error):
                    raise


def slices_of(node: k8s.Node, groups: Sequence[Object]) -> list[k8s.ResourceSlice]:
    """Pure: one slice for each group of devices. The groups of one driver make a pool."""
    name = meta.name(node)

    slices: list[k8s.ResourceSlice] = []
    for group in groups:
        count = sum(other["driver"] == group["driver"] for other in groups)
        metadata: k8s.ObjectMeta = {
            "name": f"{name}-{group['name']}",
            "labels": {hollow_nodes.LABEL: "true"},
            "ownerReferences": [static_pods.owned_by(node)],
        }
        spec: k8s.ResourceSliceSpec = {
            "driver": group["driver"],
            "nodeName": name,
            "pool": {"name": name, "generation": 1, "resourceSliceCount": count},
            "devices": [_device(group, number) for number in range(group["count"])],
        }
        slices.append({"metadata": metadata, "spec": spec})
    return slices


def _device(group: Object, number: int) -> k8s.Device:
    attributes = {"index": {"int": number}, **group.get("attributes", {})}
    device: k8s.Device = {"name": f"{group['name']}-{number}", "attributes": attributes}
    if capacity := group.get("capacity"):
        device["capacity"] = {name: {"value": amount} for name, amount in capacity.items()}
    return device
