"""Pure: ImageLocality: nodes that have the pod's images already, weighted by size and spread."""

from collections.abc import Sequence

from kubette.api import changes
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s
from kubette.kube_scheduler.framework import MAX_SCORE, Plugin, Snapshot
from kubette.kube_scheduler.node_info import NodeInfo

BYTES_MIN = 23 * 2**20
BYTES_PER_CONTAINER_MAX = 1000 * 2**20


def _of_containers(pod: k8s.Pod) -> list[str]:
    containers = [*(pod["spec"].get("containers") or ()), *(pod["spec"].get("initContainers") or ())]
    return [one.get("image", "") for one in containers]


def _of_volumes(pod: k8s.Pod) -> list[str]:
    return [one["image"].get("reference", "") for one in pod["spec"].get("volumes") or () if "image" in one]


class ImageLocality(Plugin):
    def __init__(self, minor: int = NEWEST_MINOR) -> None:
        super().__init__()
        self._minor = minor

    def images_of(self, pod: k8s.Pod) -> list[str]:
        """Return the images that count, always with a tag."""
        named = _of_containers(pod)
        if changes.SCORES_IMAGE_VOLUMES.is_in(self._minor):
            named += _of_volumes(pod)
        return [image if ":" in image.rsplit("/", 1)[-1] else f"{image}:latest" for image in named]

    def bytes_max(self, pod: k8s.Pod) -> int:
        """Return the size that gets the highest score."""
        count = len(_of_containers(pod))
        if changes.IMAGE_VOLUMES_RAISE_CEILING.is_in(self._minor):
            count += len(_of_volumes(pod))
        return BYTES_PER_CONTAINER_MAX * max(1, count)

    def pre_score(self, pod: k8s.Pod, snapshot: Snapshot, nodes: Sequence[NodeInfo]) -> list[tuple[str, float]]:
        """Return each image with the share of nodes that have it. A rare image must not draw all pods to one node."""
        spreads = []
        for image in self.images_of(pod):
            holders = sum(image in node.images for node in snapshot.nodes)
            spreads.append((image, holders / len(snapshot.nodes)))
        return spreads

    def score(self, state: list[tuple[str, float]], pod: k8s.Pod, node: NodeInfo) -> int:
        total = sum(int(node.images.get(image, 0) * share) for image, share in state)
        most = self.bytes_max(pod)
        return MAX_SCORE * (min(max(total, BYTES_MIN), most) - BYTES_MIN) // (most - BYTES_MIN)
