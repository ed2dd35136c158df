"""Pure: which ports of the host lead into a cluster, and to which machines or pods."""

import ipaddress
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace

from kubette.apimachinery import k8s, meta
from kubette.machines import attachments, spec
from kubette.machines.gateway import node_ports
from kubette.machines.statuses import PortStatus
from kubette.stdx import ip_family
from kubette.stdx.ip_family import Family

NODE_PORT = "node port"
MAPPED_PORT = "port"  # from the cluster's configuration
LOAD_BALANCER_PORT = "load balancer port"  # on the Service's own address
SHARED_PORT = "shared port"  # of a LoadBalancer Service, on the cluster's listen address

ANY_ADDRESS = "0.0.0.0"
FIRST_UNPRIVILEGED_PORT = 1024
LOW_PORT_OFFSET = 8000  # 80 becomes 8080, and 443 becomes 8443
SUBSTITUTE_STEP = 10000


@dataclass(frozen=True, slots=True, order=True)
class Binding:
    """A port on one address of the host."""

    address: str
    port: int
    protocol: str


@dataclass(frozen=True, slots=True)
class PodPort:
    """A pod that gets connections directly, without a node port."""

    machine: str
    address: str
    port: int


@dataclass(frozen=True, slots=True)
class Destination:
    """Says where the traffic of a binding goes: to `port` on a node, or else to `pods`."""

    purpose: str
    port: int = 0
    machines: tuple[str, ...] | None = None  # None stands for every node
    pods: tuple[PodPort, ...] = ()
    service: str = ""  # namespace/name
    source_ranges: tuple[str, ...] = ()  # empty admits every client
    fallback: "Destination | None" = None  # It gets the connections that no machine accepts.
    family: Family | None = None  # A Service may lack the cluster's primary family.
    excluded_nodes: frozenset[str] = frozenset()  # Their `port` is not used, whatever `machines` says.
    is_inherited: bool = False  # The binding belongs to this fork's original, so only a substitute may be opened.

    def admits(self, client: str) -> bool:
        if not self.source_ranges:
            return True
        address = ipaddress.ip_address(client)
        return any(address in ipaddress.ip_network(each, strict=False) for each in self.source_ranges)


def family_of(service: k8s.Service) -> Family | None:
    names = service["spec"].get("ipFamilies")
    return ip_family.BY_NAME[names[0]] if names else None


def of_node_ports(cluster: spec.Cluster, services: Iterable[k8s.Service]) -> dict[Binding, Destination]:
    by_key = {meta.key(service): service for service in services}
    wanted = {}
    for port, service in node_ports.wanted_ports(by_key.values()).items():
        binding = Binding(cluster.listen_address, port.port, port.protocol)
        wanted[binding] = Destination(NODE_PORT, port.port, service=service, family=family_of(by_key[service]))
    return wanted


def of_configuration(cluster: spec.Cluster) -> dict[Binding, Destination]:
    """Return the ports of `kubette up --port`, and those of single machines."""
    wanted = {}
    for mapping in cluster.ports:
        wanted[_binding(mapping)] = Destination(MAPPED_PORT, mapping.machine_port)
    for machine in cluster.machines:
        for mapping in machine.ports:
            wanted[_binding(mapping)] = Destination(MAPPED_PORT, mapping.machine_port, (machine.name,))
    return wanted


def with_configured(cluster: spec.Cluster, of_services: dict[Binding, Destination]) -> dict[Binding, Destination]:
    """Add the configured ports. They win over a Service's port: kind's users often map a node port to itself."""
    configured = of_configuration(cluster)
    wanted = {}
    for binding, destination in of_services.items():
        is_covered = any(_overlap(binding, other) for other in configured)
        if not is_covered or destination.purpose == LOAD_BALANCER_PORT:
            wanted[binding] = destination
    for binding, destination in configured.items():
        # As in k3d, `--port 8080:80` also reaches a LoadBalancer Service with port 80, such as an ingress controller's.
        service = of_services.get(Binding(cluster.listen_address, destination.port, binding.protocol))
        is_usable = service is not None and service.purpose == SHARED_PORT and not service.source_ranges
        wanted[binding] = replace(destination, fallback=service) if is_usable else destination
    return wanted


def _overlap(one: Binding, other: Binding) -> bool:
    if one.port != other.port or one.protocol != other.protocol:
        return False
    family = ip_family.of(one.address)
    if family != ip_family.of(other.address):
        return False
    return one.address == other.address or family.any_address in (one.address, other.address)


def _binding(mapping: attachments.PortMapping) -> Binding:
    return Binding(mapping.address, mapping.host_port, mapping.protocol)


def substitutes(binding: Binding, wanted: Collection[Binding], is_inherited: bool = False) -> Iterator[int]:
    """Yield the ports to try when a binding's own port cannot be opened.

    They follow from the port, so that a restart gives the same one. Ports that are `wanted` themselves are left out.
    """
    # An ordinary user's original has the usual substitute of a low port.
    is_low = binding.port < FIRST_UNPRIVILEGED_PORT and not is_inherited
    first = binding.port + (LOW_PORT_OFFSET if is_low else SUBSTITUTE_STEP)
    for port in range(first, 1 << 16, SUBSTITUTE_STEP):
        substitute = replace(binding, port=port)
        if not any(_overlap(substitute, other) for other in wanted):
            yield port
    yield 0  # The kernel chooses.


def complaint(port: PortStatus) -> str:
    """Say why a port in the gateway's status is not open, and which port serves instead."""
    text = f"port {port['port']}/{port['protocol']}"
    if port["service"]:
        text += f" of Service {port['service']}"
    text += f" cannot be opened on the host: {port['error']}"
    if port["openPort"]:
        text += f"; use {ip_family.host_port(port['address'], port['openPort'])} instead"
    return text


def candidates(
    destination: Destination, cluster: spec.Cluster, powered: Collection[str], turn: int
) -> list[tuple[str, str, int]]:
    """Return the machine, address and port to try for a new connection, best first.

    Workers take turns, and control planes come last.
    """
    if not destination.port:
        machines = {machine.node_name: machine.name for machine in cluster.machines}
        pods = [(machines.get(pod.machine, pod.machine), pod.address, pod.port) for pod in destination.pods]
        return _rotated(pods, turn)
    family = destination.family or cluster.families[0]
    workers: list[tuple[str, str, int]] = []
    others: list[tuple[str, str, int]] = []
    for machine in cluster.machines:
        if machine.node_name in destination.excluded_nodes:
            continue
        if destination.machines is None:
            is_chosen = machine.role != "etcd" and not machine.found.is_reset
        else:
            is_chosen = machine.name in destination.machines or machine.node_name in destination.machines
        if is_chosen and machine.name in powered:
            group = workers if machine.role == "worker" else others
            group.append((machine.name, family.first(machine.addresses) or machine.address, destination.port))
    if destination.fallback is not None:
        others += candidates(destination.fallback, cluster, powered, turn)
    return _rotated(workers, turn) + others


def candidates_by_health(
    destination: Destination, cluster: spec.Cluster, silent: Collection[str], turn: int
) -> list[tuple[str, str, int]]:
    """Return the candidates with the silent machines last. They are still tried, because one may just have returned."""
    responding = {machine.name for machine in cluster.machines if machine.name not in silent}
    first = [each for each in candidates(destination, cluster, responding, turn) if each[0] not in silent]
    last = [each for each in candidates(destination, cluster, silent, turn) if each[0] in silent]
    return first + last


def _rotated(items: list[tuple[str, str, int]], turn: int) -> list[tuple[str, str, int]]:
    start = turn % len(items) if items else 0
    return items[start:] + items[:start]
