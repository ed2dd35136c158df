"""Serves one handler over TLS, with HTTP/2 and HTTP/1.1, and stops without cutting a request (Go's http.Server).

After `shut_down`, the port is closed and each connection ends as soon as it has no request. An HTTP/2 client learns
that from a GOAWAY, and an HTTP/1.1 client from the header `Connection: close`.
"""

import asyncio
import contextlib
import ssl
from collections.abc import AsyncIterator, Callable, Collection
from dataclasses import dataclass
from typing import cast

from aiohttp import web

from kubette.component_base.crypto import tls_port
from kubette.component_base.http import flushing, http2, http2_requests, http_server
from kubette.component_base.http.http2_frames import INADEQUATE_SECURITY
from kubette.component_base.http.http2_requests import Handle
from kubette.stdx import polling
from kubette.stdx.tasks import Scope

NEW_S = 5.0  # As in Go, a shutdown gives a new connection this long to send its first request.
POLL_S = 0.02
_CANCEL_AFTER_S = 0.01  # aiohttp would take 0 for no limit.


def http2_settings(max_streams: int) -> http2.Settings:
    """Return the limits that upstream's secure ports have."""
    return http2.Settings(
        max_streams=max_streams if max_streams > 0 else 100,
        ping_interval_s=0,
        stream_window=256 << 10,
        header_bytes_max=(1 << 20) + 320,
        idle_timeout_s=http_server.KEEPALIVE_S,
        limits_pings=False,
        limits_blocked=False,
        discard_s=http_server.DISCARD_S,
    )


@dataclass(slots=True)
class _Client:
    """What a shutdown needs to know about a connection."""

    flushing: flushing.Probe
    new_until: float  # the event loop's time until which the first request may come, or 0 if it has come
    handled: int = 0  # the requests that are in the handler


class Server:
    """One port. Without `settings`, it offers only HTTP/1.1."""

    def __init__(self, handle: Handle, settings: http2.Settings | None) -> None:
        self._handle = handle
        self._http2_settings = settings
        self._http1 = _Http1Server(self._serve, self._forget)
        self._clients: dict[object, _Client] = {}  # by the connection's protocol
        self._requests: dict[int, web.BaseRequest] = {}
        self._scope = Scope(lambda error: http_server.LOGGER.error("Error handling request", exc_info=error))
        self._handshakes = tls_port.Handshakes(self._scope)
        self._listening = contextlib.AsyncExitStack()
        self._closed_at: float | None = None

    @property
    def requests(self) -> Collection[web.BaseRequest]:
        """Return the requests that are in the handler."""
        return self._requests.values()

    @contextlib.asynccontextmanager
    async def running(self, host: str, port: int, context: ssl.SSLContext) -> AsyncIterator[int]:
        """Serve while the block runs, and then cut what is left. Yields the bound port. Raises ListenError."""
        context.set_alpn_protocols(["h2", "http/1.1"] if self._http2_settings else ["http/1.1"])
        listening = tls_port.listening(lambda: _Arrival(self._connected), host, port, lambda: context, self._handshakes)
        async with self._scope:
            try:
                bound = await self._listening.enter_async_context(listening)
            except OSError as error:
                raise http_server.ListenError(host, port, error) from error
            try:
                yield bound
            finally:
                await self._listening.aclose()
                await self._cut()

    def _connected(self, transport: asyncio.Transport) -> None:
        tls: ssl.SSLObject = transport.get_extra_info("ssl_object")
        protocol: asyncio.Protocol
        if self._http2_settings is not None and tls.selected_alpn_protocol() == "h2":
            handler = http2_requests.Handler(self._serve, self._http2_settings, self._scope, transport)
            protocol = connection = http2.Connection(handler, transport)
            connection.lost.add_done_callback(lambda _: self._forget(connection))
        else:
            protocol = self._http1()
        self._clients[protocol] = _Client(flushing.Probe(transport), asyncio.get_running_loop().time() + NEW_S)
        transport.set_protocol(protocol)
        protocol.connection_made(transport)
        if isinstance(protocol, http2.Connection) and not _suits_http2(tls):
            protocol.goaway(INADEQUATE_SECURITY, "Prohibited TLS 1.2 Cipher Suite")

    def _forget(self, protocol: object) -> None:
        self._clients.pop(protocol, None)

    async def _serve(self, request: web.BaseRequest) -> web.StreamResponse:
        protocol: object = request.protocol
        if isinstance(protocol, http2_requests.Exchange):
            protocol = protocol.connection
        client = self._clients.get(protocol)
        if client is None:
            raise ConnectionResetError("the client has gone")
        client.new_until = 0
        client.handled += 1
        self._requests[id(request)] = request
        try:
            response = await self._handle(request)
        finally:
            del self._requests[id(request)]
            client.handled -= 1
        if self._closed_at is not None:
            response.force_close()
        return response

    async def shut_down(self) -> None:
        """Close the port, and begin to end the connections."""
        await self._listening.aclose()
        self._closed_at = asyncio.get_running_loop().time()
        self._end_connections()
        self._scope.start(self._keep_ending_connections(), "shutdown")

    async def _keep_ending_connections(self) -> None:
        await asyncio.sleep(POLL_S)
        async for _ in polling.Attempts(pause=POLL_S):
            self._end_connections()

    def _end_connections(self) -> None:
        now = asyncio.get_running_loop().time()
        for protocol, client in list(self._clients.items()):
            if now < client.new_until:
                continue
            if isinstance(protocol, http2.Connection):
                protocol.goaway()
            elif not client.handled and client.flushing.poll():
                cast(web.RequestHandler, protocol).force_close()
                self._forget(protocol)  # TLS waits for the client to close too, which an idle client does not.

    @property
    def is_settled(self) -> bool:
        """Return whether a shutdown waits only for `requests`: no others can arrive, and all responses have left."""
        if self._closed_at is None:
            return False
        if not self._handshakes.is_idle and asyncio.get_running_loop().time() < self._closed_at + NEW_S:
            return False
        return all(_waits_only_for_handler(protocol, client) for protocol, client in self._clients.items())

    async def _cut(self) -> None:
        # The connections close before their tasks are cancelled. client-go resumes a watch that has lost its
        # connection, but lists again after the reset of a stream.
        for protocol in list(self._clients):
            if isinstance(protocol, http2.Connection):
                protocol.close()
        self._http1.pre_shutdown()
        await self._http1.shutdown(_CANCEL_AFTER_S)


def _waits_only_for_handler(protocol: object, client: _Client) -> bool:
    if not client.handled:
        return False
    if isinstance(protocol, http2.Connection):
        return not protocol.takes_streams and len(protocol.streams) <= client.handled
    return True


def _suits_http2(tls: ssl.SSLObject) -> bool:
    """Return whether the cipher suite has an ephemeral key and authenticated encryption (RFC 9113 §9.2.2)."""
    if tls.version() != "TLSv1.2":
        return True
    cipher = tls.cipher()
    assert cipher is not None, "the handshake is complete"
    name = cipher[0]
    return "DHE" in name and ("GCM" in name or "POLY1305" in name)


class _Arrival(asyncio.Protocol):
    """Stands in until the handshake has chosen the protocol."""

    def __init__(self, connected: Callable[[asyncio.Transport], None]) -> None:
        self._connected = connected

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._connected(cast(asyncio.Transport, transport))


class _Http1Server(web.Server):
    """aiohttp's server, which also reports the end of each connection."""

    def __init__(self, handle: Handle, lost: Callable[[object], None]) -> None:
        super().__init__(handle, handler_cancellation=True, **http_server.OPTIONS)
        self._lost = lost

    def connection_lost(self, handler: web.RequestHandler, exc: BaseException | None = None) -> None:
        super().connection_lost(handler, exc)
        self._lost(handler)
