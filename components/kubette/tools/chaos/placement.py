"""Pure: which addresses the pods of a side have, and in which network namespaces a fault takes which packets.

A *place* is the switch or a machine. Traffic between machines passes the switch, and that of a pod passes its machine.
"""

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from kubette.apimachinery import meta
from kubette.stdx import ip_family
from kubette.stdx.mappings import get_in
from kubette.tools.chaos import pod_groups, sides
from kubette.tools.chaos.pod_groups import Choice, Snapshot
from kubette.tools.chaos.sides import Direction, Ranges

SWITCH = ""
Plan = dict[str, tuple[Direction, ...]]


@dataclass(frozen=True, slots=True)
class Node:
    """The addresses of a machine that has power, and those that it gives to its pods.

    Its own addresses include the `virtual` ones, which a program such as keepalived has added.
    """

    own: Ranges
    pods: Ranges
    virtual: Ranges = ()


class Nat(enum.Enum):
    """What a machine must have translated in a connection."""

    ANY = enum.auto()
    SOURCE = enum.auto()
    DESTINATION = enum.auto()


@dataclass(frozen=True, slots=True)
class Packets:
    """The requests or the replies of the connections from some clients to some servers, by their true addresses."""

    clients: Ranges
    servers: Ranges
    is_reply: bool
    nat: Nat = Nat.ANY
    is_spared: bool = False


def of_pods(choices: Sequence[Choice], snapshot: Snapshot, nodes: Mapping[str, Node]) -> Ranges:
    """Return the addresses of the chosen pods.

    A pod's address reaches the API only after its containers have started. Until then, the pod is taken to have every
    address of its machine that is not known to be another pod's. So not even its first packet escapes a fault.
    """
    known = snapshot.other_endpoints(choices)
    free: Ranges = ()
    for pod in snapshot.members(choices):
        known += pod_groups.addresses(pod)
        if not get_in(pod, "status", "podIP") and not pod["spec"].get("hostNetwork"):
            machine = pod["spec"].get("nodeName")
            is_unschedulable = (meta.condition(pod, "PodScheduled") or {}).get("status") == "False"
            for name, node in nodes.items():
                if machine == name or not (machine or is_unschedulable):
                    free = sides.union(free, node.pods)
    if free:
        taken = []
        for pod in snapshot.pods:
            if get_in(pod, "status", "phase") not in ("Succeeded", "Failed"):
                taken += pod_groups.addresses(pod)
        free = sides.without(free, sides.ranges(taken))
    return sides.union(sides.ranges(known), free)


def with_services(addresses: Ranges, snapshot: Snapshot) -> Ranges:
    """Add the addresses of the Services that lead only to these addresses."""
    found: list[str] = []
    for service in snapshot.services:
        endpoints = sides.ranges(snapshot.endpoints(meta.namespace(service), meta.name(service)))
        if endpoints and not sides.without(endpoints, addresses):
            cluster_ips = map(ip_family.canonical, service["spec"].get("clusterIPs") or ())
            found += filter(ip_family.is_address, cluster_ips)
    return sides.union(addresses, sides.ranges(found))


def with_virtual_addresses(addresses: Ranges, nodes: Mapping[str, Node]) -> Ranges:
    """Add the virtual addresses of the machines whose own addresses are among these."""
    found = [node.virtual for node in nodes.values() if sides.shared(addresses, sides.without(node.own, node.virtual))]
    return sides.union(addresses, *found)


def to_own_machine(directions: Sequence[Direction], node: Node, snapshot: Snapshot) -> tuple[Direction, ...]:
    """Return what a machine's pods send to the machine itself. It never leaves, so a wire takes it as it comes in."""
    found = []
    for part in narrowed(directions, node.pods, node.own):
        # At that point, the address of a Service has not been translated yet.
        found.append(Direction(part.sources, with_services(part.destinations, snapshot)))
    return tuple(found)


def leaving(directions: Sequence[Direction], node: Node, all_pods: Ranges) -> tuple[Packets, ...]:
    """Return the packets of a link between pods that a wire takes as they leave this machine.

    A packet crosses up to three machines: its client's, one with a node port, and its server's. It must be taken only
    once, and by a machine that knows both of its true ends. That is the server's machine, unless an earlier one has
    masqueraded the client. If the server is no pod, it is the client's machine.
    """
    other_pods = sides.without(all_pods, node.pods)
    spared = []
    taken = []
    for direction in directions:
        for is_reply in (False, True):
            clients = direction.destinations if is_reply else direction.sources
            servers = direction.sources if is_reply else direction.destinations
            # The client's machine has taken this machine for the server when a pod used a node port here.
            if sides.shared(servers, node.own):
                spared.append(Packets(sides.shared(clients, other_pods), servers, is_reply, Nat.DESTINATION, True))
            taken.append(Packets(clients, sides.shared(servers, node.pods), is_reply))
            taken.append(Packets(sides.shared(clients, node.pods), sides.without(servers, all_pods), is_reply))
            # The server's machine will take this machine for the client, and that may be part of the link anyway.
            if not sides.shared(clients, node.own):
                taken.append(Packets(clients, sides.shared(servers, other_pods), is_reply, Nat.SOURCE))
    return tuple(each for each in [*spared, *taken] if each.clients and each.servers)


def narrowed(directions: Sequence[Direction], sources: Ranges, destinations: Ranges) -> tuple[Direction, ...]:
    narrowed = []
    for direction in directions:
        part = Direction(sides.shared(direction.sources, sources), sides.shared(direction.destinations, destinations))
        if part.sources and part.destinations:
            narrowed.append(part)
    return tuple(narrowed)
