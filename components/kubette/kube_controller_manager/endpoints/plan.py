"""Pure: the subsets of one service's Endpoints."""

import math
from collections.abc import Sequence
from typing import Literal

from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager import objects, pods, service_pods
from kubette.kube_controller_manager.endpoint_slices import ports_key
from kubette.kube_controller_manager.objects import spec

_PortKey = tuple[str, int, str, str]  # name, number, protocol, appProtocol

_GROUPS: tuple[Literal["addresses", "notReadyAddresses"], ...] = ("addresses", "notReadyAddresses")
CAPACITY_MAX = 1000  # addresses in one Endpoints object, upstream's limit
OVER_CAPACITY = "endpoints.kubernetes.io/over-capacity"
MANAGED_BY = "endpoints.kubernetes.io/managed-by"
# This marks an Endpoints object that is a leader election lock, as was usual before Leases.
LEADER = "control-plane.alpha.kubernetes.io/leader"


def subsets(service: k8s.Service, members: Sequence[k8s.Pod]) -> list[k8s.EndpointSubset]:
    """Return one subset for each group of ports that the same pods serve (upstream's RepackSubsets)."""
    addresses = {}
    for pod in members:
        if (address := _address(service, pod)) is not None:
            addresses[meta.uid(pod)] = address
    reachable = [pod for pod in members if meta.uid(pod) in addresses]
    if not spec(service).get("ports"):
        return [_subset(service, reachable, addresses)] if reachable else []
    pods_by_port: dict[_PortKey, list[k8s.Pod]] = {}
    for pod in reachable:
        for port in service_pods.ports(service, pod):
            key = (port["name"], port["port"], port["protocol"], port.get("appProtocol", ""))
            pods_by_port.setdefault(key, []).append(pod)
    ports_by_pods: dict[frozenset[str], list[_PortKey]] = {}
    for key in sorted(pods_by_port):
        ports_by_pods.setdefault(frozenset(map(meta.uid, pods_by_port[key])), []).append(key)
    return [
        _subset(service, pods_by_port[keys[0]], addresses) | {"ports": _ports(keys)} for keys in ports_by_pods.values()
    ]


def _address(service: k8s.Service, pod: k8s.Pod) -> k8s.EndpointAddress | None:
    """Return the pod's endpoint address, or None if it has no IP of the Service's first family."""
    families = spec(service).get("ipFamilies") or ["IPv4"]
    ips = service_pods.ips_of_family(pod, families[0])
    if not ips:
        return None
    address: k8s.EndpointAddress = {"ip": ips[0], "targetRef": service_pods.target_reference(pod)}
    if spec(pod).get("nodeName"):
        address["nodeName"] = spec(pod)["nodeName"]
    if hostname := service_pods.hostname(service, pod):
        address["hostname"] = hostname
    return address


def _subset(
    service: k8s.Service, members: Sequence[k8s.Pod], addresses: dict[str, k8s.EndpointAddress]
) -> k8s.EndpointSubset:
    subset: k8s.EndpointSubset = {}
    for pod in sorted(members, key=lambda pod: (addresses[meta.uid(pod)]["ip"], meta.uid(pod))):
        is_ready = spec(service).get("publishNotReadyAddresses") or pods.is_ready(pod)
        group = subset.setdefault("addresses", []) if is_ready else subset.setdefault("notReadyAddresses", [])
        group.append(addresses[meta.uid(pod)])
    return subset


def _ports(keys: Sequence[_PortKey]) -> list[k8s.EndpointPort]:
    ports = []
    for name, number, protocol, app_protocol in keys:
        port: k8s.EndpointPort = {"port": number, "protocol": protocol}
        if name:
            port = {"name": name, **port}
        if app_protocol:
            port["appProtocol"] = app_protocol
        ports.append(port)
    return ports


def truncate(found: list[k8s.EndpointSubset]) -> bool:
    """Truncate the subsets to the limit, preferring ready addresses. Return whether any address was dropped."""
    total = sum(len(subset.get(field) or ()) for subset in found for field in _GROUPS)
    if total <= CAPACITY_MAX:
        return False
    room = CAPACITY_MAX
    for field in _GROUPS:
        wanted = sum(len(subset.get(field) or ()) for subset in found)
        share = min(1.0, room / wanted) if wanted else 0.0
        for subset in found:
            # Every subset loses the same proportion.
            addresses = subset.get(field) or []
            kept = addresses[: min(room, math.ceil(len(addresses) * share))]
            room -= len(kept)
            if kept:
                subset[field] = kept
            else:
                subset.pop(field, None)
    return True


def plan_endpoints(
    service: k8s.Service, members: Sequence[k8s.Pod], existing: k8s.Endpoints | None, managed_label: bool
) -> k8s.Endpoints | None:
    """Return the Endpoints object to write, or None when the existing one is right."""
    found = subsets(service, members)
    over = truncate(found)
    labels = {k: v for k, v in meta.labels(service).items() if k != service_pods.HEADLESS}
    if service_pods.is_headless(service):
        labels[service_pods.HEADLESS] = ""
    if managed_label:
        labels[MANAGED_BY] = "endpoint-controller"
    old = existing or {}
    annotations = objects.without(meta.annotations(old), OVER_CAPACITY, service_pods.TRIGGER_TIME)
    if over:
        annotations[OVER_CAPACITY] = "truncated"
    unchanged = (
        existing is not None
        and _comparable(old.get("subsets") or []) == _comparable(found)
        and meta.labels(old) == labels
    )
    if unchanged and (meta.annotations(old).get(OVER_CAPACITY) == "truncated") == over:
        return None
    moment = service_pods.trigger_time(service, members)
    if moment:
        annotations[service_pods.TRIGGER_TIME] = moment
    metadata: k8s.ObjectMeta = {
        **(old.get("metadata") or {"name": meta.name(service), "namespace": meta.namespace(service)}),
        "labels": labels,
        "annotations": annotations,
    }
    return {"apiVersion": "v1", "kind": "Endpoints", "metadata": metadata, "subsets": found}


def _comparable(found: list[k8s.EndpointSubset]) -> list[dict[str, object]]:
    """Normalize subsets for a comparison. Older controllers wrote a meaningless resourceVersion into each target."""
    result = []
    for subset in found:
        copy: dict[str, object] = {"ports": ports_key(subset.get("ports"))}
        for field in _GROUPS:
            copy[field] = [_without_target_version(address) for address in subset.get(field) or ()]
        result.append(copy)
    return result


def _without_target_version(address: k8s.EndpointAddress) -> k8s.EndpointAddress:
    target = (address.get("targetRef") or {}).copy()
    target.pop("resourceVersion", None)
    return {**address, "targetRef": target}
