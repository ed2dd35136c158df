"""Pure: decides which addresses and node ports a Service needs, keeps and releases (upstream:
pkg/registry/core/service/storage/alloc.go).
"""

import ipaddress
from dataclasses import dataclass, field

from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors, invalid
from kubette.stdx import ip_family

Network = ipaddress.IPv4Network | ipaddress.IPv6Network
NONE = "None"
MANAGED_BY = "ipaddress.kubernetes.io/managed-by"
MANAGER = "ipallocator.k8s.io"


def range_text(ports: range) -> str:
    return f"{ports[0]}-{ports[-1]}"


def addresses(service: k8s.Service | None) -> list[str]:
    """Return the ClusterIPs that a Service holds. Two spellings of an IPv6 address must not count as two."""
    if service is None or "spec" not in service or service["spec"].get("type") == "ExternalName":
        return []
    spec = service["spec"]
    held = spec.get("clusterIPs") or ([spec["clusterIP"]] if spec.get("clusterIP") else [])
    return [ip_family.canonical(ip) for ip in held if ip != NONE]


def node_ports(service: k8s.Service | None) -> list[int]:
    """Return the node ports a Service holds; TCP and UDP may share one."""
    if service is None or service.get("spec", {}).get("type") not in ("NodePort", "LoadBalancer"):
        return []
    ports = [p["nodePort"] for p in service["spec"].get("ports") or () if p.get("nodePort")]
    if service["spec"].get("healthCheckNodePort") and service["spec"]["type"] == "LoadBalancer":
        ports.append(service["spec"]["healthCheckNodePort"])
    return sorted(set(ports))


def wants_address(service: k8s.Service) -> bool:
    """Return whether a ClusterIP must be chosen."""
    spec = service["spec"]
    return spec.get("type") != "ExternalName" and not spec.get("clusterIP") and not spec.get("clusterIPs")


def families_without_address(service: k8s.Service) -> list[str]:
    """Return the families for which a ClusterIP must be chosen."""
    held = addresses(service)
    return service["spec"]["ipFamilies"][len(held) :] if held or wants_address(service) else []


def keep_allocated(service: k8s.Service, old: k8s.Service) -> None:
    """Keep the allocated fields that an update omits, as `kubectl replace` with an old manifest expects."""
    spec = service["spec"]
    old_spec = old["spec"]
    if "ExternalName" not in (spec.get("type"), old_spec.get("type")):
        if not spec.get("clusterIP") and old_spec.get("clusterIP"):
            spec["clusterIP"] = old_spec["clusterIP"]
        if (
            not spec.get("clusterIPs")
            and spec.get("clusterIP") == old_spec.get("clusterIP")
            and old_spec.get("clusterIPs")
        ):
            spec["clusterIPs"] = list(old_spec["clusterIPs"])
        elif spec.get("clusterIP") != old_spec.get("clusterIP") and spec.get("clusterIPs") == old_spec.get(
            "clusterIPs"
        ):
            spec["clusterIPs"] = [spec["clusterIP"]]  # A client that knows only the singular has changed it.
    if node_ports(old) and spec.get("type") in ("NodePort", "LoadBalancer"):
        taken = {p.get("nodePort") for p in spec.get("ports") or ()}
        held = {p.get("name"): p.get("nodePort") for p in old_spec.get("ports") or ()}
        for port in spec.get("ports") or ():
            earlier = held.get(port.get("name"))
            if not port.get("nodePort") and earlier and earlier not in taken:
                port["nodePort"] = earlier
    if wants_health_check(service) and old_spec.get("healthCheckNodePort"):
        spec["healthCheckNodePort"] = old_spec["healthCheckNodePort"]


def drop_unneeded(service: k8s.Service) -> None:
    """Remove the cluster IPs from a Service of type ExternalName, and give any other both of their fields."""
    spec = service["spec"]
    if spec.get("type") == "ExternalName":
        spec.pop("clusterIP", None)
        spec.pop("clusterIPs", None)
    elif spec.get("clusterIP") and not spec.get("clusterIPs"):
        spec["clusterIPs"] = [spec["clusterIP"]]


def missing_node_ports(service: k8s.Service) -> list[k8s.ServicePort]:
    """Return the ports for which a node port must be chosen."""
    spec = service["spec"]
    if spec.get("type") == "LoadBalancer" and spec.get("allocateLoadBalancerNodePorts") is False:
        return []
    if spec.get("type") not in ("NodePort", "LoadBalancer"):
        return []
    missing = {p.get("port"): p for p in reversed(spec.get("ports") or ()) if not p.get("nodePort")}
    return list(reversed(missing.values()))


def share_node_ports(service: k8s.Service) -> None:
    """Give the TCP and UDP entries of one port the same node port."""
    ports = service["spec"].get("ports") or ()
    if service["spec"].get("type") in ("NodePort", "LoadBalancer"):
        held = {(p.get("port"), p.get("protocol", "TCP")): p["nodePort"] for p in ports if p.get("nodePort")}
        for port in ports:
            others = [
                number
                for (of, protocol), number in held.items()
                if of == port.get("port") and protocol != port.get("protocol", "TCP")
            ]
            if not port.get("nodePort") and others:
                port["nodePort"] = others[0]


def node_ports_named_twice(service: k8s.Service) -> Errors:
    """Check a new Service. Its ports may share a node port only if they have the same number."""
    numbers: dict[int, int | None] = {}
    for index, port in enumerate(service["spec"].get("ports") or ()):
        node_port = port.get("nodePort")
        if node_port and numbers.setdefault(node_port, port.get("port")) != port.get("port"):
            return [invalid(f"spec.ports[{index}].nodePort", node_port, "provided port is already allocated")]
    return []


def wants_health_check(service: k8s.Service) -> bool:
    """Return whether a `healthCheckNodePort` must be chosen."""
    spec = service["spec"]
    return (
        spec.get("type") == "LoadBalancer"
        and spec.get("externalTrafficPolicy") == "Local"
        and not spec.get("healthCheckNodePort")
    )


@dataclass(slots=True)
class Holdings:
    addresses: set[str] = field(default_factory=set)
    ports: set[int] = field(default_factory=set)

    def __or__(self, other: "Holdings") -> "Holdings":
        return Holdings(self.addresses | other.addresses, self.ports | other.ports)

    def __sub__(self, other: "Holdings") -> "Holdings":
        return Holdings(self.addresses - other.addresses, self.ports - other.ports)


def holdings(service: k8s.Service | None) -> Holdings:
    return Holdings({*addresses(service)}, {*node_ports(service)})


def offers(network: Network, address: ipaddress.IPv4Address | ipaddress.IPv6Address) -> bool:
    """Return whether a Service may have this address of the range: not its first one, nor IPv4's broadcast address."""
    is_broadcast = network.version == 4 and address == network.broadcast_address
    return address in network and address != network.network_address and not is_broadcast
