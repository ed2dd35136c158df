"""Connects to a cluster with one channel for each endpoint. A call moves on if an endpoint cannot be reached.

Synchronous, because a command does one thing after the other. The channels are those of `etcd_client`, and live in
a `LoopThread`. Both are imported only when they are needed, because half of the commands need no server.
"""

import contextlib
import functools
import ssl
import threading
import time
from collections.abc import Coroutine, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, TypeVar

from google.protobuf.message import DecodeError, Message

from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.endpoints import parse_endpoint
from kubette.etcd_api.errors import Code
from kubette.etcdctl.errors import CommandError, Exit, bad_args
from kubette.etcdctl.log_lines import log_line
from kubette.stdx.backoff import Backoff

if TYPE_CHECKING:
    from kubette.etcd_client.channels import Channel
    from kubette.etcd_client.connection import Call
    from kubette.etcdctl.loop_thread import LoopThread

Response = TypeVar("Response", bound=Message)
_T = TypeVar("_T")

PAUSE_S = 0.1
_REDIAL = Backoff(base_s=PAUSE_S, cap_s=1.0, factor=1.6)  # after every endpoint has refused
_DIAL_TIMEOUT_S_MAX = 20.0  # grpc-go's
_KEEPALIVE_S_MIN = 10.0  # grpc-go's
_KEEPALIVE_TIMEOUT_S = 20.0  # grpc-go's default
_KEEPALIVE_TIMEOUT_S_MAX = 2e6  # The kernel takes 31 bits of milliseconds.
_SERVER_TEXTS = ("etcdserver: ", "auth: ")
_INVALID_TOKEN = "etcdserver: invalid auth token"
_OLD_AUTH_REVISION = "etcdserver: revision of auth store is old"
_AUTHENTICATE = "Auth/Authenticate"
_NO_LEADER = "etcdserver: no leader"
_LATE = "context deadline exceeded"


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

    def __init__(self, status: str, details: str, never_sent: bool = False) -> None:
        known = details.startswith(_SERVER_TEXTS)
        self.with_code = f"rpc error: code = {status} desc = {details}"
        super().__init__(details if known else self.with_code)
        self.details = details
        # clientv3 treats these errors as permanent.
        self.ends_streams = status not in ("Unavailable", "Internal") or details == _NO_LEADER
        self.unavailable = status == "Unavailable" and not known
        self.never_sent = never_sent


class _DeadlineExceeded(CommandError):
    pass


def deadline_exceeded() -> CommandError:
    return _DeadlineExceeded(_LATE)


@functools.cache
def _loop() -> "LoopThread":
    from kubette.etcdctl.loop_thread import LoopThread

    return LoopThread()


class Connection:
    """Open connections to the endpoints. Close them, because kubette also calls etcdctl inside its own processes."""

    def __init__(self, settings: Settings) -> None:
        _loop()  # Threads that asked for it first at the same moment would each get a loop of their own.
        self.settings = settings
        self._channels: dict[str, Channel] = {}
        self._current = 0
        self._token: str | None = None  # empty if the server wants none
        self.is_reached = False  # whether any endpoint has ever been reached

    def close(self) -> None:
        for channel in list(self._channels.values()):
            _loop().call_soon(channel.close)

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
                return self._unary(at, method, request, response, deadline)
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
                    _pause(failures // len(endpoints) - 1, deadline)

    def _warn(self, method: str, endpoint: str, error: str) -> None:
        """Log a failed call as clientv3 does. After a timeout, only this line has the cause."""
        address = parse_endpoint(endpoint).address
        where = {"target": f"etcd-endpoints://{id(self):#x}/{address}", "method": _path(method)}
        log_line("retrying of unary invoker failed", "warn", logger="etcd-client", **where, attempt=0, error=error)

    def _why_late(self, endpoint: str) -> str:
        failure = self._channel(endpoint).failure()
        cause = f"latest balancer error: last connection error: {failure}" if failure else _LATE
        return f"rpc error: code = DeadlineExceeded desc = {cause}"

    def wait_connected(self, timeout_s: float) -> None:
        """Wait for the first endpoint. As upstream, wrong certificates make this wait too. Raises CommandError."""
        self._authenticate(self.settings.command_timeout_s)
        endpoint = self.settings.endpoints[0]
        if not self._connects(endpoint, timeout_s):
            log_line("streamer failed to create ClientStream", "error", logger="client", error=self._why_late(endpoint))
            raise deadline_exceeded()

    def _connects(self, endpoint: str, timeout_s: float) -> bool:
        deadline = time.monotonic() + timeout_s
        channel = self._channel(endpoint)
        failures = 0
        while (left := deadline - time.monotonic()) > 0:
            with contextlib.suppress(CommandError):
                _wait(channel.connected(_DIAL_TIMEOUT_S_MAX), left)
                self.is_reached = True
                return True
            _pause(failures, deadline)
            failures += 1
        return False

    def _unary(
        self, endpoint: str, method: str, request: Message, response: type[Response], deadline: float
    ) -> Response:
        call = self._begin(endpoint, method, request, deadline, is_unary=True)
        answer = self._parsed(_wait(call.read_only_response()), response)
        self.is_reached = True
        return answer

    def server_stream(
        self, method: str, request: Message, response: type[Response], timeout_s: float
    ) -> Iterator[Response]:
        """Make a server-streaming call to the first endpoint, and yield its responses."""
        self._authenticate(self.settings.command_timeout_s)
        call = self._begin(self.settings.endpoints[0], method, request, time.monotonic() + timeout_s, is_unary=True)
        yield from self._responses(call, response)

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
        first = next(requests)
        deadline = None if timeout_s is None else time.monotonic() + timeout_s
        metadata = [("hasleader", "true")] if require_leader else []
        try:
            call = self._begin(endpoint, method, first, deadline, *metadata, is_unary=False)
            threading.Thread(target=_send_all, args=(requests, call), daemon=True).start()
            yield from self._responses(call, response)
        except CommandError:
            self._current += 1
            self._token = None  # A restarted member has forgotten its tokens.
            raise

    def _reachable(self) -> str:
        endpoints = self.settings.endpoints
        for _ in endpoints:
            endpoint = endpoints[self._current % len(endpoints)]
            if self._connects(endpoint, self.settings.dial_timeout_s):
                return endpoint
            self._current += 1
        raise deadline_exceeded()

    def _begin(
        self,
        endpoint: str,
        method: str,
        request: Message,
        deadline: float | None,
        *metadata: tuple[str, str],
        is_unary: bool,
    ) -> "Call":
        """Connect, and send the first request of a call. Raises CommandError."""
        settings = self.settings
        body = request.SerializeToString()
        _check_size("trying to send", body, settings.max_request_bytes)
        if token := self._token or settings.token:
            metadata += (("token", token),)
        # A silent endpoint must leave time for the others.
        dial_timeout_s = max(PAUSE_S, settings.dial_timeout_s) if len(settings.endpoints) > 1 else _DIAL_TIMEOUT_S_MAX
        connection = _wait(self._channel(endpoint).connected(dial_timeout_s), _left(deadline))
        return _wait(connection.begin(_path(method), body, *metadata, is_unary=is_unary, timeout_s=_left(deadline)))

    def _responses(self, call: "Call", response: type[Response]) -> Iterator[Response]:
        try:
            while (body := _wait(call.read())) is not None:
                yield self._parsed(body, response)
        finally:
            _loop().call_soon(call.close)

    def _parsed(self, body: bytes, response: type[Response]) -> Response:
        _check_size("grpc: received", body, self.settings.max_response_bytes)
        try:
            parsed: Response = response.FromString(body)
        except DecodeError as error:
            raise RpcFailure("Internal", f"grpc: failed to unmarshal the received message: {error}") from None
        return parsed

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

    def _channel(self, endpoint: str) -> "Channel":
        if endpoint not in self._channels:
            self._channels[endpoint] = self._new_channel(endpoint)
        return self._channels[endpoint]

    def _new_channel(self, endpoint: str) -> "Channel":
        from kubette.etcd_client.channels import Channel
        from kubette.etcd_client.connection import Keepalive

        settings = self.settings
        context = None
        scheme = parse_endpoint(endpoint).scheme
        # As upstream, an endpoint without a scheme uses TLS if a certificate is given.
        if scheme in ("https", "unixs") or (not scheme and settings.secure):
            context = settings.tls_context()
            context.set_alpn_protocols(["h2"])
        timeout_s = settings.keepalive_timeout_s if settings.keepalive_timeout_s > 0 else _KEEPALIVE_TIMEOUT_S
        keepalive = Keepalive(
            max(_KEEPALIVE_S_MIN, settings.keepalive_time_s), min(timeout_s, _KEEPALIVE_TIMEOUT_S_MAX)
        )
        return Channel(endpoint, context, server_name=settings.server_name, keepalive=keepalive)


def _wait(work: Coroutine[object, None, _T], timeout_s: float | None = None) -> _T:
    """Return the result of a step of the client. Raises CommandError."""
    from kubette.etcd_client import EtcdError

    try:
        return _loop().run(work, timeout_s)
    except TimeoutError:
        raise deadline_exceeded() from None
    except EtcdError as error:
        code = error.sent_code
        if code is Code.DEADLINE_EXCEEDED and not error.message.startswith(_SERVER_TEXTS):
            raise deadline_exceeded() from None
        status = "Canceled" if code is Code.CANCELLED else code.name.title().replace("_", "")
        raise RpcFailure(status, error.message, error.never_sent) from None


def _send_all(requests: Iterator[Message], call: "Call") -> None:
    for request in requests:
        _loop().call_soon(call.write, request.SerializeToString())


def _check_size(verb: str, body: bytes, bytes_max: int) -> None:
    if 0 < bytes_max < len(body):
        raise RpcFailure("ResourceExhausted", f"{verb} message larger than max ({len(body)} vs. {bytes_max})")


def _left(deadline: float | None) -> float | None:
    return None if deadline is None else max(0.0, deadline - time.monotonic())


def _pause(failures: int, deadline: float) -> None:
    time.sleep(min(_REDIAL.delay(failures), max(0.0, deadline - time.monotonic())))


def _path(method: str) -> str:
    return f"/etcdserverpb.{method}"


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
    request = pb.MemberListRequest(linearizable=True)
    try:
        with contextlib.closing(Connection(settings)) as connection:
            found = connection.call("Cluster/MemberList", request, pb.MemberListResponse)
    except CommandError as error:
        raise CommandError(f"failed to fetch endpoints from etcd cluster member list: {error}") from error
    return [url for member in found.members for url in member.clientURLs]
