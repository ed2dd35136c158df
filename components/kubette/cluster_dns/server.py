"""The sockets: DNS over UDP and TCP."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Any, Protocol

from kubette.component_base.run import StartupError
from kubette.stdx import ip_family, own_addresses, system_errors
from kubette.stdx.tasks import Scope

_TCP_IDLE_S = 10.0
_IN_FLIGHT_MAX = 4096  # Further queries are dropped, and their clients retry.


class Resolver(Protocol):
    async def resolve(self, wire: bytes, *, tcp: bool, client: str = "") -> bytes | None: ...


class _Udp(asyncio.DatagramProtocol):
    def __init__(self, resolver: Resolver, scope: Scope) -> None:
        self._resolver = resolver
        self._scope = scope
        self._in_flight = 0
        self._transport: Any = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        if self._in_flight < _IN_FLIGHT_MAX:
            self._in_flight += 1
            self._scope.start(self._answer(data, addr), "dns query")

    async def _answer(self, data: bytes, addr: tuple[str, int]) -> None:
        try:
            reply = await self._resolver.resolve(data, tcp=False, client=f"{addr[0]}:{addr[1]}")
            if reply is not None:
                self._transport.sendto(reply, addr)
        finally:
            self._in_flight -= 1


async def _serve_tcp(resolver: Resolver, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    peer = writer.get_extra_info("peername") or ("", 0)
    client = ip_family.host_port(peer[0], peer[1])
    try:
        while True:
            async with asyncio.timeout(_TCP_IDLE_S):
                length = int.from_bytes(await reader.readexactly(2), "big")
                reply = await resolver.resolve(await reader.readexactly(length), tcp=True, client=client)
            # The client may reset the connection during the lookup, and uvloop then raises on a write.
            if reply is None or writer.is_closing():
                break
            writer.write(len(reply).to_bytes(2, "big") + reply)
            await writer.drain()
    except (asyncio.IncompleteReadError, OSError, TimeoutError):
        pass
    finally:
        writer.close()


@contextlib.asynccontextmanager
async def serving(resolver: Resolver, scope: Scope, host: str, port: int) -> AsyncIterator[None]:
    """Answer on UDP and TCP while the block runs."""
    loop = asyncio.get_running_loop()
    with contextlib.ExitStack() as stack:
        # A reload may move the server from all addresses to one of them. Both are bound for a moment.
        try:
            hosts = own_addresses.listen_hosts(host)
            for address in hosts:
                sock = own_addresses.datagram_socket(address, port, is_shared=True)
                transport, _ = await loop.create_datagram_endpoint(lambda: _Udp(resolver, scope), sock=sock)
                stack.callback(transport.close)
            server = await asyncio.start_server(lambda r, w: _serve_tcp(resolver, r, w), hosts, port, reuse_port=True)
            stack.callback(server.close)
        except OSError as error:
            raise StartupError(
                f"listen tcp {ip_family.host_port(host, port)}: bind: {system_errors.cause(error)}"
            ) from error
        yield
