"""A bad link in user space, since not every kernel has netem.

A wire gets the link's frames, and passes on what becomes of each (`frames.compute_fate`). Connections that exist are
hit like new ones, of any protocol, and both ends see each other's true addresses. `bridge_ports.py` has the wire
between machines. The one here is for the packets of pods, which it gets in one of two ways:

- As the frame comes in. A packet socket sees it before the packet filter drops it. It goes back through a cable of the
  link's own, under a hardware address that the filter lets pass. This is before any NAT, and serves for what a pod
  sends to its own machine.
- As the frame leaves a machine. The packet filter has marked it, and a traffic filter redirects it into the cable. It
  goes on through the device that it was about to leave by. This is after all NAT, so it does not matter whether a pod
  was reached by its address, a Service, a node port or a load balancer.
"""

import abc
import collections
import contextlib
import errno
import heapq
import itertools
import random
import re
import select
import socket
import threading
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

from kubette.kernel import bpf
from kubette.machines.isolation import network
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.netlink import LOOPBACK, Netlink
from kubette.tools.chaos import frames, names, sides, wire_filter
from kubette.tools.chaos.request import Request

MAC_PREFIX = bytes.fromhex("026b0f")  # Every wire has this prefix. Machines have 02:6b:00.
_PLUG_PREFIX = bytes.fromhex("026b0e")
_PLUG_ADDRESS = "169.254.107.14"  # Linux's source address check drops all packets on a device without an address.
HELD_BYTES_MAX = 64 << 20  # further packets are lost, as at a router whose queue is full
FRAME_BYTES_MAX = 1 << 17
SOCKET_BYTES = 8 << 20  # the requested buffer size
IDLE_S = 0.1
# From here on, a machine's ports are node ports, or those of the connections that it has opened itself.
FIRST_SPARED_PORT = 30000
_ETH_P_ALL = 3
SOL_PACKET = 263
_PACKET_VNET_HDR = 15


def packet_socket() -> socket.socket:
    made = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    made.setsockopt(SOL_PACKET, _PACKET_VNET_HDR, 1)
    for option in (socket.SO_RCVBUF, socket.SO_SNDBUF):
        made.setsockopt(socket.SOL_SOCKET, option, SOCKET_BYTES)
    made.setblocking(False)
    return made


def _lay_cable(number: int, router: bytes) -> None:
    plug = f"plug{number}"
    with Netlink() as netlink:
        netlink.add_veth(f"wire{number}", plug)
        plug_index = netlink.existing_index(plug)
        if router:
            netlink.set_hardware_address(plug_index, router)
            netlink.set_up(plug_index)
            netlink.add_address(plug_index, _PLUG_ADDRESS, 32)
        else:
            netlink.set_up(plug_index, master=netlink.existing_index(network.BRIDGE))
        netlink.set_up(netlink.existing_index(f"wire{number}"))
    if router:
        # The packets come from a device to which no route leads, and a reset may seem to come from the machine.
        for setting, value in (("rp_filter", "2"), ("accept_local", "1"), ("route_localnet", "1")):
            Path(f"/proc/sys/net/ipv4/conf/{plug}/{setting}").write_text(value)


def remove_cable(number: int) -> None:
    """Delete the link of a wire. Call this in its network namespace."""
    with Netlink() as netlink:
        netlink.delete(f"wire{number}")


def mark_of(number: int) -> int:
    """Return the mark of a wire's packets. kube-proxy and the kubelet use the lower half."""
    return _priority(number) << 16


def _priority(number: int) -> int:
    return 1 + number % 0x7FFF


def ports(devices: Sequence[str]) -> list[str]:
    """Return the devices at which a wire takes frames as they come in.

    A bridge sees the frames of its ports for a second time, and with br_netfilter even after their DNAT.
    """
    with Netlink() as netlink:
        bridges = netlink.bridges()
    return [device for device in devices if device not in bridges and not _is_cable(device)]


def _is_cable(device: str) -> bool:
    return bool(re.fullmatch(r"(wire|plug)[0-9a-f.]+", device))


def redirect_marked(number: int) -> None:
    """Redirect the marked frames that leave this machine into the wire's cable. Raises ChaosError and OSError."""
    with Netlink() as netlink:
        plug = netlink.existing_index(f"plug{number}")
        for index, device in socket.if_nameindex():
            if index == LOOPBACK or _is_cable(device):
                continue
            with filtering():
                netlink.redirect_marked(index, mark_of(number), plug, _priority(number))


def stop_redirecting(number: int) -> None:
    with Netlink() as netlink:
        for index, _ in socket.if_nameindex():
            with filtering():
                netlink.stop_redirecting_marked(index, _priority(number))


@contextlib.contextmanager
def filtering() -> Iterator[None]:
    """Handle the errors of writing a traffic filter."""
    try:
        yield
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.EOPNOTSUPP):
            options = "CONFIG_NET_SCH_INGRESS, CONFIG_NET_CLS_BPF or CONFIG_NET_ACT_MIRRED"
            raise names.ChaosError(f"this kernel lacks {options}: {error.strerror}") from error
        if error.errno != errno.ENODEV:  # The device of a machine or a pod may just have gone.
            raise


class Carrier(abc.ABC):
    """The thread of a wire. `counts` has the packets, and how often each effect took place."""

    def __init__(self, link: Request, dice: random.Random, sources: Sequence[socket.socket]) -> None:
        self._sources = sources
        self._link = link
        self._dice = dice
        self._over = threading.Event()
        self._carrier = threading.Thread(target=self.carry, args=[self._over], daemon=True)
        self.counts: collections.Counter[str] = collections.Counter()

    def start(self) -> None:
        self._carrier.start()

    def is_carrying(self) -> bool:
        return self._carrier.is_alive()

    def stop(self) -> collections.Counter[str]:
        self._over.set()
        self._carrier.join()
        return self.counts

    def carry(self, over: threading.Event) -> None:
        """Forward frames until the fault is over, and then deliver the delayed ones at once."""
        held: list[tuple[float, int, frames.Frame, str]] = []
        order = itertools.count()
        held_bytes = 0
        with contextlib.ExitStack() as stack:
            for source in self._sources:
                stack.enter_context(source)
            while not over.is_set():
                now = SYSTEM_CLOCK.monotonic()
                while held and held[0][0] <= now:
                    _, _, frame, device = heapq.heappop(held)
                    held_bytes -= self._send(frame, device)
                patience_s = min(held[0][0] - now, IDLE_S) if held else IDLE_S
                for source in select.select(self._sources, [], [], patience_s)[0]:
                    for delay_s, frame, device in self._receive(source):
                        if held_bytes < HELD_BYTES_MAX:
                            heapq.heappush(held, (SYSTEM_CLOCK.monotonic() + delay_s, next(order), frame, device))
                            held_bytes += len(frame.data)
            for _, _, frame, device in sorted(held):
                self._send(frame, device)

    def _degrade(self, frame: frames.Frame) -> list[tuple[float, frames.Frame]]:
        arrivals, effects = frames.compute_fate(frame, self._link, self._dice)
        self.counts.update(["packets", *effects])
        return arrivals

    @abc.abstractmethod
    def _receive(self, source: socket.socket) -> list[tuple[float, frames.Frame, str]]:
        """Read a frame, and return those that arrive instead, each with its delay and its device."""

    @abc.abstractmethod
    def _send(self, frame: frames.Frame, device: str) -> int:
        """Send a frame, and return its size."""


class Wire(Carrier):
    """A wire in the present network namespace that selects packets by their addresses.

    In the switch, its cable ends in the bridge. In a machine it `is_routed`, and the frames are addressed to that.
    A wire that `is_for_pods` also takes the frames that `redirect_marked` leads to it.
    """

    def __init__(
        self,
        number: int,
        link: Request,
        directions: Sequence[sides.Direction],
        dice: random.Random,
        *,
        is_routed: bool = False,
        is_for_pods: bool = False,
    ) -> None:
        self._mac_address = MAC_PREFIX + number.to_bytes(3)
        self._router = _PLUG_PREFIX + number.to_bytes(3) if is_routed else b""
        self._is_for_pods = is_for_pods
        self._ports: Collection[str] | None = None
        self._exits: dict[bytes, str] = {}  # maps each hardware address to its device
        _lay_cable(number, self._router)
        self._cable = packet_socket()
        self._cable.bind((f"wire{number}", _ETH_P_ALL if is_for_pods else 0))
        self._tap = packet_socket()
        super().__init__(link, dice, [self._tap, self._cable])
        self.take(directions)
        try:
            bpf.bind_to_all_devices(self._tap)  # A machine that reboots gets a new device, and so does a new pod.
        except OSError as error:
            raise OSError(error.errno, "cannot listen to the network's frames") from error

    def take(self, directions: Sequence[sides.Direction], ports: Collection[str] | None = None) -> None:
        """Take the frames of these directions from now on, as they come in by these devices or by any."""
        self._ports = ports
        bpf.filter_packets(self._tap, wire_filter.program(directions, MAC_PREFIX))

    def _receive(self, source: socket.socket) -> list[tuple[float, frames.Frame, str]]:
        """Read a frame, and return those that arrive instead. Each has a delay, and a device unless it is the cable."""
        try:
            data, (entrance, *_) = source.recvfrom(FRAME_BYTES_MAX)
        except OSError:  # The virtio header cannot describe this kind of offload, so the packet is lost.
            return []
        frame = frames.Frame(data)
        device = ""
        if source is self._cable:
            device = self._exit_of(frame)
            if not device:  # The cable's own ends look for routers and neighbours.
                return []
        elif self._ports is not None and entrance not in self._ports:
            return []
        elif self._is_for_pods and frame.destination_port >= FIRST_SPARED_PORT:
            return [(0.0, frame, "")]
        arrivals = self._degrade(frame)
        # A reset for the sender must come in again, so that the machine translates its addresses back.
        return [(delay_s, each, device if each.receiver == frame.receiver else "") for delay_s, each in arrivals]

    def _exit_of(self, frame: frames.Frame) -> str:
        """Return the device that a redirected frame was about to leave by. The kernel knows its receiver there."""
        is_multicast = frame.receiver[0] & 1
        if not is_multicast and frame.receiver not in self._exits:
            devices = dict(socket.if_nameindex())
            with contextlib.suppress(OSError), Netlink() as netlink:  # The machine may be losing its power.
                self._exits = {address: devices.get(index, "") for address, index in netlink.neighbours().items()}
        return "" if is_multicast else self._exits.get(frame.receiver, "")

    def _send(self, frame: frames.Frame, device: str) -> int:
        try:
            if device:
                self._cable.sendto(frame.data, (device, 0))
            else:
                addressed = frame.addressed_to(self._router) if self._router else frame
                self._cable.send(addressed.sent_by(self._mac_address))
        except OSError:
            self._exits = {}
            self.counts["loss"] += 1
        return len(frame.data)
