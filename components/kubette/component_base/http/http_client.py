"""The one set-up of HTTP clients: proxies, trust and timeouts.

Code in an event loop opens a `session`, and other code calls `send` or `fetch`. Those two do without aiohttp, because
its import takes five times as long as this module's, and short commands would wait for it. Only the caller knows
whether a request may be repeated, so it retries with `stdx.polling`.
"""

import base64
import http.client
import os
import socket
import ssl
import urllib.parse
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, cast

from kubette.component_base.http import proxy_rules
from kubette.stdx import go_urls
from kubette.stdx.go_quoting import quoted

if TYPE_CHECKING:
    import aiohttp

Url = urllib.parse.SplitResult
FAILURES = (OSError, http.client.HTTPException)  # A blocking request raises these, and so does reading its body.
BODY_BYTES_MAX = 64 << 20
CONNECTIONS_MAX = 100
REDIRECTS_MAX = 10
IDLE_CONNECTION_S = 60.0  # Servers close an idle connection after 90 seconds.


class ProxyError(OSError):
    """A proxy has opened no tunnel. `status` is 0 if it has not responded in time."""

    def __init__(self, cause: str, status: int = 0) -> None:
        super().__init__(f"proxyconnect tcp: {cause}")
        self.status = status


class Response(http.client.HTTPResponse):
    """A response whose body is still to be read. Closing it closes `sock`."""

    sock: socket.socket
    # Ctrl-C may come before the constructor has set this. The finalizer needs it, and Python 3.13 prints its errors.
    fp: Any = None


def session(
    timeout_s: float | None = None,
    tls: ssl.SSLContext | None = None,
    open_socket: "Callable[[aiohttp.AddrInfoType], socket.socket] | None" = None,
    connections_max: int = CONNECTIONS_MAX,
    **options: Any,
) -> "aiohttp.ClientSession":
    """Return a pool of direct connections. `timeout_s` limits a whole request, and `options` are aiohttp's.

    An HTTPS request needs a TLS context, from here or of its own. aiohttp's default one has no CAs after a warm start.
    """
    import aiohttp

    connector = aiohttp.TCPConnector(
        ssl=tls or True, limit=connections_max, keepalive_timeout=IDLE_CONNECTION_S, socket_factory=open_socket
    )
    if timeout_s is not None:
        options["timeout"] = aiohttp.ClientTimeout(total=timeout_s)
    return aiohttp.ClientSession(connector=connector, **options)


def send(
    url: str,
    timeout_s: float | None,
    *,
    method: str = "GET",
    headers: Mapping[str, str] | None = None,
    body: bytes | None = None,
    tls: ssl.SSLContext | None = None,
    may_use_proxy: bool = False,
) -> Response:
    """Send one request on a new connection, and return the response whatever its status.

    `timeout_s` limits each wait. Without `tls`, the system's CAs are trusted.
    """
    try:
        parts = go_urls.parse(url)
    except ValueError as error:
        raise OSError(str(error)) from None
    proxy = proxy_for(parts) if may_use_proxy else None
    name, port = address_of(proxy or parts)
    try:
        sock = socket.create_connection((name, port), timeout_s)
    except UnicodeError:  # The name has an empty label, or one that is too long.
        raise OSError(f"dial tcp: lookup {name}: no such host") from None
    return send_on(sock, proxy, method, parts, headers or {}, body, tls, timeout_s)


def fetch(
    url: str, timeout_s: float, *, method: str = "GET", body: bytes | None = None, tls: ssl.SSLContext | None = None
) -> tuple[int, bytes]:
    """Ask a server directly, and return the status and the body."""
    with send(url, timeout_s, method=method, body=body, tls=tls) as response:
        return response.status, response.read(BODY_BYTES_MAX)


def follow(url: str, get: Callable[[str], Response]) -> Response:
    """Call `get` with the URL and with each one that it redirects to, and return the last response."""
    location = url
    for _ in range(REDIRECTS_MAX):
        response = get(location)
        target = response.getheader("Location")
        if not (300 <= response.status < 400 and target):
            return response
        response.close()
        try:
            location = go_urls.resolve(location, target)
        except ValueError as error:
            raise OSError(f"failed to parse Location header {quoted(target)}: {error}") from None
        if url.startswith("https:") and not location.startswith("https:"):
            raise OSError(f"{url} redirects to an address without TLS")
    raise OSError(f"{url} redirects more than {REDIRECTS_MAX} times")


def send_on(
    sock: socket.socket,
    proxy: Url | None,
    method: str,
    url: Url,
    headers: Mapping[str, str],
    body: bytes | None,
    tls: ssl.SSLContext | None,
    timeout_s: float | None,
) -> Response:
    """Do the same as `send` on a socket that is connected to the proxy or the server. The response takes it over."""
    target = (url.path or "/") + (f"?{url.query}" if url.query else "")
    try:
        name, port = address_of(url)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if proxy is not None and url.scheme == "https":
            _open_tunnel(sock, url.netloc if url.port else f"{url.netloc}:{port}", proxy)
        elif proxy is not None:
            target = url.geturl()
            headers = {**headers, **proxy_rules.headers_for(proxy)}
        sock.settimeout(timeout_s)
        if url.scheme == "https":
            sock = (tls or _system_context()).wrap_socket(sock, server_hostname=name)
        connection = http.client.HTTPConnection(name, port)
        connection.response_class = Response
        connection.sock = sock
        connection.request(method, target, body, {"Connection": "close", **_host_header(url, headers), **headers})
        response = cast(Response, connection.getresponse())
        response.sock = sock
        return response
    finally:
        sock.close()  # The response's own file keeps the socket open.


def address_of(url: Url) -> tuple[str, int]:
    """Return the host and the port to dial. Raises OSError."""
    if url.scheme not in ("http", "https"):
        raise OSError(f'unsupported protocol scheme "{url.scheme}"')
    if not url.hostname:
        raise OSError("http: no Host in request URL")
    try:
        return url.hostname, url.port or (443 if url.scheme == "https" else 80)
    except ValueError as error:
        raise OSError(f"dial tcp: {error}") from None


def proxy_for(url: Url) -> Url | None:
    """Return the proxy that the environment names for a URL. As in Go, loopback never has one."""
    proxy = proxy_rules.proxy_of(url, os.environ)
    if proxy is not None and proxy.scheme != "http":
        raise OSError(f'proxyconnect tcp: unsupported proxy scheme "{proxy.scheme}"')
    return proxy


def basic(username: str, password: str) -> str:
    return "Basic " + base64.b64encode(f"{username}:{password}".encode()).decode()


def _system_context() -> ssl.SSLContext:
    from kubette.component_base.crypto import tls  # It imports asyncio.

    return tls.trusting()


def _host_header(url: Url, given: Mapping[str, str]) -> dict[str, str]:
    return {} if "host" in map(str.lower, given) else {"Host": url.netloc.rpartition("@")[2]}


def _open_tunnel(sock: socket.socket, authority: str, proxy: Url) -> None:
    headers = [f"{name}: {value}" for name, value in {"Host": authority, **proxy_rules.headers_for(proxy)}.items()]
    sock.sendall("\r\n".join([f"CONNECT {authority} HTTP/1.1", *headers, "", ""]).encode())
    with Response(sock, method="CONNECT") as response:
        try:
            response.begin()
        except TimeoutError as error:
            raise ProxyError("i/o timeout") from error
        if response.status != 200:
            raise ProxyError(f"{response.status} {response.reason}", response.status)
