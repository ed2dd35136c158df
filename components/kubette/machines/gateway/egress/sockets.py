"""Passes streams and datagrams between sockets of the switch's network and sockets of the host's."""

import asyncio
import concurrent.futures
import contextlib
import socket
from collections.abc import Awaitable, Callable

from kubette.machines.gateway.egress.packets import Address
from kubette.stdx import ip_family, tasks, tcp_keepalive, transports
from kubette.stdx.ready import readable

CHUNK_BYTES = 1 << 16  # more than any datagram
CONNECTIONS_MAX = 4096  # The limit for each listener. Further connections are closed.
FLOWS_MAX = 1024  # The limit on UDP flows for each listener. The flow that was idle longest is evicted.
FLOW_IDLE_S = 120.0  # as the kernel's connection tracking
KEEP_ALIVE_S = 120  # A machine that loses power does not close its connections.
_KEEP_ALIVE_INTERVAL_S = 75  # Linux's default
ACCEPT_PAUSE_S = 0.1


class Host:
    """Opens sockets in the thread that stayed in the host's network. A socket keeps the namespace of its creator."""

    def __init__(self, thread: concurrent.futures.Executor) -> None:
        self.thread = thread

    async def connect(self, kind: socket.SocketKind, address: Address) -> socket.socket:
        loop = asyncio.get_running_loop()
        sock = await loop.run_in_executor(self.thread, socket.socket, ip_family.of(address[0]).number, kind)
        try:
            sock.setblocking(False)
            await loop.sock_connect(sock, address)
        except BaseException:
            sock.close()
            raise
        return sock


def bound(kind: socket.SocketKind, address: Address) -> socket.socket:
    """Return a bound socket on the switch. It is transparent, so it may use an address that is not local."""
    sock = socket.socket(ip_family.of(address[0]).number, kind | socket.SOCK_NONBLOCK)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
        sock.bind(address)
        if kind == socket.SOCK_STREAM:
            sock.listen(CONNECTIONS_MAX)
    except OSError:
        sock.close()
        raise
    return sock


async def accept_each(listener: socket.socket, serve: Callable[[socket.socket], Awaitable[None]]) -> None:
    """Serve connections until cancelled. A connection is reset if serving it fails."""
    connections: set[socket.socket] = set()

    async def attend(connection: socket.socket) -> None:
        with connection:
            try:
                await serve(connection)
            except OSError:
                transports.reset_at_close(connection)
            connections.remove(connection)

    async with tasks.Scope() as scope:
        while True:
            await readable(listener)
            try:
                connection, _ = listener.accept()
            except OSError:  # out of descriptors, or it was reset while it waited
                await asyncio.sleep(ACCEPT_PAUSE_S)
                continue
            if len(connections) >= CONNECTIONS_MAX:
                connection.close()
                continue
            connection.setblocking(False)
            connections.add(connection)
            scope.start(attend(connection))


async def splice(inside: socket.socket, outside: socket.socket) -> None:
    """Copy both ways until both end. A reset is passed on, so that half a response does not look complete."""
    tcp_keepalive.enable(inside, KEEP_ALIVE_S, _KEEP_ALIVE_INTERVAL_S)
    try:
        async with asyncio.TaskGroup() as group:
            group.create_task(_copy(inside, outside))
            group.create_task(_copy(outside, inside))
    except* OSError:
        transports.reset_at_close(inside)
        transports.reset_at_close(outside)


async def _copy(source: socket.socket, target: socket.socket) -> None:
    loop = asyncio.get_running_loop()
    target.setsockopt(socket.SOL_TCP, socket.TCP_NODELAY, 1)
    while data := await loop.sock_recv(source, CHUNK_BYTES):
        await loop.sock_sendall(target, data)
    target.shutdown(socket.SHUT_WR)


class Flows:
    """Keeps two connected UDP sockets for each pair of client and destination, until the pair is idle."""

    def __init__(self, host: Host, scope: tasks.Scope) -> None:
        self._host = host
        self._scope = scope
        # The most recently active flow comes last.
        self._flows: dict[tuple[Address, Address], tuple[socket.socket, asyncio.Task[None]]] = {}

    async def send(self, data: bytes, client: Address, called: Address, target: Address) -> None:
        """Forward a datagram from the listener, and open its flow. Later ones arrive at the flow's own socket."""
        key = client, called
        with contextlib.suppress(OSError):  # a datagram may be lost
            if key not in self._flows:
                outside = await self._host.connect(socket.SOCK_DGRAM, target)
                if len(self._flows) >= FLOWS_MAX:
                    self._flows.pop(next(iter(self._flows)))[1].cancel()
                self._flows[key] = outside, self._scope.start(self._carry(client, called, outside))
            self._flows[key][0].send(data)

    async def _carry(self, client: Address, called: Address, outside: socket.socket) -> None:
        key = client, called
        # This includes TimeoutError.
        with contextlib.suppress(OSError), outside, bound(socket.SOCK_DGRAM, called) as inside:
            inside.connect(client)
            while True:
                async with asyncio.timeout(FLOW_IDLE_S):
                    await readable(inside, outside)
                self._flows[key] = self._flows.pop(key)
                with contextlib.suppress(BlockingIOError):
                    inside.send(outside.recv(CHUNK_BYTES))
                with contextlib.suppress(BlockingIOError):
                    data, sender = inside.recvfrom(CHUNK_BYTES)
                    if sender == client:  # Another client's datagram may have arrived between bind and connect.
                        outside.send(data)
        del self._flows[key]
