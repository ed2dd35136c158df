"""Pure: selects the frames of a fault at each port of a bridge, in classic BPF.

A machine can send with any address, so the switch knows a frame's sender only by the port that it came in by. There the
frame gets a mark, which it keeps whether it is bridged or routed. It is selected as it leaves by the receiver's port.
By then the bridge has copied a multicast frame for each port, so the other machines still get theirs.

The switch itself plays several roles behind one device, and only addresses tell them apart. It is the gateway, the way
to the outside, and the router between the pod networks. A machine that has lost only some of these must still find the
others, so ARP and neighbour discovery with the switch are spared unless it has lost all.
"""

import collections
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from kubette.component_base.node import load_balancer_network
from kubette.machines import spec
from kubette.stdx import ip_family
from kubette.stdx.ip_family import IPV4
from kubette.tools.chaos import frames, names, sides
from kubette.tools.chaos.frame_bpf import (
    AND,
    IGNORE,
    LOAD,
    LOAD_BYTE,
    LOAD_HALF,
    OUTGOING,
    PACKET_TYPE,
    SOURCE,
    TAKE,
    TYPE,
    Lines,
    if_among,
    if_equal,
    ignoring_discovery,
)

Programs = dict[int, Lines]  # by the index of the device

OTHER_MARKS = 0xFFFF  # The gateway and kube-proxy use the lower half of a mark.
CARRIED = 0xFFFF0000  # The mark of a frame that a wire has already degraded.
OF_PORT = 0x80000000  # The mark of a port has this bit, and that of `wire.mark_of` does not.
_SENDERS_MAX = 0x7FFF
_LINK_LOCAL = "fe80::/10"
_ARP = 0x0806
# These offsets stand for what the kernel knows about a frame.
_MARK = 0xFFFFF014
_DEVICE = 0xFFFFF008


@dataclass(frozen=True, slots=True)
class Half:
    """One side of a fault in the switch: the indexes of its machines' ports, and its share of the switch's roles."""

    ports: Collection[int]
    addresses: sides.Ranges = ()
    has_gateway: bool = False
    has_router: bool = False


def mark_of(port: int) -> int:
    return OF_PORT | (port % _SENDERS_MAX) << 16


def _if_from(ports: Iterable[int], then: Lines) -> Lines:
    return _if_number(_MARK, sides.union((mark_of(port), mark_of(port) | OTHER_MARKS) for port in ports), then)


def half_of(cluster: spec.Cluster, ports: Collection[int], side: Sequence[str], other: Sequence[str]) -> Half:
    """Return the half of a side that is given by names."""
    addresses = sides.shared(sides.addresses(cluster, {}, side, other), sides.of_gateway(cluster))
    if names.GATEWAY not in side:
        return Half(ports, addresses)
    further = sides.ranges([_LINK_LOCAL, str(load_balancer_network.NETWORK)])
    return Half(ports, sides.union(addresses, further), has_gateway=True)


def rest_of_world(cluster: spec.Cluster, ports: Collection[int], other: Sequence[str]) -> Half:
    """Return the half with the gateway and the outside. Several machines on the other side still need the router."""
    inside = sides.ranges([*map(str, cluster.networks), *ip_family.listed(cluster.pod_network)])
    addresses = sides.union(sides.without(sides.EVERYWHERE, inside), sides.of_gateway(cluster))
    return Half(ports, addresses, has_gateway=True, has_router=len(other) == 1)


def in_switch(ways: Iterable[tuple[Half, Half]], bridge: int) -> Programs:
    """Select what each first half sends to the second. The bridge's program is for the frames to the switch itself."""
    programs: Programs = collections.defaultdict(list)
    for sender, receiver in ways:
        to_machine = _if_from(sender.ports, [TAKE])
        if sender.addresses:
            to_machine += _if_number(_MARK, ((0, OTHER_MARKS),), _of_switch(sender, is_sending=True))
        for port in receiver.ports:
            programs[port] += to_machine
        if receiver.addresses:
            programs[bridge] += _if_from(sender.ports, _of_switch(receiver, is_sending=False))
    return {device: [*lines, IGNORE] for device, lines in programs.items()}


def _of_switch(half: Half, is_sending: bool) -> Lines:
    if half.has_router:
        return [TAKE]
    lines = _if_type(_ARP, [IGNORE])
    for family in ip_family.BOTH:
        own = ignoring_discovery(family)
        if half.has_gateway:
            own += _if_multicast([TAKE])
        offset = SOURCE[family] if is_sending else SOURCE[family] + family.size
        own += if_among(half.addresses, family, offset, [TAKE])
        lines += _if_type(int.from_bytes(frames.TYPES[family]), [*own, IGNORE])
    return [*lines, TAKE if half.has_gateway else IGNORE]


def between_pods(ways: Iterable[tuple[Collection[int], Collection[int]]]) -> Programs:
    """Select what the pods at each first set of ports send directly to those at the second, such as multicast."""
    senders_to: dict[int, set[int]] = collections.defaultdict(set)
    for senders, receivers in ways:
        for receiver in receivers:
            senders_to[receiver] |= set(senders) - {receiver}
    return {port: [*_if_from(found, [TAKE]), IGNORE] for port, found in senders_to.items() if found}


def entering(devices: Iterable[int]) -> Lines:
    """Select the frames that come in by these devices."""
    lines = [(LOAD, 0, 0, PACKET_TYPE), *if_equal(OUTGOING, [IGNORE]), (LOAD, 0, 0, _DEVICE)]
    for device in devices:
        lines += if_equal(device, [TAKE])
    return [*lines, IGNORE]


def everything() -> Lines:
    return [TAKE]


def _if_number(offset: int, ranges: sides.Ranges, then: Lines) -> Lines:
    return if_among(ranges, IPV4, offset, then)  # A number of 32 bits compares like an IPv4 address.


def _if_type(ether_type: int, then: Lines) -> Lines:
    return [(LOAD_HALF, 0, 0, TYPE), *if_equal(ether_type, then)]


def _if_multicast(then: Lines) -> Lines:
    return [(LOAD_BYTE, 0, 0, 0), (AND, 0, 0, 1), *if_equal(1, then)]
