"""Pure: NodeVolumeLimits: a node takes no more volumes of a CSI driver than its CSINode allows."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

from kubette.api import volumes
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.objects import Object
from kubette.kube_scheduler.framework import SKIP, Plugin, Rejection, Skip, Snapshot, Storage, unschedulable
from kubette.kube_scheduler.node_info import NodeInfo
from kubette.stdx.mappings import get_in

EXCEEDED = "node(s) exceed max volume count"


@dataclass(frozen=True, slots=True)
class _Volume:
    """A volume that is not provisioned yet has no handle, and is known by its claim."""

    driver: str
    handle: str = ""
    claim: str = ""


@dataclass(frozen=True, slots=True)
class _State:
    storage: Storage
    wanted: frozenset[_Volume]
    attached: dict[str, set[_Volume]]  # By node. A volume counts until it is detached, even without a pod.


class NodeVolumeLimits(Plugin):
    """Rejects the nodes that have no room for a pod's CSI volumes.

    `requires_drivers` is the feature gate VolumeLimitScaling.
    """

    def __init__(self, args: Object | None = None, *, requires_drivers: bool) -> None:
        super().__init__(args)
        self._requires_drivers = requires_drivers

    def pre_filter(self, pod: k8s.Pod, snapshot: Snapshot) -> _State | Skip:
        storage = snapshot.storage
        wanted = frozenset(_volumes_of(pod, storage))
        if not wanted:
            return SKIP
        attached = defaultdict(set)
        for attachment in storage.attachments.values():
            spec = attachment["spec"]
            volume = storage.volumes.get(spec["source"].get("persistentVolumeName") or "")
            if handle := get_in(volume, "spec", "csi", "volumeHandle"):
                attached[spec["nodeName"]].add(_Volume(spec["attacher"], handle))
        return _State(storage, wanted, attached)

    def filter(self, state: _State, pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        entries = get_in(state.storage.csi_nodes, node.name, "spec", "drivers") or ()
        limits = {entry["name"]: get_in(entry, "allocatable", "count") for entry in entries}
        drivers = sorted({volume.driver for volume in state.wanted})
        for driver in drivers if self._requires_drivers else ():
            if driver not in limits and get_in(state.storage.drivers, driver, "spec", "preventPodSchedulingIfMissing"):
                return unschedulable(f"{driver} CSI driver is not installed on the node")
        if all(limits.get(driver) is None for driver in drivers):
            return None
        used: set[_Volume] = set()
        for other in node.pods.values():
            used.update(_volumes_of(other, state.storage))
        new = state.wanted - used
        present = used | state.attached.get(node.name, set())
        for driver in {volume.driver for volume in new}:
            count = sum(volume.driver == driver for volume in (*present, *new))
            if (limit := limits.get(driver)) is not None and count > limit:
                return unschedulable(EXCEEDED)
        return None


def _volumes_of(pod: k8s.Pod, storage: Storage) -> Iterator[_Volume]:
    for name in volumes.claims_of(pod):
        key = f"{meta.namespace(pod)}/{name}"
        claim = storage.claims.get(key)
        if claim is None:
            continue
        volume = storage.volumes.get(claim["spec"].get("volumeName") or "")
        if volume is None:
            if provisioner := get_in(storage.classes, volumes.class_of(claim), "provisioner"):
                yield _Volume(provisioner, claim=key)
        elif source := volume["spec"].get("csi"):
            yield _Volume(source["driver"], source["volumeHandle"])
