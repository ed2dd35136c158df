"""Serves TLS on a port as Go's servers do.

A plain HTTP request gets an error response, and each new connection uses the current certificates.

Upstream does not count connections that have not finished their handshake. `Handshakes` does, because anybody can open
them without credentials.
"""

import asyncio
import contextlib
import socket
import ssl
from collections.abc import AsyncIterator, Callable, Coroutine

from kubette.component_base import logs
from kubette.stdx import ip_family, own_addresses, ready, tcp_keepalive
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

BACKLOG = 1024
HANDSHAKE_TIMEOUT_S = 10.0  # This is etcd's timeout, and also client-go's TLSHandshakeTimeout.
HANDSHAKES_MAX = 2048  # This limit per port lets a thousand nodes reconnect at once, with two connections each.
ACCEPT_RETRY_S = 0.5
_HTTP_BEGINNINGS = (b"GET /", b"HEAD ", b"POST ", b"PUT /", b"OPTIO")
_NOT_HTTPS = b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n"
_INTERNAL_ERROR_ALERT = bytes.fromhex("15030300020250")  # RFC 8446 §6

NewProtocol = Callable[[], asyncio.Protocol]
CurrentContext = Callable[[], ssl.SSLContext]


class NoCertificate(Exception):
    """A `CurrentContext` raises this while the server has no certificate."""


class Handshakes:
    """The unfinished handshakes of one port.

    At the limit, the oldest handshake is dropped. If the newest were refused, silent connections would keep everybody
    out.
    """

    def __init__(self, scope: Scope) -> None:
        self._scope = scope
        self._pending: dict[asyncio.Task[None], None] = {}  # a set, oldest first

    @property
    def is_idle(self) -> bool:
        return not self._pending

    @property
    def is_full(self) -> bool:
        return len(self._pending) >= HANDSHAKES_MAX

    def start(self, connection: socket.socket, greeting: Coroutine[object, None, None]) -> None:
        """Begin to greet a new connection.

        `connection` is closed when `greeting` has ended, unless that has given it to `secure`.
        """
        if self.is_full:
            oldest = next(iter(self._pending))
            del self._pending[oldest]
            oldest.cancel()
        task = self._scope.start(greeting, "TLS handshake")
        self._pending[task] = None

        def ended(_: object) -> None:
            self._pending.pop(task, None)
            connection.close()  # The task cannot do this, because it may be cancelled before it starts.

        task.add_done_callback(ended)


async def secure(connection: socket.socket, new_protocol: NewProtocol, context: ssl.SSLContext) -> None:
    """Do the TLS handshake and give the connection to the protocol, or close it. Raises OSError or RuntimeError."""
    handed_over = socket.socket(fileno=connection.detach())
    await asyncio.get_running_loop().connect_accepted_socket(
        new_protocol, handed_over, ssl=context, ssl_handshake_timeout=HANDSHAKE_TIMEOUT_S
    )


@contextlib.asynccontextmanager
async def listening(
    new_protocol: NewProtocol, host: str, port: int, context: CurrentContext, handshakes: Handshakes | None = None
) -> AsyncIterator[int]:
    """Accept while the block runs; yields the port that is bound. Raises OSError."""
    async with contextlib.AsyncExitStack() as stack:
        for address in own_addresses.listen_hosts(host):
            listener = socket.create_server((address, port), family=ip_family.of(address).number, backlog=BACKLOG)
            port = stack.enter_context(listener).getsockname()[1]
            tcp_keepalive.enable(listener)
            await stack.enter_async_context(accepting(listener, new_protocol, context, handshakes))
        yield port


@contextlib.asynccontextmanager
async def accepting(
    listener: socket.socket, new_protocol: NewProtocol, context: CurrentContext, handshakes: Handshakes | None = None
) -> AsyncIterator[None]:
    """Accept on a listening socket while the block runs.

    With `handshakes`, the clients that have connected by the end of the block can still finish theirs.
    """
    listener.setblocking(False)
    async with Scope(lambda error: log.error("http: TLS handshake error", err=error)) as greetings, Scope() as scope:
        accept = _accept(listener, handshakes or Handshakes(greetings), new_protocol, context)
        scope.start(accept, f"port {listener.getsockname()[1]}")
        yield
    if handshakes is not None:
        # Closing the socket would reset the connections in its queue. An empty queue raises the error.
        with contextlib.suppress(OSError):
            for _ in range(BACKLOG):
                _accept_nowait(listener, handshakes, new_protocol, context)


async def _accept(
    listener: socket.socket, handshakes: Handshakes, new_protocol: NewProtocol, context: CurrentContext
) -> None:
    while True:
        try:
            _accept_nowait(listener, handshakes, new_protocol, context)
        except (BlockingIOError, ConnectionAbortedError):
            await ready.readable(listener.fileno())
        except OSError as error:  # out of descriptors or memory
            log.error("http: Accept error", err=error)
            await asyncio.sleep(ACCEPT_RETRY_S)
        else:
            if handshakes.is_full:
                # In a flood `accept` never waits, so yield to let the dropped connections close.
                await asyncio.sleep(0)


def _accept_nowait(
    listener: socket.socket, handshakes: Handshakes, new_protocol: NewProtocol, context: CurrentContext
) -> None:
    connection, peer = listener.accept()
    connection.setblocking(False)
    handshakes.start(connection, _greet(connection, ip_family.host_port(peer[0], peer[1]), new_protocol, context))


async def _greet(connection: socket.socket, peer: str, new_protocol: NewProtocol, context: CurrentContext) -> None:
    try:
        async with asyncio.timeout(HANDSHAKE_TIMEOUT_S):
            await ready.readable(connection.fileno())
            if connection.recv(5, socket.MSG_PEEK) in _HTTP_BEGINNINGS:
                # Closing with unread bytes would reset the connection and lose the response.
                connection.recv(1 << 16)
                connection.send(_NOT_HTTPS)
                log.info(f"http: TLS handshake error from {peer}: client sent an HTTP request to an HTTPS server")
                return
            await secure(connection, new_protocol, context())
    except NoCertificate as error:
        log.info(f"http: TLS handshake error from {peer}: {error}")
        with contextlib.suppress(OSError):
            connection.recv(1 << 16)
            connection.send(_INTERNAL_ERROR_ALERT)
    except OSError as error:
        log.v(2, f"http: TLS handshake error from {peer}", err=error)
    except RuntimeError:  # uvloop raises this for a connection that was reset.
        log.v(2, f"http: TLS handshake error from {peer}", err="connection reset by peer")
