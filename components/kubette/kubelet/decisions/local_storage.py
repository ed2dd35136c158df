"""Pure: decides whether a pod uses too much local storage (the eviction manager's localStorageEviction)."""

from collections.abc import Mapping

from kubette.api import changes, pod_resources
from kubette.apimachinery import k8s, quantity
from kubette.kubelet.pods import pod_spec
from kubette.stdx.mappings import get_in

STORAGE = "ephemeral-storage"


def is_limited(pod: k8s.Pod) -> bool:
    """Return whether the pod has a local storage limit. Most pods have none, and measuring is expensive."""
    return any(_size_limit(v) for v in pod["spec"].get("volumes") or []) or any(
        _limit(c) for c in pod_spec.all_containers(pod)
    )


def exceeded(pod: k8s.Pod, volumes: Mapping[str, int], containers: Mapping[str, int], minor: int) -> tuple[str, str]:
    """Return the eviction signal and the reason why the pod must go. Both are empty if it may stay.

    `volumes` and `containers` are bytes by name; a container's are its writable layer and its log.
    """
    for volume in pod["spec"].get("volumes") or []:
        limit = _size_limit(volume)
        if limit and volumes.get(volume["name"], 0) > quantity.parse(limit).value:
            return "emptydirfs.limit", f'Usage of EmptyDir volume "{volume["name"]}" exceeds the limit "{limit}". '
    total = pod_resources.total(pod["spec"], "limits").get(STORAGE, quantity.zero()).value
    on_disk = sum(volumes.get(v["name"], 0) for v in pod["spec"].get("volumes") or [] if pod_spec.is_on_node_disk(v))
    if total and sum(containers.values()) + on_disk > total:
        return (
            "ephemeralpodfs.limit",
            (
                "Pod ephemeral local storage usage exceeds the total limit of containers "
                f"{quantity.of(total, quantity.BINARY_SI)}. "
            ),
        )
    has_sidecars = changes.ENFORCES_STORAGE_LIMIT_OF_SIDECARS.is_in(minor)
    for container in pod_spec.long_running_containers(pod) if has_sidecars else pod_spec.containers(pod):
        limit = _limit(container)
        if limit and containers.get(container["name"], 0) > quantity.parse(limit).value:
            return (
                "ephemeralcontainerfs.limit",
                f'Container {container["name"]} exceeded its local ephemeral storage limit "{limit}". ',
            )
    return "", ""


def _size_limit(volume: Mapping[str, object]) -> str:
    source = volume.get("emptyDir")
    limit = str(source.get("sizeLimit") or "") if isinstance(source, dict) else ""
    return limit if limit and quantity.parse(limit).value > 0 else ""


def _limit(container: k8s.Container) -> str:
    return str(get_in(container, "resources", "limits", STORAGE) or "")
