"""Pure: the routes that a network plugin needs on the switch, and the kernel modules that it needs on the host."""

import ipaddress
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from kubette.apimachinery import k8s, meta
from kubette.machines.spec import Machine
from kubette.stdx import ip_family
from kubette.stdx.mappings import get_in

_FLANNEL = "flannel"
_CALICO_TUNNELS = {"CALICO_IPV4POOL_IPIP": "ipip", "CALICO_IPV4POOL_VXLAN": "vxlan"}


@dataclass(frozen=True, slots=True)
class Installation:
    """A machine whose new pods get the network of a plugin. Its older pods still have `built_in_addresses`."""

    machine: Machine
    plugin: str
    built_in_addresses: frozenset[str] = frozenset()


Installations = Mapping[str, Installation]  # by the name of the node


@dataclass(frozen=True, slots=True)
class Routes:
    """The machine's address for each destination. The switch uses the `withheld` ones, but not for machines."""

    gateways: dict[str, str] = field(default_factory=dict)
    withheld: frozenset[str] = frozenset()


def compute_routes(of_nodes: Mapping[str, str], installations: Installations, pods: Sequence[k8s.Pod]) -> Routes:
    """Complete the routes to the nodes' pod ranges.

    The switch is the machines' default gateway. If it forwarded what a plugin fails to route, a broken plugin would
    seem to work. So it forwards only to the older pods, as the routes of a cluster's first network would.
    """
    gateways = dict(of_nodes)
    withheld = set()
    for node, installation in installations.items():
        own = installation.machine.addresses
        ranges = [network for network, gateway in of_nodes.items() if gateway in own]
        if installation.plugin == _FLANNEL:
            withheld.update(_without(ranges, installation.built_in_addresses))
        for address in _addresses_outside(ranges, (pod for pod in pods if node_of(pod) == node)):
            family = ip_family.of(address)
            if gateway := family.first(own):
                destination = f"{address}/{family.bits}"
                gateways[destination] = gateway
                withheld.add(destination)
    return Routes(gateways, frozenset(withheld))


def _without(ranges: Iterable[str], addresses: Iterable[str]) -> list[str]:
    """Return networks that cover the ranges, except for the addresses."""
    networks = [ipaddress.ip_network(each) for each in ranges]
    for address in addresses:
        single = ipaddress.ip_network(address)
        for network in [each for each in networks if single.network_address in each]:
            networks.remove(network)
            networks += network.address_exclude(single)  # type: ignore[arg-type]  # They are of one family.
    return list(map(str, networks))


def _addresses_outside(ranges: Iterable[str], pods: Iterable[k8s.Pod]) -> list[str]:
    networks = [ipaddress.ip_network(each) for each in ranges]
    outside = []
    for pod in pods:
        for address in addresses(pod):
            if not any(ipaddress.ip_address(address) in network for network in networks):
                outside.append(address)
    return outside


def node_of(pod: k8s.Pod) -> str:
    return pod["spec"].get("nodeName", "")


def addresses(pod: k8s.Pod) -> list[str]:
    """Return the addresses that a pod holds in the pod network. A finished pod only remembers its own."""
    if pod["spec"].get("hostNetwork") or get_in(pod, "status", "phase") in ("Succeeded", "Failed"):
        return []
    listed = [each["ip"] for each in get_in(pod, "status", "podIPs") or ()]
    return list(filter(ip_family.is_address, listed))


def needed_modules(pod: k8s.Pod) -> list[str]:
    """Return the kernel modules that a pod needs, if it is an agent of Flannel or Calico."""
    is_ready = (meta.condition(pod, "Ready") or {}).get("status") == "True"
    modules = []
    for container in pod["spec"]["containers"]:
        # Flannel exits if it lacks a module, so a ready one has another backend. Calico is ready without its tunnel.
        if container["name"] == "kube-flannel" and not is_ready:
            modules += ["br_netfilter", "vxlan"]
        if container["name"] == "calico-node":
            modules += ["ip_set", *_calico_tunnels(container)]
    return modules


def _calico_tunnels(container: k8s.Container) -> list[str]:
    values = {variable["name"]: variable.get("value", "").lower() for variable in container.get("env") or ()}
    return [module for name, module in _CALICO_TUNNELS.items() if values.get(name) in ("always", "crosssubnet")]
