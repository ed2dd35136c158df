"""Listens for two protocols on one socket.

A connection that begins with HTTP/2's preface is gRPC's, any other HTTP/1.1.
"""

import asyncio
import contextlib
import errno
import os
import socket
import ssl
from collections.abc import Callable, Coroutine
from typing import Protocol

from kubette.component_base.crypto import tls_port
from kubette.component_base.http.http2 import Connection, Handler
from kubette.component_base.http.http2_frames import PREFACE
from kubette.component_base.run import StartupError
from kubette.etcd.serving import http1, tcp, tls_alerts
from kubette.etcd.serving.draining import ClientConnections
from kubette.etcd.serving.exchange import Exchange, Stage
from kubette.stdx import go_urls, ip_family, own_addresses, system_errors
from kubette.stdx.tasks import Scope

BACKLOG = 1024
FIRST_BYTES_TIMEOUT_S = 30.0
_BYTES_OF_A_BYTE = 3  # Form encoding can triple the size. JSON's base64 needs less.
_SNIFF = 4  # "PRI " cannot begin an HTTP/1.1 request


class Gatekeeper(Protocol):
    """Decides whether to accept a connection after its TLS handshake."""

    def refusal(self, transport: asyncio.BaseTransport) -> str | None:
        """Return why the connection is rejected, an empty string to accept it, or None if `looked_up` must decide."""

    def looked_up(self, transport: asyncio.BaseTransport) -> Coroutine[object, object, str]: ...

    def refuse(self, transport: asyncio.BaseTransport, reason: str) -> None: ...


class Sniffer(asyncio.Protocol):
    """Hands a connection to the HTTP or the gRPC server, according to its first bytes. Either may be absent."""

    def __init__(
        self,
        grpc: Handler | None,
        http: http1.Handler | None,
        scope: Scope,
        streams_body: Callable[[str], bool],
        gatekeeper: Gatekeeper | None,
        max_body_bytes: int,
        connections: ClientConnections | None = None,
    ) -> None:
        self._connections = connections or ClientConnections()
        self._grpc = grpc
        self._http = http
        self._scope = scope
        self._streams_body = streams_body
        self._max_body_bytes = max_body_bytes
        self._gatekeeper = gatekeeper
        self._transport: asyncio.Transport
        self._target: asyncio.BaseProtocol | None = None
        self._first = b""
        self._timer: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport  # type: ignore[assignment]
        self._timer = asyncio.get_running_loop().call_later(FIRST_BYTES_TIMEOUT_S, transport.close)
        if self._gatekeeper is None:
            return
        try:
            reason = self._gatekeeper.refusal(transport)
        except Exception as error:
            reason = repr(error)  # A bad certificate must end only this connection.
        if reason is None:
            self._transport.pause_reading()
            self._scope.start(self._look_up(self._gatekeeper), name="address of a member")
        elif reason:
            self._gatekeeper.refuse(transport, reason)

    async def _look_up(self, gatekeeper: Gatekeeper) -> None:
        try:
            reason = await gatekeeper.looked_up(self._transport)
        except Exception as error:
            reason = repr(error)
        if reason:
            gatekeeper.refuse(self._transport, reason)
        else:
            self._transport.resume_reading()

    def data_received(self, data: bytes) -> None:
        target = self._target
        if target is not None:
            target.data_received(data)  # type: ignore[attr-defined]
            return
        self._first += data
        if len(self._first) < _SNIFF and PREFACE.startswith(self._first):
            return
        if self._timer is not None:
            self._timer.cancel()
        if self._connections.is_draining:
            self._transport.close()  # A gRPC client sends no call before it has our settings.
        elif self._grpc is not None and self._first.startswith(PREFACE[:_SNIFF]):
            connection = Connection(self._grpc, self._transport)
            self._connections.add_grpc(connection, self._transport)
            self._target = connection
            self._transport.set_protocol(connection)
            connection.data_received(self._first)
        elif self._http is None:
            self._transport.close()
        else:
            reader = http1.ClientReader(limit=http1.MAX_HEAD_BYTES)
            protocol = asyncio.StreamReaderProtocol(reader, self._serve_http1)
            self._target = protocol
            self._transport.set_protocol(protocol)
            protocol.connection_made(self._transport)
            protocol.data_received(self._first)
        self._first = b""

    def _serve_http1(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        assert self._http is not None
        assert isinstance(reader, http1.ClientReader)
        exchange = Exchange(Stage.HANDLING)  # The first bytes of a request have arrived.
        serving = self._scope.start(
            http1.serve(self._http, reader, writer, self._streams_body, self._max_body_bytes, exchange),
            name="http/1.1 connection",
        )
        self._connections.add_http(serving, exchange, self._transport)

    def connection_lost(self, error: Exception | None) -> None:
        if self._timer is not None:
            self._timer.cancel()
        if self._target is not None:
            self._target.connection_lost(error)

    def eof_received(self) -> None:
        return None


class _Greeter(asyncio.Protocol):
    """Takes over a new connection before its handshake, because the loop's handshakes cannot be counted or ended."""

    def __init__(
        self, handshakes: tls_port.Handshakes, new_protocol: tls_port.NewProtocol, context: ssl.SSLContext
    ) -> None:
        self._handshakes = handshakes
        self._new_protocol = new_protocol
        self._context = context

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        try:
            connection = socket.socket(fileno=os.dup(transport.get_extra_info("socket").fileno()))
        except OSError:  # out of descriptors
            return
        finally:
            transport.close()
        self._handshakes.start(connection, self._greet(connection))

    async def _greet(self, connection: socket.socket) -> None:
        fd = connection.fileno()
        # The context logs the reason. Bad input must end only this connection, and not the member.
        with contextlib.suppress(Exception), tls_alerts.sent_to(lambda: fd):
            await tls_port.secure(connection, self._new_protocol, self._context)


async def listen(
    url: str,
    context: ssl.SSLContext | None,
    grpc: Handler | None,
    http: http1.Handler | None,
    scope: Scope,
    *,
    streams_body: Callable[[str], bool] = lambda _: False,
    gatekeeper: Gatekeeper | None = None,
    max_request_bytes: int = 0,
    reuse_port: bool = False,
    later: bool = False,
    connections: ClientConnections | None = None,
) -> asyncio.Server:
    """Listen on a URL, or raise StartupError in Go's words. With `later`, clients wait until `start_serving`.

    Bodies over HTTP/1.1 may be so large that a request of `max_request_bytes` fits in, in any encoding.
    """
    parts = go_urls.parse(url)
    secure = parts.scheme in ("https", "unixs")
    if secure and context is None:
        raise StartupError(f"cannot listen on TLS for {parts.netloc}: KeyFile and CertFile are not presented")
    loop = asyncio.get_running_loop()
    context = context if secure else None
    max_body_bytes = max(http1.MAX_BODY_BYTES, _BYTES_OF_A_BYTE * max_request_bytes)
    handshake_s = tls_port.HANDSHAKE_TIMEOUT_S if context is not None else None

    def protocol() -> Sniffer:
        return Sniffer(grpc, http, scope, streams_body, gatekeeper, max_body_bytes, connections)

    if parts.scheme in ("unix", "unixs"):
        path = parts.netloc + parts.path
        try:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(path)  # As upstream, remove the socket that a killed process has left.
            server = await loop.create_unix_server(
                protocol, path, backlog=BACKLOG, ssl=context, ssl_handshake_timeout=handshake_s, start_serving=not later
            )
            return _waiting(server) if later else server
        except OSError as error:
            raise StartupError(f"listen unix {path}: bind: {system_errors.cause(error)}") from error
    host = parts.hostname
    port = parts.port or 0
    handshakes = tls_port.Handshakes(scope)
    try:
        server = await loop.create_server(
            protocol if context is None else lambda: _Greeter(handshakes, protocol, context),
            own_addresses.listen_hosts(host) if host else host,
            port,
            family=socket.AF_UNSPEC,
            backlog=BACKLOG,
            reuse_address=True,
            reuse_port=reuse_port or None,
            start_serving=not later,
        )
        for each in server.sockets:
            tcp.keep_alive(each)
        return _waiting(server) if later else server
    except OSError as error:
        reason = "address already in use" if error.errno == errno.EADDRINUSE else system_errors.cause(error)
        reason = reason.rpartition("): ")[2]  # The event loop puts the address before the cause.
        raise StartupError(f"listen tcp {ip_family.host_port(await _resolved(host), port)}: bind: {reason}") from error


def _waiting(server: asyncio.Server) -> asyncio.Server:
    """Listen on the sockets of a server that does not accept yet, so that the kernel queues new connections."""
    for each in server.sockets:
        with each.dup() as opened:
            opened.listen(BACKLOG)
    return server


async def _resolved(host: str) -> str:
    """Resolve a host name, preferring IPv4 to IPv6. Return the name unchanged if it cannot be resolved."""
    try:
        found = await asyncio.get_running_loop().getaddrinfo(host or "0.0.0.0", 0, type=socket.SOCK_STREAM)
    except OSError:
        return host
    return str(min(found, key=lambda one: one[0] != socket.AF_INET)[4][0])
