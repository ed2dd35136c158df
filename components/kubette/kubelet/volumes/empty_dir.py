"""Pure: how large a memory-backed emptyDir may become (volume/emptydir's calculateEmptyDirMemorySize)."""

from kubette.apimachinery import k8s, quantity
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in


def memory_size(pod: k8s.Pod, source: k8s.EmptyDirVolumeSource, allocatable: int) -> int:
    """Return the smallest of the volume's, the pod's and the node's limits, in bytes."""
    sizes = [allocatable]
    limits = [get_in(c, "resources", "limits", "memory") for c in pod_spec.containers(pod)]
    if limits and all(limits):
        sizes.append(sum(quantity.parse(limit).value for limit in limits))
    if of_pod := get_in(pod["spec"], "resources", "limits", "memory"):
        sizes.append(quantity.parse(of_pod).value)
    if limit := limit_of(source):
        sizes.append(limit)
    return min((size for size in sizes if size > 0), default=0)


def limit_of(source: k8s.EmptyDirVolumeSource) -> int:
    """Return `sizeLimit` in bytes, or 0 if there is no limit."""
    return quantity.parse(source.get("sizeLimit") or "0").value
