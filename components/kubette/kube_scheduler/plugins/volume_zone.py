"""Pure: VolumeZone: a volume that is labelled with zones or regions is reached from those alone."""

from kubette.api import volumes
from kubette.apimachinery import k8s, meta
from kubette.kube_scheduler.framework import SKIP, Plugin, Rejection, Skip, Snapshot, unresolvable
from kubette.kube_scheduler.node_info import NodeInfo

# Maps each label to its current equivalent.
_LABELS = {
    f"{prefix}.kubernetes.io/{kind}": f"topology.kubernetes.io/{kind}"
    for prefix in ("topology", "failure-domain.beta")
    for kind in ("zone", "region")
}


class VolumeZone(Plugin):
    def pre_filter(self, pod: k8s.Pod, snapshot: Snapshot) -> list[tuple[str, list[str]]] | Skip:
        claims = (snapshot.storage.claims.get(f"{meta.namespace(pod)}/{name}") for name in volumes.claims_of(pod))
        bound = (snapshot.storage.volumes.get(claim["spec"].get("volumeName", ""), {}) for claim in claims if claim)
        return [
            (key, value.split("__")) for volume in bound for key, value in meta.labels(volume).items() if key in _LABELS
        ] or SKIP

    def filter(self, state: list[tuple[str, list[str]]], pod: k8s.Pod, node: NodeInfo) -> Rejection | None:
        if _LABELS.keys().isdisjoint(node.labels) or all(
            node.labels.get(key, node.labels.get(_LABELS[key])) in places for key, places in state
        ):
            return None
        return unresolvable("node(s) had no available volume zone")
