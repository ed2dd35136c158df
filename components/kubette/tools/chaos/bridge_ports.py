"""Drops or degrades the frames that `port_filter` selects at a bridge's ports. Call these in its network namespace.

They are traffic filters, because nf_tables sees a bridged frame's exit only in its bridge family, which WSL 2 lacks, or
from Linux 5.16 on. A filter stays on a port that is down. Functions raise OSError and ChaosError.
"""

import contextlib
import random
import socket
import struct
from collections.abc import Collection, Mapping

from kubette.kernel import bpf, offloads
from kubette.machines.isolation import network
from kubette.stdx.netlink import Netlink, TrafficFilter
from kubette.tools.chaos import frames, port_filter, wire
from kubette.tools.chaos.port_filter import Programs
from kubette.tools.chaos.request import Request

# These priorities are above those of `wire.redirect_marked`. No wire gets a frame that a partition drops.
_DROPPING = 0x8000
_DEGRADING = 0x8001
_AGEING_S = 300  # Linux's default
_PACKET_AUXDATA = 8
_AUXDATA = struct.Struct("=I12xHH")  # The status, and the VLAN tag's value and type.
_HAS_VLAN = 0x10
_TUNNEL_OFFLOADS = [f"tx-{kind}-segmentation" for kind in ("udp_tnl", "udp_tnl-csum", "ipxip4", "ipxip6", "gre")]
_SWITCH_MAC_ADDRESS = network.hardware_address(network.BRIDGE_MAC_ADDRESS)


def of_machines() -> dict[str, int]:
    """Return the indexes of the switch's ports, by their names."""
    return {name: index for index, name in socket.if_nameindex() if name.removeprefix("port").isdecimal()}


def drop(number: int, programs: Programs) -> None:
    """Make the fault with this number drop these frames, and no others."""
    with Netlink() as netlink:
        for device, program in programs.items():
            with wire.filtering():
                netlink.drop_frames(_filter(netlink, device, _DROPPING, number), program)
    remove_filters(number, kept=programs)


def remove_filters(number: int, kept: Collection[int] = ()) -> None:
    with Netlink() as netlink:
        for device, _ in socket.if_nameindex():
            for priority in () if device in kept else (_DROPPING, _DEGRADING):
                with wire.filtering():
                    netlink.delete_filter(_filter(netlink, device, priority, number))


def _filter(netlink: Netlink, device: int, priority: int, number: int) -> TrafficFilter:
    # A frame for the switch itself leaves by no port, and enters the bridge's own device instead.
    return TrafficFilter(device, priority, 1 + number, is_ingress=device == netlink.index(network.BRIDGE))


def stop_learning(mac_addresses: Mapping[int, bytes]) -> None:
    """Make the switch flood every frame, unless it is for one of these addresses, which are given by their ports.

    In a split brain, each side has VRRP's virtual MAC address. A bridge remembers only the port that has used it last,
    so one side's clients would lose the master on their own side.
    """
    with Netlink() as netlink:
        for port, address in mac_addresses.items():
            with wire.filtering():
                netlink.pin_to_port(port, address)
        netlink.set_ageing(netlink.existing_index(network.BRIDGE), 0)


def resume_learning() -> None:
    """Undo `stop_learning`, unless another partition still needs it. This does nothing in a machine."""
    with Netlink() as netlink:
        bridge = netlink.index(network.BRIDGE)
        if bridge is not None and not any(netlink.has_filter(port, _DROPPING) for port in of_machines().values()):
            netlink.set_ageing(bridge, _AGEING_S)
            netlink.unpin_from_ports()


def remove_cables(number: int, kept: Collection[str] = ()) -> None:
    with Netlink() as netlink:
        for _, name in socket.if_nameindex():
            if name.startswith(f"wire{number:06x}.") and name not in kept:
                netlink.delete(name)


class PortWire(wire.Carrier):
    """A bad link that takes frames as they leave a bridge, and sends them on unchanged through the same port.

    Each port has a cable of its own, because a redirected frame does not say where it was going.
    """

    def __init__(self, number: int, link: Request, dice: random.Random) -> None:
        self._number = number
        self._socket = wire.packet_socket()
        super().__init__(link, dice, [self._socket])
        self._exits: dict[str, str] = {}  # maps each cable to the device that its frames go on by
        self._to_switch = ""
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, struct.pack("=I", port_filter.CARRIED))
        self._socket.setsockopt(wire.SOL_PACKET, _PACKET_AUXDATA, 1)
        bpf.filter_packets(self._socket, port_filter.entering([]))
        bpf.bind_to_all_devices(self._socket)

    def take(self, programs: Programs) -> None:
        """Take these frames from now on, and no others."""
        devices = dict(socket.if_nameindex())
        exits = {}
        plugs = {}
        with Netlink() as netlink:
            for device in programs.keys() & devices.keys():
                cable, plugs[device] = self._lay_cable(netlink, device)
                exits[cable] = devices[device]
            if bridge := netlink.index(network.BRIDGE):
                self._connect_to_switch(netlink, bridge)
                exits[self._to_switch] = self._to_switch
            self._exits = exits
            bpf.filter_packets(self._socket, port_filter.entering(map(netlink.existing_index, exits)))
            for device, plug in plugs.items():
                with wire.filtering():
                    netlink.redirect_frames(_filter(netlink, device, _DEGRADING, self._number), programs[device], plug)
        remove_filters(self._number, kept=programs)
        remove_cables(self._number, kept=exits)

    def _lay_cable(self, netlink: Netlink, device: int) -> tuple[str, int]:
        """Return the name of the cable's end at which the wire listens, and the index of its other end."""
        suffix = f"{self._number:06x}.{device & 0xFFFF:x}"
        cable = f"wire{suffix}"
        plug = f"plug{suffix}"
        if netlink.index(cable) is None:
            netlink.add_veth(cable, plug)
            # A virtio header cannot say how to split a large packet in a tunnel, so the kernel must do that first.
            offloads.disable(plug, _TUNNEL_OFFLOADS)
            for end in (cable, plug):
                network.write_sysctls({f"ipv6/conf/{end}/disable_ipv6": "1"})  # It would send frames of its own.
                netlink.set_up(netlink.existing_index(end))
            # The socket sees a frame before this filter does. The kernel must not also respond to it.
            with wire.filtering():
                entering = TrafficFilter(netlink.existing_index(cable), _DROPPING, is_ingress=True)
                netlink.drop_frames(entering, port_filter.everything())
        return cable, netlink.existing_index(plug)

    def _connect_to_switch(self, netlink: Netlink, bridge: int) -> None:
        """Let the switch receive what is sent back through the bridge's cable."""
        self._to_switch, plug = self._lay_cable(netlink, bridge)
        netlink.set_hardware_address(plug, _SWITCH_MAC_ADDRESS)
        with wire.filtering():
            entering = TrafficFilter(plug, _DEGRADING, is_ingress=True)
            netlink.redirect_frames(entering, port_filter.everything(), bridge, is_received=True)

    def _receive(self, source: socket.socket) -> list[tuple[float, frames.Frame, str]]:
        try:
            data, notes, _, (cable, *_) = source.recvmsg(wire.FRAME_BYTES_MAX, socket.CMSG_SPACE(_AUXDATA.size))
        except OSError:  # The virtio header cannot describe this kind of offload, so the packet is lost.
            return []
        frame = frames.Frame(data)
        status, tag, tag_type = _AUXDATA.unpack(notes[0][2])  # The kernel has taken the tag out of the frame.
        arrivals = []
        for delay_s, each in self._degrade(frame):
            device = self._exits.get(cable, "") if each.receiver == frame.receiver else self._way_back(each)
            arrivals.append((delay_s, each.tagged(tag_type, tag) if status & _HAS_VLAN else each, device))
        return arrivals

    def _way_back(self, reset: frames.Frame) -> str:
        """Return the device for a reset that goes to the sender. A pod gets its reset from its peer instead."""
        return self._to_switch if reset.receiver == _SWITCH_MAC_ADDRESS else network.BRIDGE

    def _send(self, frame: frames.Frame, device: str) -> int:
        with contextlib.suppress(OSError):  # The port may be down or gone, and then nobody waits for the frame.
            self._socket.sendto(frame.data, (device, frame.ether_type))
        return len(frame.data)
