"""Connects to a cluster with one channel for each endpoint. A call moves on if an endpoint cannot be reached.

Synchronous, because a command does one thing after the other. grpc is imported by `Connection` alone: half of the
commands need no server.
"""

import contextlib
import os
import re
import ssl
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, TypeVar

from google.protobuf.message import Message

from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.endpoints import Endpoint, parse_endpoint
from kubette.etcdctl.errors import CommandError, Exit, bad_args
from kubette.etcdctl.log_lines import log_line

if TYPE_CHECKING:
    from grpc import Channel, RpcError

    from kubette.etcdctl.tls_relay import Relay

Response = TypeVar("Response", bound=Message)

PAUSE_S = 0.1  # after every endpoint has refused
_NEVER_SENT = (
    "failed to connect to all addresses",
    "Failed to pick subchannel",
    "DNS resolution failed",
    "empty address list",
)
_SERVER_TEXTS = ("etcdserver: ", "auth: ")
_INVALID_TOKEN = "etcdserver: invalid auth token"
_OLD_AUTH_REVISION = "etcdserver: revision of auth store is old"
_AUTHENTICATE = "Auth/Authenticate"
_NO_LEADER = "etcdserver: no leader"
_DEADLINE = "rpc error: code = DeadlineExceeded desc ="
_LATE = f"{_DEADLINE} context deadline exceeded"
_NOT_CONNECTED = f"{_DEADLINE} latest balancer error: last connection error: connection error: desc ="
_NAMES = {"CANCELLED": "Canceled"}
# Python's gRPC client produces this error itself.
_TOO_LARGE = re.compile(r".*(Received|Sent)( message larger than max \(\d+ vs\. \d+\)).*")


@dataclass(frozen=True, slots=True)
class Settings:
    """The endpoints, credentials and limits of a connection."""

    endpoints: tuple[str, ...]
    cert: str = ""
    key: str = ""
    cacert: str = ""
    server_name: str = ""
    insecure_transport: bool = True
    insecure_skip_tls_verify: bool = False
    user: str = ""
    password: str = ""
    dial_timeout_s: float = 2.0
    command_timeout_s: float = 5.0
    keepalive_time_s: float = 2.0
    keepalive_timeout_s: float = 6.0
    max_request_bytes: int = 0  # 0: as many as the server takes
    max_response_bytes: int = 0
    token: str = ""  # one that the user has got elsewhere

    def check_certificate(self) -> None:
        """Raise CommandError unless the certificate and the key exist and belong together."""
        if not self.cert and not self.key:
            return
        if not self.cert or not self.key:
            raise bad_args(f"KeyFile and CertFile must both be present[key: {self.key}, cert: {self.cert}]")
        replace(self, cacert="", insecure_skip_tls_verify=True).tls_context()

    def tls_context(self) -> ssl.SSLContext:
        """Return the context for the servers. Raises CommandError."""
        from kubette.component_base.crypto import tls
        from kubette.component_base.run import StartupError

        context = tls.Context(ssl.PROTOCOL_TLS_CLIENT)
        if self.insecure_skip_tls_verify:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        try:
            if self.cert:
                tls.load_files(context, self.cert, self.key)
            if not self.cacert:
                context.load_default_certs()
            else:
                with contextlib.suppress(ssl.SSLError):  # As upstream, a file without certificates trusts nobody.
                    context.load_verify_locations(cadata=tls.read_pem(self.cacert))
        except StartupError as error:
            raise bad_args(str(error)) from None
        return context

    @property
    def secure(self) -> bool:
        return bool(self.cert or self.key or self.cacert or self.server_name) or not self.insecure_transport


class RpcFailure(CommandError):
    """The server responded with an error, or did not respond."""

    def __init__(self, status: str, details: str) -> None:
        known = details.startswith(_SERVER_TEXTS)
        self.with_code = f"rpc error: code = {status} desc = {details}"
        super().__init__(details if known else self.with_code)
        self.details = details
        # clientv3 treats these errors as permanent.
        self.ends_streams = status not in ("Unavailable", "Internal") or details == _NO_LEADER
        self.unavailable = status == "Unavailable" and not known
        self.never_sent = self.unavailable and any(text in details for text in _NEVER_SENT)


class _DeadlineExceeded(CommandError):
    pass


def deadline_exceeded() -> CommandError:
    return _DeadlineExceeded("context deadline exceeded")


class Connection:
    """Open connections to the endpoints. Use as a context manager, or let the process end."""

    def __init__(self, settings: Settings) -> None:
        os.environ.setdefault("GRPC_VERBOSITY", "NONE")  # Our own errors report what matters.
        import grpc

        self._grpc = grpc
        self.settings = settings
        self._channels: Channel = {}
        self._relays: list[Relay] = []
        self._current = 0
        self._token: str | None = None  # empty if the server wants none
        self.is_reached = False  # whether any endpoint has ever been reached

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *_: object) -> None:
        for channel in self._channels.values():
            channel.close()
        for relay in self._relays:
            relay.close()

    def only(self, endpoint: str) -> "Connection":
        """Return a connection that uses only this endpoint."""
        return Connection(replace(self.settings, endpoints=(endpoint,)))

    def call(
        self,
        method: str,
        request: Message,
        response: type[Response],
        *,
        timeout_s: float | None = None,
        endpoint: str = "",
    ) -> Response:
        """Make a unary call, at `endpoint` or at any. Raises RpcFailure, or CommandError after the timeout."""
        timeout_s = self.settings.command_timeout_s if timeout_s is None else timeout_s
        deadline = time.monotonic() + timeout_s
        endpoints = (endpoint,) if endpoint else self.settings.endpoints
        failures = 0
        while True:
            left = deadline - time.monotonic()
            at = endpoints[self._current % len(endpoints)]
            if left <= 0:
                self._warn(method, at, self._why_late(at))
                raise deadline_exceeded()
            if method != _AUTHENTICATE:
                self._authenticate(left)
                at = endpoints[self._current % len(endpoints)]  # The login may have found a better one.
            try:
                return self._unary(at, method, request, response, left)
            except _DeadlineExceeded:
                self._warn(method, at, self._why_late(at))
                raise
            except RpcFailure as failure:
                if not failure.unavailable:
                    self._warn(method, at, failure.with_code)
                # A change of users or roles can also overtake a caller who has a certificate and no token.
                if failure.details == _OLD_AUTH_REVISION or (failure.details == _INVALID_TOKEN and self._token):
                    self._token = None
                    continue
                if not failure.unavailable or not (failure.never_sent or _reads(method)):
                    raise
                self._current += 1
                failures += 1
                if failures % len(endpoints) == 0:
                    time.sleep(min(PAUSE_S, max(0.0, deadline - time.monotonic())))

    def _warn(self, method: str, endpoint: str, error: str) -> None:
        """Log a failed call as clientv3 does. After a timeout, only this line has the cause."""
        address = parse_endpoint(endpoint).address
        where = {"target": f"etcd-endpoints://{id(self):#x}/{address}", "method": _path(method)}
        log_line("retrying of unary invoker failed", "warn", logger="etcd-client", **where, attempt=0, error=error)

    def _why_late(self, endpoint: str) -> str:
        from kubette.etcdctl import dial_failure

        parts = parse_endpoint(endpoint)
        context = self.settings.tls_context() if self._uses_tls(parts) else None
        cause = dial_failure.of(parts, context, self.settings.server_name)
        return f'{_NOT_CONNECTED} "{cause}"' if cause else _LATE

    def wait_connected(self, timeout_s: float) -> None:
        """Wait for the first endpoint. As upstream, wrong certificates make this wait too. Raises CommandError."""
        self._authenticate(self.settings.command_timeout_s)
        endpoint = self.settings.endpoints[0]
        if not self._connects(endpoint, timeout_s):
            log_line("streamer failed to create ClientStream", "error", logger="client", error=self._why_late(endpoint))
            raise deadline_exceeded()

    def _connects(self, endpoint: str, timeout_s: float) -> bool:
        ready = self._grpc.channel_ready_future(self._channel(endpoint))
        try:
            ready.result(timeout=timeout_s)
        except self._grpc.FutureTimeoutError:
            ready.cancel()
            return False
        self.is_reached = True
        return True

    def _unary(
        self, endpoint: str, method: str, request: Message, response: type[Response], timeout_s: float
    ) -> Response:
        stub = self._channel(endpoint).unary_unary(_path(method), _serialized, response.FromString)
        try:
            answer: Response = stub(request, timeout=timeout_s, metadata=self._metadata())
        except self._grpc.RpcError as error:
            raise self._failure(error) from error
        self.is_reached = True
        return answer

    def server_stream(
        self, method: str, request: Message, response: type[Response], timeout_s: float | None = None
    ) -> Iterator[Response]:
        """Make a server-streaming call to the first endpoint, and yield its responses."""
        self._authenticate(self.settings.command_timeout_s)
        stub = self._channel(self.settings.endpoints[0]).unary_stream(_path(method), _serialized, response.FromString)
        try:
            yield from stub(request, timeout=timeout_s, metadata=self._metadata())
        except self._grpc.RpcError as error:
            raise self._failure(error) from error

    def stream(
        self,
        method: str,
        requests: Iterator[Message],
        response: type[Response],
        *,
        timeout_s: float | None = None,
        require_leader: bool = False,
    ) -> Iterator[Response]:
        """Open a two-way stream at a reachable endpoint. After a failure, the next stream tries the next one first.

        Raises RpcFailure, CommandError("context deadline exceeded").
        """
        endpoint = self._reachable()
        self._authenticate(self.settings.command_timeout_s)
        stub = self._channel(endpoint).stream_stream(_path(method), _serialized, response.FromString)
        call = stub(
            requests,
            timeout=timeout_s,
            metadata=(*self._metadata(), *((("hasleader", "true"),) if require_leader else ())),
        )
        try:
            yield from call
        except self._grpc.RpcError as error:
            self._current += 1
            self._token = None  # A restarted member has forgotten its tokens.
            raise self._failure(error) from error
        finally:
            call.cancel()

    def _reachable(self) -> str:
        endpoints = self.settings.endpoints
        for _ in endpoints:
            endpoint = endpoints[self._current % len(endpoints)]
            if self._connects(endpoint, self.settings.dial_timeout_s):
                return endpoint
            self._current += 1
        raise deadline_exceeded()

    def _failure(self, error: "RpcError") -> CommandError:
        status = error.code().name
        details = error.details() or ""
        if status == "DEADLINE_EXCEEDED" and not details.startswith(_SERVER_TEXTS):
            return deadline_exceeded()
        if (limit := _TOO_LARGE.fullmatch(details)) is not None:
            details = ("grpc: received" if limit[1] == "Received" else "trying to send") + limit[2]
        return RpcFailure(_NAMES.get(status) or status.title().replace("_", ""), details)

    def _authenticate(self, timeout_s: float) -> None:
        settings = self.settings
        if not settings.user or self._token is not None:
            return
        try:
            request = pb.AuthenticateRequest(name=settings.user, password=settings.password)
            self._token = self.call(_AUTHENTICATE, request, pb.AuthenticateResponse, timeout_s=timeout_s).token
        except RpcFailure as failure:
            if failure.details != "etcdserver: authentication is not enabled":
                failure.code = int(Exit.BAD_CONNECTION)
                raise
            self._token = ""

    def _metadata(self) -> tuple[tuple[str, str], ...]:
        token = self._token or self.settings.token
        return (("token", token),) if token else ()

    def _channel(self, endpoint: str) -> "Channel":
        found = self._channels.get(endpoint)
        if found is None:
            found = self._channels[endpoint] = self._open(endpoint)
        return found

    def _open(self, endpoint: str) -> "Channel":
        settings = self.settings
        parts = parse_endpoint(endpoint)
        target = f"unix:{parts.address}" if parts.is_unix else parts.address
        numbers = [
            ("grpc.max_receive_message_length", settings.max_response_bytes or -1),
            ("grpc.max_send_message_length", settings.max_request_bytes or -1),
            ("grpc.use_local_subchannel_pool", 1),
            ("grpc.enable_http_proxy", 0),
            ("grpc.keepalive_time_ms", max(10_000, int(settings.keepalive_time_s * 1000))),
            ("grpc.keepalive_timeout_ms", int(settings.keepalive_timeout_s * 1000)),
            ("grpc.initial_reconnect_backoff_ms", 100),
            ("grpc.min_reconnect_backoff_ms", max(100, int(settings.dial_timeout_s * 1000))),
            ("grpc.max_reconnect_backoff_ms", 1000),
        ]
        # gRPC's options have 32 bits.
        options: list[tuple[str, object]] = [(name, max(-1, min(value, 2**31 - 1))) for name, value in numbers]
        if self._uses_tls(parts):
            target = self._relay(parts).target
            options.append(("grpc.default_authority", "localhost" if parts.is_unix else parts.address))
        return self._grpc.insecure_channel(target, options=options)

    def _relay(self, endpoint: Endpoint) -> "Relay":
        from kubette.etcdctl.tls_relay import Relay

        timeout_s = max(self.settings.dial_timeout_s, self.settings.command_timeout_s)
        relay = Relay(endpoint, self.settings.tls_context(), self.settings.server_name, timeout_s)
        self._relays.append(relay)
        return relay

    def _uses_tls(self, endpoint: Endpoint) -> bool:
        """Return what the scheme says. As upstream, an endpoint without one uses TLS if a certificate is given."""
        if endpoint.scheme in ("http", "unix"):
            return False
        return endpoint.scheme in ("https", "unixs") or self.settings.secure


def _path(method: str) -> str:
    return f"/etcdserverpb.{method}"


def _serialized(request: Message) -> bytes:
    return request.SerializeToString()


def _reads(method: str) -> bool:
    return method in (
        "KV/Range",
        "Cluster/MemberList",
        "Maintenance/Status",
        "Lease/LeaseTimeToLive",
        "Lease/LeaseLeases",
    )


def all_endpoints(settings: Settings, cluster: bool) -> Sequence[str]:
    """Return the endpoints that were given, or, with `--cluster`, the client URLs of all members."""
    if not cluster:
        return settings.endpoints
    with Connection(settings) as connection:
        try:
            found = connection.call(
                "Cluster/MemberList", pb.MemberListRequest(linearizable=True), pb.MemberListResponse
            )
        except CommandError as error:
            raise CommandError(f"failed to fetch endpoints from etcd cluster member list: {error}") from error
    return [url for member in found.members for url in member.clientURLs]
