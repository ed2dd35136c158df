"""Pure: turns Services and EndpointSlices into the ports to proxy (upstream's change trackers and topology.go)."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from kubette.apimachinery import k8s
from kubette.stdx import go_addresses, ip_family
from kubette.stdx.ip_family import IPV4, Family
from kubette.stdx.mappings import get_in

SERVICE_NAME = "kubernetes.io/service-name"
_PROXY_NAME = "service.kubernetes.io/service-proxy-name"
_SOURCE_RANGES = "service.beta.kubernetes.io/load-balancer-source-ranges"


@dataclass(frozen=True, slots=True, order=True)
class Endpoint:
    """One address behind a port."""

    address: str
    port: int
    ready: bool = True
    serving: bool = True
    terminating: bool = False
    local: bool = False
    hints: tuple[tuple[str, ...], tuple[str, ...]] = ((), ())  # the nodes, and the zones, that should send to it

    def __str__(self) -> str:
        return ip_family.host_port(self.address, self.port)


@dataclass(frozen=True, slots=True)
class ServicePort:
    """One port of one Service, with the endpoints that its traffic may go to."""

    namespace: str
    name: str
    port_name: str
    protocol: str
    cluster_ip: str
    port: int
    node_port: int
    external_ips: tuple[str, ...]
    load_balancer_ips: tuple[str, ...]
    internal_local: bool
    external_local: bool
    affinity_s: int
    cluster_endpoints: tuple[Endpoint, ...]
    local_endpoints: tuple[Endpoint, ...]
    source_ranges: tuple[str, ...] = ()  # who may use the load balancer's addresses; empty is everybody
    health_port: int = 0  # where load balancers ask whether this node has endpoints
    serving_endpoints: frozenset[Endpoint] = frozenset()  # A UDP flow stays with these, whatever the traffic policy.

    @property
    def full_name(self) -> str:
        """Return the name that comments and chain hashes use, such as `default/web:http`."""
        return f"{self.namespace}/{self.name}" + (f":{self.port_name}" if self.port_name else "")

    @property
    def endpoints(self) -> tuple[Endpoint, ...]:
        """Return the endpoints that receive the traffic to the cluster IP."""
        return self.local_endpoints if self.internal_local else self.cluster_endpoints

    @property
    def external_endpoints(self) -> tuple[Endpoint, ...]:
        """Return the endpoints that receive external traffic."""
        return self.local_endpoints if self.external_local else self.cluster_endpoints


def _source_ranges(service: k8s.Service, family: Family) -> tuple[str, ...]:
    """Return the networks that may use a load balancer. The annotation is the older way to list them."""
    if service["spec"].get("type") != "LoadBalancer":
        return ()
    annotation = get_in(service["metadata"], "annotations", _SOURCE_RANGES, default="")
    found = service["spec"].get("loadBalancerSourceRanges") or annotation.split(",")
    return tuple(family.among(map(_network, found)))


def usable(endpoints: Iterable[Endpoint]) -> tuple[Endpoint, ...]:
    """Return the ready endpoints, or else those that are terminating but still serve (KEP-1669)."""
    found = sorted(set(endpoints))
    ready = tuple(e for e in found if e.ready)
    return ready or tuple(e for e in found if e.serving and e.terminating)


def near(endpoints: Sequence[Endpoint], here: tuple[str, str]) -> Sequence[Endpoint]:
    """Prefer the endpoints hinted for this node, then for this zone. Hints count only if every ready one has them."""
    ready = [e for e in endpoints if e.ready]
    for own, hints in zip(here, zip(*(e.hints for e in ready), strict=True), strict=False):
        if all(hints) and any(own in each for each in hints):
            return [e for e, each in zip(ready, hints, strict=True) if own in each]
    return endpoints


def is_proxied(service: k8s.Service) -> bool:
    spec = service["spec"]
    if _PROXY_NAME in (service["metadata"].get("labels") or {}):
        return False
    return spec.get("type") != "ExternalName" and spec.get("clusterIP") not in (None, "", "None")


def service_ports(
    services: Iterable[k8s.Service],
    slices: Sequence[k8s.EndpointSlice],
    node: str,
    here: tuple[str, str] = ("", ""),
    family: Family = IPV4,
) -> list[ServicePort]:
    """Return the ports to proxy, sorted so that the rules are stable. `here` is the node and zone whose hints count."""
    by_service: dict[tuple[str, str], list[k8s.EndpointSlice]] = {}
    for each in slices:
        name = get_in(each["metadata"], "labels", SERVICE_NAME)
        if name and each.get("addressType", "IPv4") == family.name:
            by_service.setdefault((each["metadata"]["namespace"], name), []).append(each)
    found = []
    for service in services:
        if is_proxied(service) and _cluster_ip(service, family):
            metadata = service["metadata"]
            own = by_service.get((metadata["namespace"], metadata["name"]), [])
            found += [
                _service_port(service, port, own, node, here, family) for port in service["spec"].get("ports") or ()
            ]
    return sorted(found, key=lambda p: (p.namespace, p.name, p.port_name, p.protocol))


def _service_port(
    service: k8s.Service,
    port: k8s.ServicePort,
    slices: Sequence[k8s.EndpointSlice],
    node: str,
    here: tuple[str, str],
    family: Family,
) -> ServicePort:
    spec = service["spec"]
    metadata = service["metadata"]
    endpoints = [e for each in slices for e in _endpoints(each, port, node)]
    affinity = 0
    if spec.get("sessionAffinity") == "ClientIP":
        affinity = get_in(spec, "sessionAffinityConfig", "clientIP", "timeoutSeconds") or 10800
    ingress = get_in(service, "status", "loadBalancer", "ingress") or ()
    external = spec.get("type") in ("NodePort", "LoadBalancer")
    return ServicePort(
        metadata["namespace"],
        metadata["name"],
        port.get("name") or "",
        (port.get("protocol") or "TCP").lower(),
        _cluster_ip(service, family),
        port["port"],
        (port.get("nodePort") or 0) if external else 0,
        tuple(family.among(map(_address, spec.get("externalIPs") or ()))),
        tuple(family.among(_address(i.get("ip", "")) for i in ingress if i.get("ipMode", "VIP") == "VIP")),
        spec.get("internalTrafficPolicy") == "Local",
        external and spec.get("externalTrafficPolicy") == "Local",
        affinity,
        usable(near(endpoints, here)),
        usable(e for e in endpoints if e.local),
        _source_ranges(service, family),
        (spec.get("healthCheckNodePort") or 0) if external and spec.get("externalTrafficPolicy") == "Local" else 0,
        frozenset(e for e in endpoints if e.ready or e.serving) if _protocol(port) == "UDP" else frozenset(),
    )


def _endpoints(each: k8s.EndpointSlice, port: k8s.ServicePort, node: str) -> Iterable[Endpoint]:
    numbers = [
        p["port"]
        for p in each.get("ports") or ()
        if (p.get("name") or "") == (port.get("name") or "") and p.get("port") and _protocol(p) == _protocol(port)
    ]
    for endpoint in each.get("endpoints") or ():
        conditions = endpoint.get("conditions") or {}
        ready = conditions.get("ready", True) is not False
        serving = conditions.get("serving", ready) is not False
        hints = endpoint.get("hints") or {}
        nodes = tuple(each["name"] for each in hints.get("forNodes") or ())
        zones = tuple(each["name"] for each in hints.get("forZones") or ())
        for number in numbers:
            for address in endpoint.get("addresses") or ():
                yield Endpoint(
                    _address(address) if ":" in address else address,  # Only an IPv6 text has other spellings.
                    number,
                    ready,
                    serving,
                    bool(conditions.get("terminating")),
                    endpoint.get("nodeName") == node,
                    (nodes, zones),
                )


def _protocol(port: k8s.ServicePort | k8s.EndpointPort) -> str:
    return port.get("protocol") or "TCP"


def _cluster_ip(service: k8s.Service, family: Family) -> str:
    return family.first(map(_address, service["spec"].get("clusterIPs") or [service["spec"]["clusterIP"]]))


def _address(text: str) -> str:
    """Normalize an address for iptables, or return "" for anything else. `::ffff:10.0.0.1` is an IPv4 address."""
    return str(go_addresses.sloppy_ip_or_none(text) or "")


def _network(text: str) -> str:
    """Normalize a network for iptables, or return "" for anything else."""
    try:
        _, network = go_addresses.parse_sloppy_cidr(text.strip())
    except ValueError:
        return ""
    return str(network)
