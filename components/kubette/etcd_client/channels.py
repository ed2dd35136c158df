"""The connections to a cluster's endpoints, and which of them is in use.

Bodies are raw bytes: messages are made by the callers.
"""

import asyncio
import contextlib
import functools
import math
import socket
import ssl
import weakref
from collections.abc import Callable, Sequence

from kubette.component_base import error_text, logs
from kubette.etcd_api.endpoints import parse_endpoint
from kubette.etcd_api.errors import Code
from kubette.etcd_client.connection import KEEPALIVE, Call, Connection, Keepalive
from kubette.etcd_client.errors import EtcdError
from kubette.stdx import system_errors
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

LOG_PERIOD_S = 3.0
DIAL_TIMEOUT_S = 3.0
_HEAD_START_S = 0.5  # An endpoint that has not responded by then is dialled beside the next one.
REDIAL_S = 0.1  # For this long after a failed dial, every caller gets the same error.
_HANDSHAKE_FAILED = "authentication handshake failed"


class _NoPreface(OSError):
    """The server has accepted the connection, but has not begun to speak HTTP/2."""


class Channels:
    """Holds one connection per endpoint, opened on demand. `current` is the index of the one in use."""

    def __init__(
        self,
        endpoints: Sequence[str],
        ca_file: str = "",
        cert_file: str = "",
        key_file: str = "",
        logs_outages: bool = False,
    ) -> None:
        assert endpoints, "no endpoints"
        self._channels: list[Channel] = []
        for at, endpoint in enumerate(endpoints):
            context = _context(ca_file, cert_file, key_file) if endpoint.startswith("https://") else None
            # A member that is stopping may accept another connection and not serve it, so the next member goes first.
            on_goaway = functools.partial(self.leave, at)
            self._channels.append(Channel(endpoint, context, logs_outages=logs_outages, on_goaway=on_goaway))
        self.current = 0

    def __len__(self) -> int:
        return len(self._channels)

    def leave(self, at: int) -> None:
        """Switch from the failed endpoint `at` to the next one, unless another caller has already done so."""
        if self.current == at:
            self.current = (at + 1) % len(self._channels)

    async def choose(self, timeout_s: float = DIAL_TIMEOUT_S) -> int:
        """Return the endpoint for the next call, and pass over those whose machines are silent.

        Upstream's client dials all endpoints and takes turns among them, so one dead member never holds up all calls.
        """
        count = len(self._channels)
        if count == 1:
            return 0
        in_turn = [(self.current + step) % count for step in range(count)]
        usable = [at for at in in_turn if not self._channels[at].is_stalled()] or in_turn
        if self._channels[usable[0]].is_open():
            self.current = usable[0]
        else:
            self.current = await self._first_to_respond(usable, min(timeout_s, DIAL_TIMEOUT_S))
        return self.current

    async def _first_to_respond(self, endpoints: Sequence[int], timeout_s: float) -> int:
        """Return the endpoint whose dial ends first. If that dial has failed, the call gets its error at once."""
        ended: asyncio.Queue[int] = asyncio.Queue()

        async def dial(at: int, delay_s: float) -> None:
            await asyncio.sleep(delay_s)
            with contextlib.suppress(EtcdError):
                await self._channels[at].connected(timeout_s)
            ended.put_nowait(at)

        async with Scope() as scope:
            for place, at in enumerate(endpoints):
                scope.start(dial(at, place * _HEAD_START_S))
            return await ended.get()

    async def unary(self, at: int, method: str, request: bytes, timeout_s: float) -> bytes:
        """Make one call at one endpoint. Raises EtcdError."""
        connection = await self._channels[at].connected(min(timeout_s, DIAL_TIMEOUT_S))
        call = await connection.begin(method, request, is_unary=True, timeout_s=timeout_s)
        return await call.read_only_response()

    async def stream(self, at: int, method: str, request: bytes) -> Call:
        """Start a streaming call, which the member ends if it has no leader. Raises EtcdError."""
        connection = await self._channels[at].connected(DIAL_TIMEOUT_S)
        return await connection.begin(method, request, ("hasleader", "true"), is_unary=False)

    async def close(self) -> None:
        for channel in self._channels:
            channel.close()


class Channel:
    """The connection to one endpoint, which is dialled on demand. It uses TLS if it has a context."""

    def __init__(
        self,
        endpoint: str,
        context: ssl.SSLContext | None,
        *,
        server_name: str = "",
        keepalive: Keepalive | None = None,
        logs_outages: bool = False,
        on_goaway: Callable[[], None] | None = None,
    ) -> None:
        self._server_name = server_name
        self._keepalive = keepalive
        self._on_goaway = on_goaway
        self._endpoint = parse_endpoint(endpoint)
        self._context = context
        self._connection: Connection | None = None
        self._connections: weakref.WeakSet[Connection] = weakref.WeakSet()  # also those that still finish their calls
        self._dialling = asyncio.Lock()
        self._failure = ""  # why the last dial has failed, if it has
        self._is_shaking_hands = False
        self._failed_at = -math.inf
        self._next_log_at = SYSTEM_CLOCK.monotonic() + LOG_PERIOD_S if logs_outages else math.inf

    def is_open(self) -> bool:
        return self._connection is not None and not self._connection.refusal

    def is_stalled(self) -> bool:
        return self._connection is not None and self._connection.is_stalled()

    async def connected(self, timeout_s: float) -> Connection:
        """Return the connection, and dial first if there is none. Raises a definite EtcdError."""
        # Avoid the lock, which admits one waiter per loop iteration, so under load its queue would never drain.
        if self._connection is not None and not self._connection.refusal:
            return self._connection
        async with self._dialling:
            if self._connection is not None and not self._connection.refusal:
                return self._connection
            if SYSTEM_CLOCK.monotonic() >= self._failed_at + REDIAL_S:
                try:
                    async with asyncio.timeout(timeout_s):
                        self._connection = await self._dial()
                    self._connections.add(self._connection)
                    self._failure = ""
                    return self._connection
                except (OSError, ValueError) as error:
                    self._failure = self._words(error)
                    self._failed_at = SYSTEM_CLOCK.monotonic()
                    self._log_failure()
            raise EtcdError(
                Code.UNAVAILABLE,
                f"connection error: dial {self._endpoint.address}: {self._failure}",
                definite=True,
            )

    def _words(self, error: Exception) -> str:
        if isinstance(error, _NoPreface):
            return str(error)
        if self._is_shaking_hands or isinstance(error, ssl.SSLError):
            cause = "EOF" if isinstance(error, ConnectionError) else error_text.describe(error)
            return f"{_HANDSHAKE_FAILED}: {cause}"
        if isinstance(error, socket.gaierror):
            return f"dial tcp: {error_text.of_lookup(error, self._endpoint.host_and_port()[0])}"
        if isinstance(error, OSError) and error.errno:
            return f"connect: {system_errors.by_number(error)}"
        return "i/o timeout" if isinstance(error, TimeoutError) else error_text.describe(error)

    def failure(self) -> str:
        """Return what grpc-go would say of the last dial, or an empty string if that has not failed."""
        cause = self._failure
        if cause.startswith(("connect: ", "i/o timeout")):
            cause = f"dial {'unix' if self._endpoint.is_unix else 'tcp'} {self._endpoint.address}: {cause}"
        if cause.startswith("dial "):
            cause = f"transport: Error while dialing: {cause}"
        if cause.startswith(_HANDSHAKE_FAILED):
            cause = f"transport: {cause}"
        return cause and f'connection error: desc = "{cause}"'

    def _log_failure(self) -> None:
        """Write grpc-go's warning, which is the only line that says why an API server lacks its etcd."""
        if self._failed_at < self._next_log_at:
            return
        self._next_log_at = self._failed_at + LOG_PERIOD_S
        address = self._endpoint.address
        log.unstructured(
            "W",
            "[core] [Channel #1 SubChannel #2]grpc: addrConn.createTransport failed to connect to "
            f'{{Addr: "{address}", ServerName: "{address}", }}. Err: {self.failure()}',
        )

    async def _dial(self) -> Connection:
        loop = asyncio.get_running_loop()
        endpoint = self._endpoint
        self._is_shaking_hands = False
        scheme = "https" if self._context else "http"
        authority = "localhost" if endpoint.is_unix else endpoint.address
        new = functools.partial(Connection, scheme, authority, self._keepalive or KEEPALIVE, self._on_goaway)
        if endpoint.is_unix:
            name = (self._server_name or authority) if self._context else None
            _, connection = await loop.create_unix_connection(
                new, endpoint.address, ssl=self._context, server_hostname=name
            )
        elif self._context is None:
            _, connection = await loop.create_connection(new, *endpoint.host_and_port())
        else:
            host, port = endpoint.host_and_port()
            sock = await _connected_socket(host, port)
            # A member that has started without a quorum accepts the connection, and lets the handshake hang.
            self._is_shaking_hands = True
            name = self._server_name or host
            _, connection = await loop.create_connection(new, sock=sock, ssl=self._context, server_hostname=name)
        try:
            # Send no request before the server's first frame, so that any failure until then is definite.
            await connection.settled.wait()
        except asyncio.CancelledError:
            connection.close("context canceled")
            raise
        if connection.refusal:
            raise _NoPreface(connection.refusal)
        return connection

    def close(self) -> None:
        for connection in self._connections:
            connection.close("the client connection is closing")


async def _connected_socket(host: str, port: int) -> socket.socket:
    """Let the event loop try each of the host's addresses, and take the socket that has connected."""
    transport, _ = await asyncio.get_running_loop().create_connection(asyncio.Protocol, host, port)
    try:
        sock: socket.socket = transport.get_extra_info("socket").dup()
    finally:
        transport.abort()
    return sock


def _context(ca_file: str, cert_file: str, key_file: str) -> ssl.SSLContext:
    """Return a client's TLS context for HTTP/2. Raises StartupError."""
    from kubette.component_base.crypto import tls

    context = tls.client_context(ca_file, cert_file, key_file)
    context.set_alpn_protocols(["h2"])
    return context
