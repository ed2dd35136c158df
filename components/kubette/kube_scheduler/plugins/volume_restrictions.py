"""Pure: VolumeRestrictions: a claim that is `ReadWriteOncePod` is for one pod of the whole cluster (upstream:
plugins/volumerestrictions).

The plugin's checks of cloud disks that only one node may attach are left out, because no machine can attach one.
"""

from kubette.api import volumes
from kubette.apimachinery import k8s, meta
from kubette.kube_scheduler.framework import SKIP, Plugin, Rejection, Skip, Snapshot, unschedulable
from kubette.kube_scheduler.node_info import NodeInfo

IN_USE = (
    "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod"
)


class VolumeRestrictions(Plugin):
    def pre_filter(self, pod: k8s.Pod, snapshot: Snapshot) -> bool | Skip:
        """Return whether a claim of the pod is taken. That is no rejection yet, since preemption may free it."""
        namespace = meta.namespace(pod)
        alone = set()
        for name in volumes.claims_of(pod):
            claim = snapshot.storage.claims.get(f"{namespace}/{name}")
            if claim is not None and "ReadWriteOncePod" in (claim["spec"].get("accessModes") or ()):
                alone.add(name)
        if not alone:
            return SKIP
        others = (one for node in snapshot.nodes for one in node.pods.values() if meta.namespace(one) == namespace)
        return any(not alone.isdisjoint(volumes.claims_of(one)) for one in others)

    def filter(self, state: bool, pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        return unschedulable(IN_USE) if state else None
