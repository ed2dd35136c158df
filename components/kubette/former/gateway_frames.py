"""The socket filter of a bad link from the time when the gateway sent its frames from the switch's own bridge."""

import socket
from collections.abc import Sequence

from kubette.kernel import bpf
from kubette.machines.isolation import network
from kubette.stdx import ip_family
from kubette.tools.chaos import frame_bpf, frames, sides, wire, wire_filter
from kubette.tools.chaos.frame_bpf import LOAD, LOAD_HALF, Lines, if_among, if_equal

_DEVICE = 0xFFFFF008


def program(directions: Sequence[sides.Direction], gateway: sides.Ranges, bridge: int, wire_prefix: bytes) -> Lines:
    """Take each of the link's frames once: as it comes in from a machine, or as the gateway sends it."""
    from_gateway: Lines = []
    for family in ip_family.BOTH:
        own = if_among(gateway, family, frame_bpf.SOURCE[family], wire_filter.of_family(directions, family))
        from_gateway += [(LOAD_HALF, 0, 0, frame_bpf.TYPE), *if_equal(int.from_bytes(frames.TYPES[family]), own)]
    on_bridge = [(LOAD, 0, 0, _DEVICE), *if_equal(bridge, from_gateway)]
    outgoing = [(LOAD, 0, 0, frame_bpf.PACKET_TYPE), *if_equal(frame_bpf.OUTGOING, on_bridge)]
    return outgoing + wire_filter.program(directions, wire_prefix)


def take(made: wire.Wire, directions: Sequence[sides.Direction], gateway: sides.Ranges) -> None:
    """Make a wire take the gateway's frames too."""
    bridge = socket.if_nametoindex(network.BRIDGE)
    bpf.filter_packets(made._tap, program(directions, gateway, bridge, wire.MAC_PREFIX))
