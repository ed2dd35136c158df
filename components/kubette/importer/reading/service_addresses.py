"""Pure: gives cluster IPs and node ports to the Services of manifests, as the API server's allocators would.

The API server's repair loop later records them as taken.
"""

import contextlib
import ipaddress
from collections.abc import Iterator, Sequence

from kubette.apimachinery import k8s
from kubette.kube_apiserver.allocators import families, needs

_Network = ipaddress.IPv4Network | ipaddress.IPv6Network
_DEFAULT_RANGE = ipaddress.ip_network("10.96.0.0/12")  # kubeadm's
_NODE_PORTS = range(30000, 32768)
_RESERVED_ADDRESSES = 16  # The API server and the cluster's DNS have fixed addresses among these.
_GUESSED_HOST_BITS = 8


def is_incomplete(service: k8s.Service) -> bool:
    """Return whether no allocator has seen the Service."""
    spec = service["spec"]
    return spec.get("type") != "ExternalName" and not (spec.get("clusterIP") and spec.get("ipFamilies"))


class Allocator:
    """Hands out what the given Services do not use."""

    def __init__(self, services: Sequence[k8s.Service], cidrs: Sequence[str]) -> None:
        taken: list[str] = []
        ports: set[int] = set()
        for service in services:
            taken += needs.addresses(service)
            ports.update(needs.node_ports(service))
        network = _range(cidrs, taken)
        self._family = f"IPv{network.version}"
        self._addresses = _free_addresses(network, set(taken))
        self._ports = (port for port in _NODE_PORTS if port not in ports)

    def fill_in(self, service: k8s.Service) -> str:
        """Complete a Service in place. Return why that is impossible, or an empty string."""
        spec = service["spec"]
        if spec.get("clusterIP"):
            spec.setdefault("clusterIPs", [spec["clusterIP"]])
        elif spec.get("clusterIPs"):
            spec["clusterIP"] = spec["clusterIPs"][0]
        if errors := families.settle(service, None, [self._family]):
            return str(errors[0])
        try:
            if not spec.get("clusterIP"):
                spec["clusterIP"] = next(self._addresses)
                spec["clusterIPs"] = [spec["clusterIP"]]
            for port in needs.missing_node_ports(service):
                port["nodePort"] = next(self._ports)
            needs.share_node_ports(service)
            if needs.wants_health_check(service):
                spec["healthCheckNodePort"] = next(self._ports)
        except StopIteration:
            return "no cluster IP or node port is free"
        return ""


def _range(cidrs: Sequence[str], taken: Sequence[str]) -> _Network:
    """Return the cluster's range. Without a ServiceCIDR, the neighbours of another Service are likely to be in it."""
    for cidr in cidrs:
        with contextlib.suppress(ValueError):
            return ipaddress.ip_network(cidr, strict=False)
    for text in taken:
        with contextlib.suppress(ValueError):
            address = ipaddress.ip_address(text)
            if address not in _DEFAULT_RANGE:
                return ipaddress.ip_network((address, address.max_prefixlen - _GUESSED_HOST_BITS), strict=False)
    return _DEFAULT_RANGE


def _free_addresses(network: _Network, taken: set[str]) -> Iterator[str]:
    for position in range(_RESERVED_ADDRESSES, network.num_addresses - 1):
        if (address := str(network[position])) not in taken:
            yield address
