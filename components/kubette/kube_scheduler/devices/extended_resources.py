"""Pure: the claim that the scheduler makes for a pod whose extended resources are served by device classes."""

from collections.abc import Mapping
from dataclasses import dataclass

from kubette.api import device_claims
from kubette.apimachinery import k8s, meta, quantity
from kubette.stdx.mappings import get_in

ANNOTATION = device_claims.EXTENDED_RESOURCE_CLAIM


@dataclass(frozen=True, slots=True)
class Plan:
    """A planned claim, still without a name. `mappings` say which container gets the devices of which request."""

    claim: k8s.ResourceClaim
    mappings: list[k8s.ContainerExtendedResourceRequest]


@dataclass(frozen=True, slots=True)
class _Need:
    """Describes one container's need for one resource. `request` is the name that its own request would have."""

    position: int
    container: str
    request: str
    count: int
    is_lasting: bool


def is_generated(claim: k8s.ResourceClaim) -> bool:
    return device_claims.is_for_extended_resources(claim)


def plan(pod: k8s.Pod, class_names: Mapping[str, str]) -> Plan:
    """Plan the claim for a pod's extended resources. `class_names` has the device class of each resource to claim."""
    requests: list[k8s.DeviceRequest] = []
    mappings: list[k8s.ContainerExtendedResourceRequest] = []
    for resource in sorted(class_names):
        counts, uses = _share(_needs(pod, resource))
        for name, count in counts.items():
            exactly: k8s.ExactDeviceRequest = {
                "deviceClassName": class_names[resource],
                "allocationMode": "ExactCount",
                "count": count,
            }
            requests.append({"name": name, "exactly": exactly})
        for container, names in uses.items():
            mappings += [{"containerName": container, "resourceName": resource, "requestName": one} for one in names]
    metadata: k8s.ObjectMeta = {
        "namespace": meta.namespace(pod),
        "generateName": f"{meta.name(pod)}-extended-resources-",
        "ownerReferences": [
            {"apiVersion": "v1", "kind": "Pod", "name": meta.name(pod), "uid": meta.uid(pod), "controller": True}
        ],
        "annotations": {ANNOTATION: "true"},
    }
    requests.sort(key=lambda request: request["name"])
    return Plan({"metadata": metadata, "spec": {"devices": {"requests": requests}}}, mappings)


def _needs(pod: k8s.Pod, resource: str) -> list[_Need]:
    initial = pod["spec"].get("initContainers") or []
    needs = []
    for position, container in enumerate([*initial, *pod["spec"]["containers"]]):
        asked = get_in(container, "resources", "requests") or {}
        if count := quantity.parse(asked.get(resource, "0")).value:
            request = f"container-{position}-request-{sorted(asked).index(resource)}"
            is_lasting = position >= len(initial) or container.get("restartPolicy") == "Always"
            needs.append(_Need(position, container["name"], request, count, is_lasting))
    return needs


def _share(needs: list[_Need]) -> tuple[dict[str, int], dict[str, list[str]]]:
    """Return the size of each request, and the requests of each container.

    An init container borrows the devices of the containers that start after it. All init containers that need more
    than that share one further request.
    """
    lasting = [need for need in needs if need.is_lasting]
    counts = {need.request: need.count for need in lasting}
    uses = {need.container: [need.request] for need in lasting}
    lacking: dict[_Need, int] = {}
    for need in needs:
        if need.is_lasting:
            continue
        missing = need.count
        borrowed = uses[need.container] = []
        for later in lasting:
            if later.position > need.position and missing > 0:
                borrowed.append(later.request)
                missing -= later.count
        if missing > 0:
            lacking[need] = missing
    if lacking:
        largest = max(lacking, key=lacking.__getitem__)
        counts[largest.request] = lacking[largest]
        for need in lacking:
            uses[need.container].append(largest.request)
    return counts, uses
