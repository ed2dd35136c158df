"""The userspace back-end, for machines without iptables: service addresses become this machine's own, and their ports
are relayed.

A cluster address is put on the loopback interface, so that pods (which route through this machine) and the machine
itself reach a listener there. TCP connections and UDP flows are relayed to one endpoint each, in turn, or by the
client's address for ClientIP affinity. They keep the client pod's source address.
"""

import asyncio
import ipaddress
import itertools
import socket
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import cast

from kubette.component_base import logs
from kubette.kube_proxy import in_name_of
from kubette.kube_proxy.change_tracker import Endpoint, ServicePort
from kubette.program_options.kube_proxy.node_port_addresses import EVERY
from kubette.stdx import derived, ip_family, own_addresses, transports
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.ip_family import Family
from kubette.stdx.netlink import LOOPBACK, Netlink
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

_CHUNK = 65536
_CONNECT_TIMEOUT_S = 5.0
_UDP_IDLE_S = 60.0
_UDP_FLOWS_MAX = 4096

Where = tuple[str, str, int]  # protocol, address, port


@dataclass(frozen=True, slots=True)
class _Wanted:
    """Says where the connections of one port go, and which clients may connect."""

    endpoints: tuple[Endpoint, ...] = ()
    affinity_s: int = 0
    clients: tuple[str, ...] = ()  # networks that may connect; empty allows all
    keeps_source: bool = False  # for endpoints of this machine: pods see the client's own address


class _Target:
    """The endpoints of one port, replaced when they change; connections in progress keep theirs."""

    def __init__(self, network: "_PodNetwork") -> None:
        self._network = network
        self.wanted = _Wanted()
        self._turn = itertools.count()
        self._sticky = derived.Dict[str, tuple[Endpoint, float]]()

    def candidates(self, client: str) -> list[Endpoint]:
        """Return the endpoints for a client, in the order in which to try them."""
        endpoints = self.wanted.endpoints
        affinity_s = self.wanted.affinity_s
        if not endpoints or not self._may_connect(client):
            return []
        now = SYSTEM_CLOCK.monotonic()
        start = next(self._turn) % len(endpoints)
        order = [*endpoints[start:], *endpoints[:start]]
        if affinity_s:
            held = self._sticky.get(client)
            if held is not None and held[0] in order and now - held[1] < affinity_s:
                order.remove(held[0])
                order.insert(0, held[0])
            self._sticky[client] = (order[0], now)
            if len(self._sticky) > _UDP_FLOWS_MAX:
                self._sticky.pop(next(iter(self._sticky)))
        return order

    def _may_connect(self, client: str) -> bool:
        return not self.wanted.clients or any(_is_in(client, each) for each in self.wanted.clients)

    def socket(self, kind: int, client: str, endpoint: Endpoint) -> socket.socket:
        """Open a socket for an endpoint, with the client's address as its source if the responses will pass here.

        They do not if the endpoint is the client itself, or is this machine, which responds to the client directly.
        """
        if client != endpoint.address and self._network.is_transparent and not self._network.is_own(endpoint.address):
            if self._network.has(client) or (self.wanted.keeps_source and not self._network.is_own(client)):
                return in_name_of.open_socket(kind, client)
        return socket.socket(ip_family.of(endpoint.address).number, kind | socket.SOCK_NONBLOCK)


class _PodNetwork:
    """Describes this machine's pod network to the relays."""

    def __init__(self) -> None:
        self.cidr = ""
        self.is_transparent = False

    def has(self, address: str) -> bool:
        return bool(self.cidr) and _is_in(address, self.cidr) and not self.is_own(address)

    def is_own(self, address: str) -> bool:
        """Return whether the address belongs to this machine. A plain bind succeeds only for such an address."""
        with socket.socket(ip_family.of(address).number, socket.SOCK_DGRAM) as probe:
            try:
                probe.bind((address, 0))
            except OSError:
                return False
        return True


def _is_in(address: str, cidr: str) -> bool:
    return ipaddress.ip_address(address) in ipaddress.ip_network(cidr)


class _TcpListener:
    def __init__(self, target: _Target, scope: Scope) -> None:
        self._target = target
        self._scope = scope
        self._server: asyncio.Server | None = None

    async def start(self, address: str, port: int) -> None:
        self._server = await asyncio.start_server(self._serve, address, port, reuse_address=True)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        peer = writer.get_extra_info("peername")
        if peer is None:  # The client has reset the connection already.
            writer.close()
            return
        client = peer[0]
        for endpoint in self._target.candidates(client):
            try:
                there, back = await self._open(client, endpoint)
            except (OSError, TimeoutError):
                continue
            except asyncio.CancelledError:
                break  # the process ends; asyncio would report a cancelled task of its server as a fault
            try:
                await asyncio.gather(_copy(reader, writer, back), _copy(there, back, writer))
            finally:
                back.close()
                writer.close()
            return
        transports.reset(writer.transport)  # A REJECT rule would respond in the same way.

    async def _open(self, client: str, endpoint: Endpoint) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        sock = self._target.socket(socket.SOCK_STREAM, client, endpoint)
        try:
            async with asyncio.timeout(_CONNECT_TIMEOUT_S):
                await asyncio.get_running_loop().sock_connect(sock, (endpoint.address, endpoint.port))
            return await asyncio.open_connection(sock=sock)
        except BaseException:
            sock.close()
            raise

    def close(self) -> None:
        if self._server is not None:
            self._server.close()


async def _copy(reader: asyncio.StreamReader, source: asyncio.StreamWriter, target: asyncio.StreamWriter) -> None:
    """Copy one direction until it ends. `source` is the connection of `reader`. A reset of either is passed on."""
    try:
        while data := await reader.read(_CHUNK):
            transports.write(target, data)
            await target.drain()
        transports.check_end(source.transport)
        transports.write_eof(target)
    except OSError:
        transports.reset(source.transport)
        transports.reset(target.transport)


@dataclass(slots=True)
class _Flow:
    sock: socket.socket
    endpoint: Endpoint
    used_at: float = 0.0


class _UdpListener(asyncio.DatagramProtocol):
    """Relays UDP. Each flow has its own socket to its endpoint, and is dropped when it is idle."""

    def __init__(self, target: _Target) -> None:
        self._target = target
        self._flows: dict[tuple[str, int], _Flow] = {}
        self.transport: asyncio.DatagramTransport | None = None

    async def start(self, address: str, port: int) -> None:
        loop = asyncio.get_running_loop()
        await loop.create_datagram_endpoint(lambda: self, sock=own_addresses.datagram_socket(address, port))

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.DatagramTransport, transport)  # uvloop's transport is not a subclass of it.

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        if addr in self._flows and self._flows[addr].endpoint not in self._target.wanted.endpoints:
            self._forget(addr)
        try:
            if flow := self._flows.get(addr) or self._open(addr):
                flow.used_at = SYSTEM_CLOCK.monotonic()
                flow.sock.send(data)
        except OSError as error:
            log.v(2, "Could not reach an endpoint", err=error, client=addr[0])  # The client asks again.

    def _open(self, addr: tuple[str, int]) -> _Flow | None:
        """Open a flow without waiting, or the client's next datagram would open a second one. Raises OSError."""
        self._expire()
        candidates = self._target.candidates(addr[0])
        if not candidates:
            return None
        endpoint = candidates[0]
        sock = self._target.socket(socket.SOCK_DGRAM, addr[0], endpoint)
        try:
            sock.connect((endpoint.address, endpoint.port))
        except OSError:
            sock.close()
            raise
        asyncio.get_running_loop().add_reader(sock, self._pass_back, sock, addr)
        self._flows[addr] = _Flow(sock, endpoint)
        return self._flows[addr]

    def _pass_back(self, sock: socket.socket, addr: tuple[str, int]) -> None:
        assert self.transport is not None, "a flow begins with a datagram of the transport"
        try:
            self.transport.sendto(sock.recv(_CHUNK), addr)
        except BlockingIOError:
            pass
        except OSError:  # Nothing listens at the endpoint. uvloop stops watching a socket after such an error.
            self._forget(addr)

    def _expire(self) -> None:
        now = SYSTEM_CLOCK.monotonic()
        for addr, flow in list(self._flows.items()):
            if now - flow.used_at > _UDP_IDLE_S or len(self._flows) > _UDP_FLOWS_MAX:
                self._forget(addr)

    def _forget(self, addr: tuple[str, int]) -> None:
        with self._flows.pop(addr).sock as sock:
            asyncio.get_running_loop().remove_reader(sock)

    def close(self) -> None:
        for addr in list(self._flows):
            self._forget(addr)
        if self.transport is not None:
            self.transport.close()


class Userspace:
    """The userspace backend. It opens and closes a listener for each address and port as Services change."""

    def __init__(self, scope: Scope, family: Family) -> None:
        self._family = family
        self._scope = scope
        self._listeners: dict[Where, _TcpListener | _UdpListener] = {}
        self._targets: dict[Where, _Target] = {}
        self._addresses: set[str] = set()
        self._network = _PodNetwork()
        self._node_ports: set[Where] = set()

    def relays(self) -> dict[str, list[str]]:
        """Return the endpoints of each listener, under a key such as `tcp 10.96.0.1:443`, or `tcp :30080` for a node
        port. In the other modes the kernel has this information.
        """
        relays = {}
        for where, target in self._targets.items():
            if where not in self._listeners:
                continue
            protocol, address, port = where
            shown_address = "" if where in self._node_ports else address
            relays[f"{protocol} {ip_family.host_port(shown_address, port)}"] = list(map(str, target.wanted.endpoints))
        return relays

    def forget_written(self) -> None:
        """Do nothing. The relays are sockets of this process, so nobody else can have deleted them."""

    async def prepare(self) -> None:
        try:
            await asyncio.to_thread(in_name_of.prepare, self._family)
            self._network.is_transparent = True
        except OSError as error:
            log.warning("Could not prepare relaying in the name of clients: pods see this machine's address", err=error)

    async def apply(
        self, ports: Sequence[ServicePort], pod_network: str = "", node_port_ips: tuple[str, ...] = EVERY
    ) -> None:
        self._network.cidr = pod_network
        if node_port_ips == EVERY:
            node_port_ips = (self._family.any_address,)
        wanted: dict[Where, _Wanted] = {}
        for port in ports:
            if port.protocol == "sctp":
                continue  # There is no relay for it, and a UDP listener would take the port of a UDP Service.
            external = _Wanted(port.external_endpoints, port.affinity_s, keeps_source=port.external_local)
            wanted[port.protocol, port.cluster_ip, port.port] = _Wanted(port.endpoints, port.affinity_s)
            for address in port.external_ips:
                wanted[port.protocol, address, port.port] = external
            for address in port.load_balancer_ips:
                wanted[port.protocol, address, port.port] = replace(external, clients=port.source_ranges)
            for address in node_port_ips if port.node_port else ():
                wanted[port.protocol, address, port.node_port] = external
        self._node_ports = {(port.protocol, address, port.node_port) for port in ports for address in node_port_ips}
        for where in [w for w in self._listeners if w not in wanted]:
            self._listeners.pop(where).close()
            del self._targets[where]
        await self._own_addresses({w[1] for w in wanted} - set(node_port_ips))
        for where, each in wanted.items():
            target = self._targets.setdefault(where, _Target(self._network))
            target.wanted = each
            if where not in self._listeners:
                await self._listen(where, target)

    async def _listen(self, where: Where, target: _Target) -> None:
        protocol, address, port = where
        listener = _TcpListener(target, self._scope) if protocol == "tcp" else _UdpListener(target)
        try:
            await listener.start(address, port)
        except OSError as error:
            log.error("Failed to listen for a service", err=error, protocol=protocol, address=address, port=port)
            return
        self._listeners[where] = listener

    async def _own_addresses(self, wanted: set[str]) -> None:
        """Add the Service addresses to the loopback interface, and remove those that are no longer used."""
        if wanted == self._addresses:
            return
        await asyncio.to_thread(_change_addresses, self._addresses - wanted, wanted - self._addresses)
        self._addresses = wanted

    async def cleanup(self) -> None:
        """Remove the addresses, routes and rules. Everything else ends with the process."""
        await self._own_addresses(set())
        await asyncio.to_thread(in_name_of.undo, self._family)


def _change_addresses(gone: set[str], new: set[str]) -> None:
    """Change the loopback addresses. The netlink client is synchronous, because uvloop has no netlink sockets."""
    with Netlink() as netlink:
        for address in sorted(gone):
            netlink.delete_address(LOOPBACK, address, ip_family.of(address).bits)
        for address in sorted(new):
            netlink.add_address(LOOPBACK, address, ip_family.of(address).bits)
