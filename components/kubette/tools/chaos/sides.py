"""Pure: converts the two sides of a partition or a link to addresses.

A machine stands for its own address and its pod network.
"""

import ipaddress
import itertools
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass

from kubette.machines import spec
from kubette.stdx.ip_family import IPV4, Family
from kubette.tools.chaos import names

Range = tuple[int, int]  # Both ends are included. The numbers of IPv6 addresses are above those of IPv4.
Ranges = tuple[Range, ...]
_FIRST_OF_IPV6 = 1 << 32
EVERYWHERE = ((0, _FIRST_OF_IPV6 - 1), (_FIRST_OF_IPV6, (1 << 128) - 1))


@dataclass(frozen=True, slots=True)
class Direction:
    """The packets from these addresses to those."""

    sources: Ranges
    destinations: Ranges


def ranges(networks: Iterable[str]) -> Ranges:
    """Return the networks as sorted ranges that neither touch nor overlap."""
    parsed = [ipaddress.ip_network(each, strict=False) for each in networks]
    return union([(int(each.network_address), int(each.broadcast_address)) for each in parsed])


def union(*several: Iterable[Range]) -> Ranges:
    merged: list[Range] = []
    for low, high in sorted(itertools.chain(*several)):
        # The last address of IPv4 and the first of IPv6 are neighbours only as numbers.
        if merged and low <= merged[-1][1] + (low != _FIRST_OF_IPV6):
            merged[-1] = (merged[-1][0], max(merged[-1][1], high))
        else:
            merged.append((low, high))
    return tuple(merged)


def without(these: Ranges, those: Ranges) -> Ranges:
    remaining = []
    for low, high in these:
        start = low
        for other_low, other_high in those:
            if other_high >= start and other_low <= high:
                remaining.append((start, other_low - 1))
                start = other_high + 1
        remaining.append((start, high))
    return tuple((low, high) for low, high in remaining if low <= high)


def shared(these: Ranges, those: Ranges) -> Ranges:
    return without(these, without(these, those))


def has(these: Ranges, address: str) -> bool:
    return bool(shared(these, ranges([address])))


def of_family(mixed: Ranges, family: Family) -> Ranges:
    return tuple((low, high) for low, high in mixed if (high < _FIRST_OF_IPV6) == (family == IPV4))


def of_gateway(cluster: spec.Cluster) -> Ranges:
    return ranges([*cluster.switch_addresses, cluster.load_balancer_address])


def full_names(cluster: spec.Cluster, words: Sequence[str]) -> tuple[str, ...]:
    """Return the full names of some machines, and of the gateway if it is among them. Raises SpecError."""
    machines = names.machines(cluster, [word for word in words if word != names.GATEWAY])
    return (*machines, names.GATEWAY) if names.GATEWAY in words else machines


def resolve(
    cluster: spec.Cluster, left: Sequence[str], right: Sequence[str]
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return both sides' full names. An empty right side means all the others. Raises ChaosError and SpecError."""
    one = full_names(cluster, left)
    machine_names = [each.name for each in cluster.machines]
    other = full_names(cluster, right) or tuple(name for name in (*machine_names, names.GATEWAY) if name not in one)
    if both := [name for name in one if name in other]:
        raise names.ChaosError(f"{both[0]} is on both sides")
    if not other:
        raise names.ChaosError("no machine is left for the other side")
    return one, other


def addresses(cluster: spec.Cluster, routes: Mapping[str, str], side: Sequence[str], other: Sequence[str]) -> Ranges:
    """Return the addresses of one side of a partition. `routes` maps pod networks to their machines' addresses."""
    machines = [cluster.machine(name) for name in side if name != names.GATEWAY]
    own = set(itertools.chain.from_iterable(machine.addresses for machine in machines))
    found = list(own)
    if names.GATEWAY in side:
        found += [*cluster.switch_addresses, cluster.load_balancer_address]
    elif names.GATEWAY not in other and all(each.name in side for each in cluster.control_planes):
        found.append(cluster.load_balancer_address)  # or the others would reach the control planes through it
    return union(ranges(found), routed_to(own, routes))


def routed_to(machines: Collection[str], routes: Mapping[str, str]) -> Ranges:
    """Return the pod addresses behind these addresses of machines.

    A plugin may give a pod an address from another node's range. The route to that one address then wins.
    """
    own = [network for network, machine in routes.items() if machine in machines]
    others = [network for network, machine in routes.items() if machine not in machines]
    single = [network for network in others if ipaddress.ip_network(network).num_addresses == 1]
    return without(ranges(own), ranges(single))


def directions(left: Ranges, right: Ranges, one_way: bool) -> tuple[Direction, ...]:
    return (Direction(left, right),) if one_way else (Direction(left, right), Direction(right, left))


def overlap(these: Iterable[Direction], those: Sequence[Direction]) -> bool:
    """Return whether some packet belongs to both."""
    for this, that in itertools.product(these, those):
        if shared(this.sources, that.sources) and shared(this.destinations, that.destinations):
            return True
    return False
