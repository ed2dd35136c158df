"""Pure: computes the routes to the nodes' pod networks and the node ports to open, as a cloud provider would."""

import ipaddress
from collections.abc import Iterable
from dataclasses import dataclass

from kubette.apimachinery import k8s
from kubette.machines.spec import Machine
from kubette.stdx import ip_family


@dataclass(frozen=True, slots=True, order=True)
class NodePort:
    """A port to be open on the host."""

    port: int
    protocol: str  # "TCP" or "UDP"


def wanted_ports(services: Iterable[k8s.Service]) -> dict[NodePort, str]:
    """Return each node port with its Service's `namespace/name`. SCTP is left out, as we cannot forward it."""
    ports: dict[NodePort, str] = {}
    for service in services:
        spec = service.get("spec") or {}
        metadata = service["metadata"]
        if spec.get("type") not in ("NodePort", "LoadBalancer"):
            continue
        for entry in spec.get("ports") or []:
            protocol = entry.get("protocol") or "TCP"
            if entry.get("nodePort") and protocol in ("TCP", "UDP"):
                ports[NodePort(entry["nodePort"], protocol)] = f"{metadata['namespace']}/{metadata['name']}"
        health_check = spec.get("healthCheckNodePort")
        if health_check:
            ports[NodePort(health_check, "TCP")] = f"{metadata['namespace']}/{metadata['name']}"
    return ports


def wanted_routes(nodes: Iterable[k8s.Node], machines: Iterable[Machine] = ()) -> dict[str, str]:
    """Return the node's address for each valid pod network.

    A kubelet without --node-ip reports one address, but its pods have both families. Its machine then gives the other.
    """
    siblings: dict[str, tuple[str, ...]] = {}
    for machine in machines:
        siblings |= dict.fromkeys(machine.addresses, machine.addresses)
    routes: dict[str, str] = {}
    for node in nodes:
        spec = node.get("spec") or {}
        status = node.get("status") or {}
        internal = [each["address"] for each in status.get("addresses") or [] if each.get("type") == "InternalIP"]
        internal += siblings.get(internal[0], ()) if internal else ()
        networks = spec.get("podCIDRs") or ([spec["podCIDR"]] if spec.get("podCIDR") else [])
        for network in networks:
            address = ip_family.of(network).first(filter(ip_family.is_address, internal))
            if address and _is_network(network):
                routes[network] = address
    return routes


def _is_network(text: str) -> bool:
    try:
        ipaddress.ip_network(text)
    except ValueError:
        return False
    return True
