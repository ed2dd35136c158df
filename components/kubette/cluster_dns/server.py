"""The sockets: DNS over UDP and TCP."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Coroutine
from typing import Any, Protocol

from kubette.component_base.run import StartupError
from kubette.stdx import ip_family, own_addresses, system_errors
from kubette.stdx.tasks import Scope

_TCP_IDLE_S = 10.0
_GRACE_S = 5.0  # CoreDNS waits this long for the queries of a server that it stops.
_IN_FLIGHT_MAX = 4096  # Further queries are dropped, and their clients retry.


class Resolver(Protocol):
    async def resolve(self, wire: bytes, *, tcp: bool, client: str = "") -> bytes | None: ...


class _Work:
    """The tasks of one address, each of which serves a UDP query or a TCP connection."""

    def __init__(self, scope: Scope) -> None:
        self.is_stopping = False
        self.idle: set[asyncio.StreamWriter] = set()  # the connections that wait for a query
        self._scope = scope
        self._tasks: set[asyncio.Task[None]] = set()

    def start(self, work: Coroutine[object, None, None]) -> None:
        task = self._scope.start(work, "dns query")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def finish(self) -> None:
        """Take no more queries, and give those that have begun their grace period."""
        self.is_stopping = True
        for writer in self.idle:
            writer.close()
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=_GRACE_S)
        for task in self._tasks:
            task.cancel()


class _Udp(asyncio.DatagramProtocol):
    def __init__(self, resolver: Resolver, work: _Work) -> None:
        self._resolver = resolver
        self._work = work
        self._in_flight = 0
        self._transport: Any = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        if self._in_flight < _IN_FLIGHT_MAX and not self._work.is_stopping:
            self._in_flight += 1
            self._work.start(self._answer(data, addr))

    async def _answer(self, data: bytes, addr: tuple[str, int]) -> None:
        try:
            reply = await self._resolver.resolve(data, tcp=False, client=f"{addr[0]}:{addr[1]}")
            if reply is not None and not self._transport.is_closing():
                self._transport.sendto(reply, addr)
        finally:
            self._in_flight -= 1


async def _serve_tcp(
    resolver: Resolver, work: _Work, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    peer = writer.get_extra_info("peername") or ("", 0)
    client = ip_family.host_port(peer[0], peer[1])
    try:
        while not work.is_stopping:
            async with asyncio.timeout(_TCP_IDLE_S):
                work.idle.add(writer)
                length = int.from_bytes(await reader.readexactly(2), "big")
                query = await reader.readexactly(length)
                work.idle.discard(writer)
                reply = await resolver.resolve(query, tcp=True, client=client)
            # The client may reset the connection during the lookup, and uvloop then raises on a write.
            if reply is None or writer.is_closing():
                break
            writer.write(len(reply).to_bytes(2, "big") + reply)
            await writer.drain()
    except (asyncio.IncompleteReadError, OSError, TimeoutError):
        pass
    finally:
        work.idle.discard(writer)
        writer.close()


@contextlib.asynccontextmanager
async def serving(resolver: Resolver, scope: Scope, host: str, port: int) -> AsyncIterator[None]:
    """Answer on UDP and TCP while the block runs, and then finish the queries that have begun."""
    loop = asyncio.get_running_loop()
    work = _Work(scope)

    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        work.start(_serve_tcp(resolver, work, reader, writer))

    with contextlib.ExitStack() as stack:
        # A reload may move the server from all addresses to one of them. Both are bound for a moment.
        try:
            hosts = own_addresses.listen_hosts(host)
            for address in hosts:
                sock = own_addresses.datagram_socket(address, port, is_shared=True)
                transport, _ = await loop.create_datagram_endpoint(lambda: _Udp(resolver, work), sock=sock)
                stack.callback(transport.close)
            server = await asyncio.start_server(accept, hosts, port, reuse_port=True)
            stack.callback(server.close)
        except OSError as error:
            raise StartupError(
                f"listen tcp {ip_family.host_port(host, port)}: bind: {system_errors.cause(error)}"
            ) from error
        yield
        server.close()
        await work.finish()
