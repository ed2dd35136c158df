"""Connects to a cluster with one channel for each endpoint. A call moves on if an endpoint cannot be reached.

Synchronous, because a command does one thing after the other. grpc is imported by `Connection` alone: half of the
commands need no server.
"""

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
from kubette.stdx import input_files, system_errors

if TYPE_CHECKING:
    from grpc import Channel, RpcError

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
# For each setting: the marker that its file must contain, Go's name for it, and Go's error if the two files are
# swapped.
_PEM = (
    (
        "cert",
        b"BEGIN CERTIFICATE-----",
        "certificate",
        (
            "failed to find certificate PEM data in certificate input, but did find a private key; PEM inputs may "
            "have been switched"
        ),
    ),
    ("key", b"PRIVATE KEY-----", "key", "found a certificate rather than a key in the PEM for the private key"),
)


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

    def check_certificate(self) -> None:
        """Raise CommandError unless the certificate and the key exist and belong together.

        grpc would end the process.
        """
        if not self.cert and not self.key:
            return
        if not self.cert or not self.key:
            raise bad_args(f"KeyFile and CertFile must both be present[key: {self.key}, cert: {self.cert}]")
        for path, kind, what, switched in _PEM:
            content = _file(getattr(self, path)) or b""
            if kind not in content:
                raise bad_args(
                    "tls: "
                    + (switched if b"-----BEGIN " in content else f"failed to find any PEM data in {what} input")
                )
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_cert_chain(self.cert, self.key)
        except ssl.SSLError as error:
            raise bad_args(
                "tls: private key does not match public key"
                if error.reason == "KEY_VALUES_MISMATCH"
                else f"tls: {error.reason}"
            ) from None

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
        self._current = 0
        self._token: str | None = None  # empty if the server wants none
        self.is_reached = False  # whether any endpoint has ever been reached

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *_: object) -> None:
        for channel in self._channels.values():
            channel.close()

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

        settings = self.settings
        parts = parse_endpoint(endpoint)
        try:
            host = "localhost" if parts.is_unix else parts.host_and_port()[0]
        except ValueError as error:
            return f'{_NOT_CONNECTED} "transport: Error while dialing: {error}"'
        url = f"{parts.scheme or 'http'}://{parts.address}"
        if self._uses_tls(parts):
            name = settings.server_name or host
            files = settings.cacert, settings.cert, settings.key
            cause = dial_failure.of_tls(url, name, *files, verify=not settings.insecure_skip_tls_verify)
        else:
            cause = dial_failure.of_plain(url)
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
        return (("token", self._token),) if self._token else ()

    def _channel(self, endpoint: str) -> "Channel":
        found = self._channels.get(endpoint)
        if found is None:
            found = self._channels[endpoint] = self._open(endpoint)
        return found

    def _open(self, endpoint: str) -> "Channel":
        settings = self.settings
        parts = parse_endpoint(endpoint)
        target = f"unix:{parts.address}" if parts.is_unix else parts.address
        options: list[tuple[str, object]] = [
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
        if not self._uses_tls(parts):
            return self._grpc.insecure_channel(target, options=options)
        root = _file(settings.cacert)
        if settings.insecure_skip_tls_verify:
            root, name = _whatever_it_shows(parts, settings)
            options.append(("grpc.ssl_target_name_override", name))
        elif settings.server_name:
            options.append(("grpc.ssl_target_name_override", settings.server_name))
        credentials = self._grpc.ssl_channel_credentials(root, _file(settings.key), _file(settings.cert))
        return self._grpc.secure_channel(target, credentials, options=options)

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


def _file(path: str) -> bytes | None:
    if not path:
        return None
    try:
        return input_files.read(path)
    except OSError as error:
        raise CommandError(f"open {path}: {system_errors.cause(error)}", Exit.BAD_ARGS) from error


def _whatever_it_shows(endpoint: Endpoint, settings: Settings) -> tuple[bytes, str]:
    """Fetch the server's certificate and one of its names, so that it can be trusted without verification."""
    from cryptography import x509

    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if settings.cert:
        context.load_cert_chain(settings.cert, settings.key)
    import socket

    try:
        host, port = endpoint.host_and_port()
        with (
            socket.create_connection((host, port), timeout=settings.dial_timeout_s) as plain,
            context.wrap_socket(plain, server_hostname=host) as secure,
        ):
            shown = secure.getpeercert(binary_form=True) or b""
    except (OSError, ValueError) as error:
        raise deadline_exceeded() from error
    certificate = x509.load_der_x509_certificate(shown)
    names = [host]
    try:
        alternatives = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        names = [
            *alternatives.get_values_for_type(x509.DNSName),
            *map(str, alternatives.get_values_for_type(x509.IPAddress)),
        ] or names
    except x509.ExtensionNotFound:
        pass
    return ssl.DER_cert_to_PEM_cert(shown).encode(), names[0]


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
