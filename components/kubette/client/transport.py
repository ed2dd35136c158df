"""One HTTP connection pool to one API server: TLS, credentials, timeouts, and failures in Go's words.

Credentials are reloaded when their files change. A rotated client certificate applies to new connections, and a rotated
token to the next request. A failed exchange is a `TransportError` that knows whether it is definite (nothing was sent)
or not. A write is sent once.
"""

import asyncio
import os
import socket
import ssl
import urllib.parse
from collections.abc import Mapping, Sequence

import aiohttp
from multidict import CIMultiDict

from kubette.client.kubeconfig import ClientConfig
from kubette.client.outage import Outage
from kubette.component_base import error_text, version
from kubette.component_base.crypto import tls, tls_resumption
from kubette.component_base.crypto.go_x509 import certificates
from kubette.component_base.http import http_client
from kubette.component_base.monitoring.request_metrics import NO_ANSWER, RequestMetrics
from kubette.component_base.run import StartupError
from kubette.stdx import go_addresses, go_urls, input_files, ip_family, saved_text, tcp_keepalive
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.go_quoting import quoted

# A silent server is given up after 20 s. A request that is sent just before then starts that time again, so the worst
# case is 40 s. client-go's HTTP/2 pings take up to 45 s.
KEEPALIVE_IDLE_S = 4
KEEPALIVE_INTERVAL_S = 2
KEEPALIVE_PROBES = 8
CONNECT_TIMEOUT_S = 10.0
MAX_CONNECTIONS = 512  # watches hold one each; more requests than this wait for a free one
_RESENT_WRITES = frozenset({"PUT", "DELETE"})  # aiohttp considers these safe to resend, but Go's client does not.


class TransportError(Exception):
    """No response came. `definite`: the request surely had no effect."""

    def __init__(self, message: str, definite: bool) -> None:
        super().__init__(message)
        self.definite = definite


class _NotAgain(Exception):
    """Carries an error past aiohttp's second try."""

    def __init__(self, error: Exception) -> None:
        super().__init__()
        self.error = error


async def _once(request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
    """Keep aiohttp from sending a write again. The error of a second try would hide that the first took effect."""
    try:
        return await send(request)
    except (aiohttp.ClientOSError, aiohttp.ServerDisconnectedError) as error:
        raise _NotAgain(error) from None


class _FileCredentials:
    """The TLS context and token of a configuration, renewed when their files change."""

    def __init__(self, config: ClientConfig) -> None:
        self._config = config
        self._context: ssl.SSLContext | None = None
        self._context_stamp: tuple[int, ...] = ()
        self._token = config.token
        self._token_stamp: tuple[int, ...] = ()

    def context(self) -> ssl.SSLContext:
        config = self._config
        stamp = _stamp(config.ca_file, config.cert_file, config.key_file)
        if self._context is None or (stamp != self._context_stamp and 0 not in stamp):
            self._context = self._new_context()
            self._context_stamp = stamp
        return self._context

    def _new_context(self) -> ssl.SSLContext:
        config = self._config
        verify = not config.insecure_skip_tls_verify
        has_pair_data = bool(config.cert_data or (config.cert_file and config.key_data))
        files = ("", "") if has_pair_data else (config.cert_file, config.key_file)
        ca_file = "" if config.ca_data else config.ca_file
        context = tls.client_context(
            ca_file, *files, verify=verify, ca_data=config.ca_data, kind=tls_resumption.Context
        )
        if has_pair_data:
            certificate = config.cert_data or tls.read_pem(config.cert_file)
            _load_pair(context, certificate, config.key_data or tls.read_pem(config.key_file))
        return context

    def token(self) -> str:
        config = self._config
        if not config.token_file:
            return self._token
        stamp = _stamp(config.token_file)
        if stamp != self._token_stamp and 0 not in stamp:
            self._token = saved_text.decode(input_files.read(config.token_file)).strip()
            self._token_stamp = stamp
        return self._token


def check(config: ClientConfig) -> None:
    """Raise StartupError for what client-go refuses when it builds a client. It reads a pair of files only later."""
    try:
        _ = go_urls.parse(config.server).port
    except ValueError:
        raise StartupError(f'host must be a URL or a host:port pair: "{config.server}"') from None
    if not config.server.startswith("https://"):
        return
    if config.insecure_skip_tls_verify and (config.ca_file or config.ca_data):
        raise StartupError("specifying a root certificates file with the insecure flag is not allowed")
    authorities = config.ca_data or (config.ca_file and tls.read_pem(config.ca_file))
    if authorities and (problem := certificates.roots_problem(authorities.encode(errors="replace"))):
        raise StartupError(problem)
    if config.cert_data:
        context = tls.Context(ssl.PROTOCOL_TLS_CLIENT)
        _load_pair(context, config.cert_data, config.key_data or tls.read_pem(config.key_file))


def _stamp(*files: str) -> tuple[int, ...]:
    """Return the files' modification times, with 0 for a file that is currently missing."""
    stamps = []
    for file in filter(None, files):
        try:
            stamps.append(os.stat(file).st_mtime_ns)
        except OSError:
            stamps.append(0)
    return tuple(stamps)


def _load_pair(context: tls.Context, cert: str, key: str) -> None:
    try:
        context.load_pair(cert.encode(errors="replace"), key.encode(errors="replace"))
    except ssl.SSLError as error:
        raise StartupError(tls.pair_problem(error, cert, key)) from error


def _open_socket(address: aiohttp.AddrInfoType) -> socket.socket:
    """Return a TCP socket that detects a dead peer."""
    family, kind, protocol, _, _ = address
    sock = socket.socket(family, kind, protocol)
    tcp_keepalive.enable(sock, KEEPALIVE_IDLE_S, KEEPALIVE_INTERVAL_S, KEEPALIVE_PROBES)
    tcp_keepalive.limit_unacknowledged(sock, KEEPALIVE_IDLE_S + KEEPALIVE_INTERVAL_S * KEEPALIVE_PROBES)
    return sock


class Transport:
    """Sends requests to `config.server`, `max_connections` of them at once; closed by `close`."""

    def __init__(self, config: ClientConfig, user_agent: str = "", max_connections: int = MAX_CONNECTIONS) -> None:
        self.config = config
        self._credentials = _FileCredentials(config)
        self._secure = config.server.startswith("https://")
        self._host = go_urls.parse_or_empty(config.server).netloc
        self._user_agent = user_agent or f"kubette/{version.git_version()}"
        self._max_connections = max_connections
        self._session: aiohttp.ClientSession | None = None
        self.metrics: RequestMetrics | None = None
        self.outage = Outage()

    def _open(self) -> aiohttp.ClientSession:
        if self._session is None:
            self._session = http_client.session(
                open_socket=_open_socket,
                connections_max=self._max_connections,
                skip_auto_headers=("User-Agent", "Content-Type"),
            )
        return self._session

    def _proxy(self) -> str | None:
        if not self.config.may_use_proxy:
            return None
        proxy = http_client.proxy_for(go_urls.parse_or_empty(self.config.server))
        return proxy.geturl() if proxy else None

    def tls_context(self) -> ssl.SSLContext:
        """Return the context of the next connection."""
        return self._credentials.context()

    async def close(self) -> None:
        session = self._session
        self._session = None
        if session is not None:
            await session.close()

    async def send(
        self,
        method: str,
        path: str,
        params: Sequence[tuple[str, str]] | Mapping[str, str] = (),
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
        timeout_s: float | None = 30.0,
        idle_timeout_s: float | None = None,
    ) -> aiohttp.ClientResponse:
        """Return the response with its body still unread; the caller must release it. Raises TransportError."""
        url = self.config.server + path
        if params:
            url += ("&" if "?" in path else "?") + urllib.parse.urlencode(
                list(params.items()) if isinstance(params, Mapping) else list(params)
            )
        timeout = aiohttp.ClientTimeout(total=timeout_s, sock_connect=CONNECT_TIMEOUT_S, sock_read=idle_timeout_s)
        import yarl

        started = SYSTEM_CLOCK.monotonic()
        code = NO_ANSWER
        try:
            response = await self._open().request(
                method,
                yarl.URL(url, encoded=True),
                data=body,
                headers=self._headers(headers or {}),
                timeout=timeout,
                ssl=self._credentials.context() if self._secure else False,
                server_hostname=self._server_name(),
                proxy=self._proxy(),
                allow_redirects=False,
                read_bufsize=1 << 18,
                middlewares=(_once,) if method in _RESENT_WRITES else None,
            )
            code = str(response.status)
            self.outage.end()
            return response
        except (TimeoutError, aiohttp.ClientError, OSError, StartupError, _NotAgain) as failure:
            error = failure.error if isinstance(failure, _NotAgain) else failure
            if is_definite(error):
                self.outage.begin()
            raise TransportError(
                f'{method.capitalize()} "{url}": {self.describe(error)}', is_definite(error)
            ) from error
        except ValueError as error:  # The request could not even be written.
            raise TransportError(f'{method.capitalize()} "{url}": {self._why_unusable(error)}', False) from error
        finally:
            if self.metrics is not None:
                self.metrics.answered(self._host, method, code, SYSTEM_CLOCK.monotonic() - started)

    def _server_name(self) -> str | None:
        """Return the name to ask for in a handshake, if it is not the server's host. Raises OSError."""
        name = self.config.tls_server_name
        if not name:
            return None
        try:
            go_addresses.check_host(name)
        except ValueError:
            raise OSError(f"tls: invalid server name {quoted(name)}") from None
        return name

    def _headers(self, given: Mapping[str, str]) -> CIMultiDict[str]:
        """Add the usual headers to a request's own. Raises OSError if the file of the token cannot be read."""
        headers = CIMultiDict({"Accept": "application/json", "User-Agent": self._user_agent, **given})
        if "Authorization" not in headers and (token := self._credentials.token()):
            headers["Authorization"] = f"Bearer {token}"
        if self.config.impersonate:
            headers["Impersonate-User"] = self.config.impersonate
            for group in self.config.impersonate_groups:
                headers.add("Impersonate-Group", group)
        return headers

    def _why_unusable(self, error: ValueError) -> str:
        """Blame the server's address if that is malformed. Otherwise a header is, such as a token with a line end."""
        try:
            url = go_urls.parse(self.config.server)
            go_addresses.parse_host_port(ip_family.host_port(url.hostname, url.port or 0))
        except ValueError as flaw:
            return f"dial tcp: {flaw}"
        return f"net/http: invalid request: {error}"

    def describe(self, error: BaseException) -> str:
        """Describe an exception of aiohttp in the words of Go's net/http."""
        if isinstance(error, asyncio.TimeoutError):
            return "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
        return error_text.describe(error)


def is_definite(error: BaseException) -> bool:
    """Return whether the connection was never made, so that the server cannot have acted."""
    unconnected = (aiohttp.ClientConnectorError, aiohttp.ClientHttpProxyError, aiohttp.ConnectionTimeoutError)
    return isinstance(error, (*unconnected, StartupError))
