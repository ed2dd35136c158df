"""Pure: the ports on the host of the Services that have a load balancer, and where their traffic goes."""

import dataclasses
from collections.abc import Iterable, Sequence

from kubette.apimachinery import k8s, meta
from kubette.component_base.node import load_balancer_network
from kubette.machines import spec
from kubette.machines.gateway import host_bindings
from kubette.machines.gateway.host_bindings import Binding, Destination, PodPort
from kubette.machines.gateway.service_balancers import plan
from kubette.stdx import go_addresses
from kubette.stdx.ip_family import IPV4

_SERVICE_NAME = "kubernetes.io/service-name"
_SOURCE_RANGES = "service.beta.kubernetes.io/load-balancer-source-ranges"


def needs_endpoints(service: k8s.Service) -> bool:
    """Return whether traffic cannot simply go to a node port on any node."""
    if not plan.wants_load_balancer(service):
        return False
    has_node_ports = all(port.get("nodePort") for port in service["spec"].get("ports") or ())
    return _is_local(service) or not has_node_ports


def wanted(
    cluster: spec.Cluster,
    services: Iterable[k8s.Service],
    slices: Sequence[k8s.EndpointSlice],
    excluded_nodes: frozenset[str] = frozenset(),
) -> dict[Binding, Destination]:
    """Return every port on its Service's own address, and on the listen address for the oldest Service with it."""
    block = load_balancer_network.block_of(cluster.api_port)
    balanced = [service for service in services if plan.address_of(service, block)]
    found: dict[Binding, Destination] = {}
    for service in sorted(balanced, key=_age):
        for port in service["spec"].get("ports") or ():
            protocol = port.get("protocol") or "TCP"
            if protocol not in ("TCP", "UDP"):
                continue
            destination = dataclasses.replace(_destination(service, port, slices), excluded_nodes=excluded_nodes)
            found[Binding(plan.address_of(service), port["port"], protocol)] = destination
            is_inherited = cluster.is_fork and _age(service)[0] <= cluster.forked_at
            shared = dataclasses.replace(destination, purpose=host_bindings.SHARED_PORT, is_inherited=is_inherited)
            found.setdefault(Binding(cluster.listen_address, port["port"], protocol), shared)
    return found


def _age(service: k8s.Service) -> tuple[str, str]:
    return service["metadata"].get("creationTimestamp", ""), meta.key(service)


def _is_local(service: k8s.Service) -> bool:
    return service["spec"].get("externalTrafficPolicy") == "Local"


def _destination(service: k8s.Service, port: k8s.ServicePort, slices: Sequence[k8s.EndpointSlice]) -> Destination:
    destination = Destination(
        host_bindings.LOAD_BALANCER_PORT,
        port.get("nodePort") or 0,
        service=meta.key(service),
        source_ranges=_source_ranges(service),
        family=host_bindings.family_of(service),
    )
    if not destination.port:
        return dataclasses.replace(destination, pods=_pods(service, port, slices))
    if _is_local(service):
        machines = {pod.machine for pod in _pods(service, port, slices)}
        return dataclasses.replace(destination, machines=tuple(sorted(machines)))
    return destination


def _source_ranges(service: k8s.Service) -> tuple[str, ...]:
    texts = service["spec"].get("loadBalancerSourceRanges")
    ranges = []
    for text in texts or meta.annotations(service).get(_SOURCE_RANGES, "").split(","):
        try:
            ranges.append(str(go_addresses.parse_sloppy_cidr(text.strip())[1]))
        except ValueError:
            continue
    return tuple(ranges)


def _pods(service: k8s.Service, port: k8s.ServicePort, slices: Sequence[k8s.EndpointSlice]) -> tuple[PodPort, ...]:
    """Return the ready endpoints of a port. Without any, return those that terminate but still serve."""
    ready = []
    serving = []
    for endpoint_slice in slices:
        number = _target_port(service, port, endpoint_slice)
        if not number:
            continue
        for endpoint in endpoint_slice.get("endpoints") or ():
            conditions = endpoint.get("conditions") or {}
            pod = PodPort(endpoint.get("nodeName") or "", endpoint["addresses"][0], number)
            if conditions.get("ready") is not False:
                ready.append(pod)
            elif conditions.get("serving") and conditions.get("terminating"):
                serving.append(pod)
    return tuple(ready or serving)


def _target_port(service: k8s.Service, port: k8s.ServicePort, endpoint_slice: k8s.EndpointSlice) -> int:
    """Return the slice's number for a port of the Service, or 0 if it has none."""
    owner = f"{meta.namespace(endpoint_slice)}/{meta.labels(endpoint_slice).get(_SERVICE_NAME)}"
    family = host_bindings.family_of(service) or IPV4
    if owner != meta.key(service) or endpoint_slice.get("addressType") != family.name:
        return 0
    for each in endpoint_slice.get("ports") or ():
        if (each.get("name") or "") == (port.get("name") or ""):
            return each.get("port") or 0
    return 0
