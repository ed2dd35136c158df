"""A bad link in user space, since not every kernel has netem.

A packet socket on the switch sees every frame before the packet filter does. The filter drops those of the link, and
what becomes of each here (`frames.compute_fate`) goes back into the switch through a cable of the link's own, under a
hardware address that the filter lets pass. Connections that exist are hit like new ones, of any protocol, and both ends
see each other's true addresses.
"""

import collections
import heapq
import itertools
import random
import select
import socket
import threading
from collections.abc import Sequence

from kubette.kernel import bpf
from kubette.machines import spec
from kubette.machines.isolation import network
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos import frames, sides, wire_filter
from kubette.tools.chaos.request import Request

MAC_PREFIX = bytes.fromhex("026b0f")  # of every wire; machines have 02:6b:00
HELD_BYTES_MAX = 64 << 20  # further packets are lost, as at a router whose queue is full
FRAME_BYTES_MAX = 1 << 17
SOCKET_BYTES = 8 << 20  # asked for
IDLE_S = 0.1
GATEWAY_ADDRESSES = sides.ranges([spec.SWITCH_ADDRESS, spec.LOAD_BALANCER_ADDRESS])
_SOL_PACKET = 263
_PACKET_VNET_HDR = 15


def _packet_socket() -> socket.socket:
    made = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    made.setsockopt(_SOL_PACKET, _PACKET_VNET_HDR, 1)
    for option in (socket.SO_RCVBUF, socket.SO_SNDBUF):
        made.setsockopt(socket.SOL_SOCKET, option, SOCKET_BYTES)
    made.setblocking(False)
    return made


def _tap(directions: Sequence[sides.Direction], gateway: sides.Ranges) -> socket.socket:
    tap = _packet_socket()
    lines = wire_filter.program(directions, gateway, socket.if_nametoindex(network.BRIDGE), MAC_PREFIX)
    bpf.filter_packets(tap, lines)
    try:
        bpf.bind_to_all_devices(tap)  # A machine that reboots gets a new device.
    except OSError as error:
        raise OSError(error.errno, "cannot listen on the switch") from error
    return tap


def remove_cable(number: int) -> None:
    """Delete the link of a wire. Call this in the switch's network namespace."""
    with network.open_netlink() as netlink:
        for index in netlink.link_lookup(ifname=f"wire{number}"):
            netlink.link("del", index=index)


class Wire:
    """Made in the switch's network. `counts` has the packets, and how often each effect took place."""

    def __init__(
        self,
        number: int,
        link: Request,
        directions: Sequence[sides.Direction],
        dice: random.Random,
        gateway: sides.Ranges = GATEWAY_ADDRESSES,
    ) -> None:
        self._link = link
        self._dice = dice
        self._mac_address = MAC_PREFIX + number.to_bytes(3)
        self.counts: collections.Counter[str] = collections.Counter()
        with network.open_netlink() as netlink:
            netlink.link("add", ifname=f"wire{number}", kind="veth", peer=f"plug{number}")
            netlink.link(
                "set",
                index=socket.if_nametoindex(f"plug{number}"),
                master=socket.if_nametoindex(network.BRIDGE),
                state="up",
            )
            netlink.link("set", index=socket.if_nametoindex(f"wire{number}"), state="up")
        self._cable = _packet_socket()
        self._cable.bind((f"wire{number}", 0))
        self._tap = _tap(directions, gateway)

    def carry(self, over: threading.Event) -> None:
        """Forward frames until the fault is over, and then deliver the delayed ones at once."""
        held: list[tuple[float, int, frames.Frame]] = []
        order = itertools.count()
        held_bytes = 0
        with self._tap, self._cable:
            while not over.is_set():
                now = SYSTEM_CLOCK.monotonic()
                while held and held[0][0] <= now:
                    held_bytes -= self._send(heapq.heappop(held)[2])
                if not select.select([self._tap], [], [], min(held[0][0] - now, IDLE_S) if held else IDLE_S)[0]:
                    continue
                try:
                    frame = frames.Frame(self._tap.recv(FRAME_BYTES_MAX))
                except OSError:  # a kind of offload that virtio's header cannot tell: the packet is lost
                    continue
                arrivals, effects = frames.compute_fate(frame, self._link, self._dice)
                self.counts.update(["packets", *effects])
                for delay_s, each in arrivals if held_bytes < HELD_BYTES_MAX else ():
                    heapq.heappush(held, (SYSTEM_CLOCK.monotonic() + delay_s, next(order), each))
                    held_bytes += len(each.data)
            for _, _, frame in sorted(held):
                self._send(frame)

    def _send(self, frame: frames.Frame) -> int:
        try:
            self._cable.send(frame.sent_by(self._mac_address))
        except OSError:
            self.counts["loss"] += 1
        return len(frame.data)
