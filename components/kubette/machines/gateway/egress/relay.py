"""The egress backend that needs no external program.

The switch's kernel terminates TCP and UDP for any destination address, and the gateway opens the same connection from
the host. The default route is a veth pair with both ends on the switch. Packets that arrive there are treated as local,
and go to two listeners (TPROXY). A SYN is held back until the host's own `connect` has finished. So a port that is
closed or silent looks the same to a pod.
"""

import asyncio
import contextlib
import socket
from collections.abc import Callable

from kubette.kernel import bpf
from kubette.machines.gateway.egress import sockets, uplink
from kubette.machines.gateway.egress.packets import Address, Syn
from kubette.machines.isolation import network
from kubette.stdx import nftables as nft
from kubette.stdx import tasks
from kubette.stdx.ready import readable

FAR_END = "outside0"
# Both ends have this address, because without ARP a packet goes to its sender's MAC address.
MAC_ADDRESS = "02:6b:00:a8:38:01"
LISTENER = ("127.0.0.1", 1)
ROUTING_TABLE = 100
ADMITTED = 1  # the mark of a SYN that has been released
CONNECT_TIMEOUT_S = 30.0  # A client that waits longer retransmits its SYN, which starts a new attempt.
HANDSHAKE_TIMEOUT_S = 10.0
CONNECTING_MAX = 1024  # Further SYNs are dropped.
_ETH_P_IP = 0x0800
_IP_ORIGDSTADDR = 20
_RULE_PRIORITY = 32000  # before the kernel's rule for the main table
_SYN = 0x02
_ACK = 0x10
# Classic BPF: operation, lines to skip if true, if false, operand.
_UNMARKED_SYNS = (
    (0x20, 0, 0, 0xFFFFF014),  # the mark
    (0x15, 0, 9, 0),
    (0x30, 0, 0, 9),  # the protocol
    (0x15, 0, 7, socket.IPPROTO_TCP),
    (0x28, 0, 0, 6),  # the offset of a fragment
    (0x45, 5, 0, 0x1FFF),
    (0xB1, 0, 0, 0),  # the length of the IP header
    (0x50, 0, 0, 13),  # TCP's flags
    (0x54, 0, 0, _SYN | _ACK),
    (0x15, 0, 1, _SYN),
    (0x06, 0, 0, 0xFFFF),  # take it
    (0x06, 0, 0, 0),
)


def _lay_cable() -> None:
    # Otherwise the kernel would look up a packet's socket before the veth pair, and it does not forward a packet that
    # has a socket.
    network.write_sysctls({"ipv4/ip_early_demux": "0"})
    batch = nft.Batch(uplink.TABLE)
    batch.replace_table()
    batch.chain("outside")
    batch.rule("outside", nft.tcp_flags(_SYN | _ACK, _SYN), nft.mark(), nft.equals(bytes(4)), nft.verdict(nft.DROP))
    for protocol in ("TCP", "UDP"):
        batch.rule(
            "outside",
            nft.protocol(),
            nft.equals(nft.PROTOCOLS[protocol]),
            nft.hand_to(*LISTENER),
            nft.verdict(nft.ACCEPT),
        )
    batch.rule("outside", nft.verdict(nft.DROP), comment="or the switch would answer every ping")
    batch.hooked_chain("prerouting", nft.PREROUTING, nft.FILTER)
    batch.rule("prerouting", nft.comes_by(FAR_END), nft.jump("outside"))
    batch.commit()
    with uplink.netlink() as netlink:
        netlink.add_veth(uplink.DEVICE, FAR_END, "/proc/thread-self/ns/net")
        near = socket.if_nametoindex(uplink.DEVICE)
        far = socket.if_nametoindex(FAR_END)
        netlink.disable_arp(near)
        for index in (near, far):
            netlink.set_hardware_address(index, network.hardware_address(MAC_ADDRESS))
            netlink.set_up(index)
        # rp_filter drops all packets on a device without an address.
        netlink.add_address(far, uplink.ROUTER, 32)
        netlink.add_local_route("0.0.0.0", 0, ROUTING_TABLE)
        netlink.route_by_table(FAR_END, ROUTING_TABLE, _RULE_PRIORITY)
        netlink.add_route("0.0.0.0", 0, near)


def _first_packets() -> socket.socket:
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    bpf.filter_packets(sock, _UNMARKED_SYNS)
    sock.bind((FAR_END, _ETH_P_IP))
    return sock


class _Connections:
    """Holds back each SYN until the host has connected, and then joins the two sockets."""

    def __init__(self, host: sockets.Host, scope: tasks.Scope, raw: socket.socket) -> None:
        self._host = host
        self._scope = scope
        self._raw = raw
        # Maps source and destination to the host's socket and its deadline, or to None while it connects.
        self._waiting: dict[tuple[Address, Address], tuple[socket.socket, asyncio.TimerHandle] | None] = {}

    async def watch(self, first_packets: socket.socket) -> None:
        while True:
            try:
                syn = Syn(await asyncio.get_running_loop().sock_recv(first_packets, sockets.CHUNK_BYTES))
            except ValueError:
                continue
            key = syn.source, syn.destination
            if self._waiting.get(key):
                self._send(syn.again(), syn.destination)
            elif key not in self._waiting and len(self._waiting) < CONNECTING_MAX:
                self._waiting[key] = None
                self._scope.start(self._connect(syn))

    async def _connect(self, syn: Syn) -> None:
        key = syn.source, syn.destination
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                outside = await self._host.connect(socket.SOCK_STREAM, syn.destination)
        except OSError as error:
            del self._waiting[key]
            if not isinstance(error, TimeoutError):
                self._send(syn.refusal(error.errno), syn.source)
            return
        self._waiting[key] = (
            outside,
            asyncio.get_running_loop().call_later(HANDSHAKE_TIMEOUT_S, lambda: self._take(key).close()),
        )
        self._send(syn.again(), syn.destination)

    def _send(self, packet: bytes, to: Address) -> None:
        with contextlib.suppress(OSError):  # the client tries again
            self._raw.sendto(packet, to)

    def _take(self, key: tuple[Address, Address]) -> socket.socket:
        if not (found := self._waiting.get(key)):
            raise ConnectionAbortedError("the handshake came too late")
        del self._waiting[key]
        found[1].cancel()
        return found[0]

    async def serve(self, inside: socket.socket) -> None:
        with self._take((inside.getpeername(), inside.getsockname())) as outside:
            await sockets.splice(inside, outside)


async def _relay_datagrams(listener: socket.socket, flows: sockets.Flows) -> None:
    while True:
        await readable(listener)
        with contextlib.suppress(BlockingIOError):
            data, ((_, _, original),), _, client = listener.recvmsg(sockets.CHUNK_BYTES, socket.CMSG_SPACE(16))
            called = socket.inet_ntoa(original[4:8]), int.from_bytes(original[2:4])
            await flows.send(data, client, called, called)


async def carry(host: sockets.Host, ready: Callable[[], None]) -> None:
    """Relay egress traffic until cancelled. Raises OSError if the kernel lacks a feature."""
    await asyncio.to_thread(_lay_cable)
    with (
        sockets.bound(socket.SOCK_STREAM, LISTENER) as listener,
        sockets.bound(socket.SOCK_DGRAM, LISTENER) as datagrams,
        socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_RAW) as raw,
        _first_packets() as first_packets,
    ):
        raw.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, ADMITTED)
        datagrams.setsockopt(socket.SOL_IP, _IP_ORIGDSTADDR, 1)
        async with tasks.Scope() as scope:
            connections = _Connections(host, scope, raw)
            scope.start(connections.watch(first_packets))
            scope.start(sockets.accept_each(listener, connections.serve))
            scope.start(_relay_datagrams(datagrams, sockets.Flows(host, scope)))
            ready()
            await scope.wait()
