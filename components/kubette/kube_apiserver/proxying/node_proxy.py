"""Connections to kubelets, pods and services on behalf of a client: responses are streamed, and upgraded connections
are passed through as bytes.

An upgrade (exec, attach, port-forward; WebSocket and SPDY alike) is authorized, admitted and located here, and from
then on is two sockets joined: whatever client and kubelet agree on works.
"""

import asyncio
import dataclasses
import socket
import ssl
import string
import urllib.parse
from collections.abc import Iterator, Sequence
from typing import Protocol

import orjson
from aiohttp import web

from kubette.apimachinery import status
from kubette.component_base import error_text
from kubette.component_base.crypto import tls
from kubette.component_base.http import http1, http_client, proxy_dialing, proxy_rules, tunnel
from kubette.kube_apiserver import connections
from kubette.kube_apiserver.audit import auditor as audit
from kubette.kube_apiserver.auth import authenticators
from kubette.kube_apiserver.filters import answer, bodies
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.proxying import websocket_log
from kubette.kube_apiserver.proxying.kubelet_location import Location, is_proxyable
from kubette.program_options.kube_apiserver.options import Options
from kubette.stdx import go_addresses, go_urls, ip_family, system_errors, tcp_keepalive, transports

DIAL_TIMEOUT_S = 30.0  # as in the transports of Go and client-go
IDLE_TIMEOUT_S = 4 * 3600.0  # upstream's streaming-connection-idle-timeout
REFUSAL_BYTES_MAX = 64 * 1024
PAGE_BYTES_MAX = 8 << 20  # a web page whose links are to be rewritten is held whole
HOP_BY_HOP = frozenset(
    {
        "connection",
        "expect",
        "keep-alive",
        "proxy-authenticate",
        "proxy-authorization",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
        "proxy-connection",
    }
)
Headers = Sequence[tuple[str, str]]
# Credentials are for this server, never for what is behind it.
PRIVATE = frozenset(
    {"authorization", "impersonate-user", "impersonate-group", "impersonate-uid", "host", "accept-encoding"}
)


class DialError(status.ApiError):
    """A backend cannot be reached. `cause` is what Go's dialer says."""

    def __init__(self, location: Location, error: OSError) -> None:
        self.cause = error_text.describe(error)
        if isinstance(error, TimeoutError):
            self.cause = f"dial tcp {_address(location)}: i/o timeout"
        elif isinstance(error, socket.gaierror):
            self.cause = f"dial tcp: {error_text.of_lookup(error, location.host)}"
        elif not isinstance(error, (ssl.SSLError, http_client.ProxyError)):
            self.cause = f"dial tcp {_address(location)}: connect: {self.cause}"
        super().__init__(503, "ServiceUnavailable", f"error trying to reach service: {self.cause}")


class Dialer:
    """Opens connections: to kubelets with the API server's client certificate, to others without."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self._kubelet: ssl.SSLContext | None = None
        self._plain: ssl.SSLContext | None = None

    def _context(self, kubelet: bool) -> ssl.SSLContext:
        options = self._options
        if kubelet:
            if self._kubelet is None:
                ca = options.kubelet_certificate_authority
                pair = (options.kubelet_client_certificate, options.kubelet_client_key)
                # As upstream, half a pair is ignored, and the kubelet then sees an anonymous client.
                cert_file, key_file = pair if all(pair) else ("", "")
                self._kubelet = tls.client_context(ca, cert_file, key_file, verify=bool(ca))
            return self._kubelet
        if self._plain is None:
            self._plain = tls.client_context(verify=False)
        return self._plain

    async def resolve(self, location: Location) -> Location:
        """Return the location with an address to which proxying is allowed. This may ask a name server."""
        return await checked(location)

    async def open(self, location: Location, kubelet: bool) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Connect to a kubelet, a pod or a Service. A failure raises an ApiError in Go's words."""
        context = self._context(kubelet) if location.scheme == "https" else None
        return await connect(
            location, context, location.host, float(self._options.kubelet_timeout) if kubelet else DIAL_TIMEOUT_S
        )


class Opener(Protocol):
    """Anything that opens connections as a Dialer does."""

    async def open(self, location: Location, kubelet: bool) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]: ...


async def connect(
    location: Location, context: ssl.SSLContext | None, server_name: str, timeout_s: float = DIAL_TIMEOUT_S
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Open a connection to the location. Raises an ApiError that is worded as in Go."""
    try:
        async with asyncio.timeout(timeout_s):
            reader, writer = await _dial(location, context, server_name)
    except OSError as error:
        raise DialError(location, error) from error
    except ValueError as error:  # A Node's address can be any text, and Python does not look up every text.
        raise DialError(location, socket.gaierror(socket.EAI_NONAME, str(error))) from error
    transports.keep_last_data(writer.transport)
    if not writer.is_closing() and (sock := writer.get_extra_info("socket")) is not None:
        tcp_keepalive.limit_silence(sock, tcp_keepalive.CLIENT_GO_S)
    return reader, writer


def _proxy_of(location: Location) -> http_client.Url | None:
    if not location.may_use_proxy:
        return None
    return http_client.proxy_for(go_urls.parse_or_empty(f"{location.scheme}://{_address(location)}"))


async def _dial(
    location: Location, context: ssl.SSLContext | None, server_name: str
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    host = location.address or location.host
    proxy = _proxy_of(location)
    if proxy is None:
        return await asyncio.open_connection(
            host, location.port, ssl=context, server_hostname=server_name if context else None
        )
    if context is None:
        return await proxy_dialing.dial(proxy)
    return await proxy_dialing.tunnel(proxy, ip_family.host_port(host, location.port), context, server_name)


async def checked(location: Location) -> Location:
    """Resolve the location and pin its address, so that the name cannot resolve differently when it is dialled.

    Raises BadRequest if proxying to the address is not allowed.
    """
    if address := go_addresses.ip_or_none(location.host):
        addresses = [str(address)]
    else:
        try:
            found = await asyncio.get_running_loop().getaddrinfo(location.host, location.port, type=socket.SOCK_STREAM)
        except (OSError, UnicodeError):
            raise status.bad_request(f"lookup {location.host}: no such host") from None
        addresses = [str(one[4][0]) for one in found]
    if not all(map(is_proxyable, addresses)):
        raise status.bad_request("address not allowed")
    return dataclasses.replace(location, address=addresses[0])


async def _open(dialer: Opener, location: Location, kubelet: bool, failure: str = "") -> http1.Asking:
    """Connect. With `failure`, an error begins with those words, and has no reason that kubectl would print."""
    try:
        return http1.Asking(*await dialer.open(location, kubelet))
    except DialError as error:
        if not failure:
            raise
        raise status.ApiError(500, "", f"{failure}: {error.cause}") from error


def _address(location: Location) -> str:
    return ip_family.host_port(location.host, location.port)


def _get(location: Location) -> str:
    return f'Get "{location.scheme}://{_address(location)}{location.target}"'


def _passed_on(request: web.BaseRequest, upgrade: bool) -> Iterator[tuple[str, str]]:
    """Yield the client's headers that are forwarded to the backend."""
    for name, value in request.headers.items():
        lowered = name.lower()
        if lowered in PRIVATE or lowered.startswith(("impersonate-extra-", "x-remote-")):
            continue
        if lowered in HOP_BY_HOP and not (upgrade and lowered in ("connection", "upgrade")):
            continue
        if lowered in ("content-length", "content-encoding") and upgrade:
            continue
        yield name, ", ".join(authenticators.without_token(value)) if lowered == "sec-websocket-protocol" else value


async def _ask(
    backend: http1.Asking,
    request: web.BaseRequest,
    location: Location,
    extra: Headers,
    *,
    upgrade: bool,
    method: str = "",
) -> http1.AnswerHead:
    """Pass the request on, and wait for the beginning of the response."""
    headers = [("Host", ip_family.host_port(location.host, location.port)), *_passed_on(request, upgrade), *extra]
    has_body = request.can_read_body and not upgrade
    if not upgrade:
        headers.append(("Connection", "close"))
    if has_body and not any(name.lower() == "content-length" for name, _ in headers):
        headers.append(("Transfer-Encoding", "chunked"))
    target = urllib.parse.quote(location.target, safe=string.punctuation)
    if location.scheme == "http" and (proxy := _proxy_of(location)):
        # Without TLS there is no tunnel, and the proxy reads the destination from the request (RFC 9112 §3.2.2).
        target = f"http://{ip_family.host_port(location.address or location.host, location.port)}{target}"
        headers += proxy_rules.headers_for(proxy).items()
    try:
        backend.begin(method or request.method, target, headers)
        if has_body:
            bodies.invite(request)
            async for data in request.content.iter_chunked(http1.CHUNK_BYTES):
                await backend.write(data)
        return await backend.answer()
    except http1.ProtocolError as error:
        raise status.service_unavailable(f"error trying to reach service: {error}") from error
    except OSError as error:
        if request.transport is None:  # It is the client that has gone.
            raise
        why = system_errors.cause(error)
        raise status.service_unavailable(f"error trying to reach service: {why}") from error


async def stream(
    dialer: Opener,
    request: web.BaseRequest,
    location: Location,
    *,
    kubelet: bool,
    method: str = "",
    extra: Headers = (),
    checked: bool = False,
    page_prefix: str = "",
    rejects_redirects: bool = False,
) -> Answer | web.StreamResponse:
    """Forward the request and stream the response (logs, proxies).

    When `checked`, a refusal becomes a Status (upstream's GenericHttpResponseChecker). `page_prefix` is the proxy path
    of the backend's root. If it is given, redirects and the links of web pages are rewritten to lead through the proxy.
    """
    from kubette.kube_apiserver.proxying import proxied_links

    backend = await _open(dialer, location, kubelet, _get(location) if checked else "")
    try:
        head = await _ask(backend, request, location, extra, upgrade=False, method=method)
        code = head.status
        if checked and not 200 <= code <= 206:
            return _log_refusal(request, code, await backend.read_beginning(REFUSAL_BYTES_MAX))
        if rejects_redirects and 300 <= code < 400 and any(name.lower() == "location" for name, _ in head.headers):
            return Answer(
                b"the backend attempted to redirect this request, which is not permitted",
                502,
                "text/plain; charset=utf-8",
            )
        response = answer.stream(request, 200 if checked else code)
        host_port = ip_family.host_port(location.host, location.port)
        for name, value in [("Content-Type", "text/plain")] if checked else head.headers:
            if name.lower() == "location" and page_prefix:
                value = proxied_links.moved(value, host_port, page_prefix)
            if name.lower() not in HOP_BY_HOP and name.lower() not in ("content-length", "date"):
                response.headers.add(name, value)
        is_page = page_prefix and response.content_type == "text/html" and "Content-Encoding" not in response.headers
        page = bytearray()
        await response.prepare(request)
        audit.started(request, code)
        while data := await _read_body(backend):
            if is_page and len(page) + len(data) <= PAGE_BYTES_MAX:
                page += data
                continue
            # The page is too large to buffer, so it is sent without rewriting.
            is_page = False
            await response.write(bytes(page) + data)
            page.clear()
        if page:
            await response.write(proxied_links.rewritten(bytes(page), host_port, page_prefix))
        await response.write_eof()
        return response
    finally:
        backend.writer.close()


async def _read_body(backend: http1.Asking) -> bytes:
    """Return the next piece of the response. Raises ConnectionAbortedError if the response breaks off.

    The server then closes the client's connection without the last chunk, so half a response does not look whole.
    """
    try:
        return await backend.read()
    except (OSError, http1.ProtocolError) as error:
        raise ConnectionAbortedError("the backend's response broke off") from error


async def log_over_websocket(
    dialer: Opener, request: web.BaseRequest, location: Location
) -> Answer | web.StreamResponse:
    """Ask the kubelet for a log. The client's connection is upgraded only when the kubelet has agreed."""
    backend = await _open(dialer, location, True, _get(location))
    try:
        head = await _ask(backend, request, location, (), upgrade=False, method="GET")
        if not 200 <= head.status <= 206:
            return _log_refusal(request, head.status, await backend.read_beginning(REFUSAL_BYTES_MAX))
        return await websocket_log.send(request, backend)
    finally:
        backend.writer.close()


async def upgrade(
    dialer: Opener, request: web.BaseRequest, location: Location, *, kubelet: bool, extra: Headers = ()
) -> Answer | web.StreamResponse:
    """Join the client's connection with one to `location`.

    Returns a response only when the backend refuses the upgrade.
    """
    backend = await _open(dialer, location, kubelet, "error dialing backend" if kubelet else "")
    try:
        head = await _ask(backend, request, location, extra, upgrade=True)
        if head.status != 101:
            return _refusal(head.status, await backend.read_beginning(REFUSAL_BYTES_MAX))
        audit.started(request, head.status)
        await tunnel.join(request, backend, head, IDLE_TIMEOUT_S)
    finally:
        backend.writer.close()


def _log_refusal(request: web.BaseRequest, code: int, body: bytes) -> Answer:
    """Word a kubelet's refusal of a log as upstream's GenericHttpResponseChecker does."""
    if code == 400:
        return _refusal(code, body)
    if code == 500:
        error = status.internal(body.decode(errors="replace").strip())
    else:
        pod = request.path.rstrip("/").split("/")[-2]
        text = connections.refusal(connections.Reply(code, "", body, {}))
        details = {"name": pod, "kind": "pods/log"}
        error = status.ApiError(code, _REASONS.get(code, ""), f"{text} ( pods/log {pod})", details)
    return Answer(orjson.dumps(error.to_status()), code)


def _refusal(code: int, body: bytes) -> Answer:
    """Convert a kubelet's plain-text error into the Status that clients expect."""
    try:
        if isinstance(orjson.loads(body), dict):
            return Answer(body, code)
    except orjson.JSONDecodeError:
        pass
    text = body.decode(errors="replace").strip() or f"unable to upgrade connection: {code}"
    return Answer(orjson.dumps(status.ApiError(code, _REASONS.get(code, ""), text).to_status()), code)


_REASONS = {
    400: "BadRequest",
    401: "Unauthorized",
    403: "Forbidden",
    404: "NotFound",
    405: "MethodNotAllowed",
    429: "TooManyRequests",
    500: "InternalError",
}
