"""Sends a probe's HTTP/1.1 request. It uses no proxy, verifies no certificate, and follows same-host redirects."""

import dataclasses
import socket
import ssl
import string
import urllib.parse
from collections.abc import Mapping
from dataclasses import dataclass, field

from kubette.api import changes
from kubette.apimachinery import k8s
from kubette.component_base import version
from kubette.component_base.crypto import tls
from kubette.component_base.http import http1
from kubette.component_base.http.health_line import HealthLine
from kubette.stdx import go_addresses, go_integers, go_urls, ip_family, mappings, system_errors

REDIRECTS_MAX = 10


class ProbeError(Exception):
    """The response is not HTTP, or the request cannot be sent."""


@dataclass(frozen=True, slots=True)
class Request:
    """Holds the address, path and headers of a probe's request."""

    scheme: str
    host: str
    port: int
    path: str
    headers: Mapping[str, str] = field(default_factory=dict)
    is_http2: bool = False

    @property
    def address(self) -> str:
        return joined(self.host, self.port)

    @property
    def url(self) -> str:
        return f"{self.scheme}://{self.address}{self.path}"


def joined(host: str, port: int) -> str:
    return ip_family.host_port(host, port)


def described(error: OSError, address: str) -> str:
    """Describe a failed connection in the words of Go's net package."""
    if isinstance(error, ssl.SSLError):
        if error.reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
            return "http: server gave HTTP response to HTTPS client"
        return f"tls: {(error.reason or 'handshake failure').lower().replace('_', ' ')}"
    if isinstance(error, socket.gaierror):
        return f"dial tcp: lookup {address.rpartition(':')[0]}: no such host"
    if isinstance(error, ConnectionAbortedError) and error.errno is None:  # asyncio has given up on the handshake.
        return "net/http: TLS handshake timeout"
    cause = system_errors.by_number(error)
    if isinstance(error, ConnectionResetError):
        return f"read tcp {address}: read: connection reset by peer"
    return f"dial tcp {address}: connect: {cause}"


def resolve_port(port: int | str, container: k8s.Container) -> int:
    """Resolve a port number, or the name of one of the container's ports, to a number. Raises ProbeError."""
    for entry in container.get("ports") or []:
        if entry.get("name") == port:
            return int(entry["containerPort"])
    if isinstance(port, str) and changes.PROBE_NAMES_UNKNOWN_PORT.is_in(version.minor()):
        raise ProbeError(f'port "{port}" not found')
    try:
        number = go_integers.atoi(str(port))
    except ValueError as error:
        raise ProbeError(str(error)) from None
    if not 0 < number < 65536:
        raise ProbeError(f"invalid port number: {number}")
    return number


def request_of(action: k8s.HTTPGetAction, container: k8s.Container, pod_ip: str, purpose: str = "probe") -> Request:
    """Build the request of an httpGet action. Raises ProbeError for a port that does not exist."""
    path = str(action.get("path") or "/")
    headers: dict[str, str] = {}
    for header in action.get("httpHeaders") or []:
        name = header["name"].title()
        value = header.get("value", "")
        headers[name] = f"{headers[name]}, {value}" if name in headers else value
    major, minor = version.major_minor()
    headers.setdefault("User-Agent", f"kube-{purpose}/{major}.{minor}")
    headers.setdefault("Accept", "*/*")
    if headers["Accept"] == "":
        del headers["Accept"]
    scheme = str(action.get("scheme") or "HTTP").lower()
    host = action.get("host") or pod_ip
    port = resolve_port(action["port"], container)
    is_http2 = action.get("protocol") == "HTTP2" and purpose == "probe"
    return Request(scheme, host, port, path if path.startswith("/") else f"/{path}", headers, is_http2)


def unverified() -> ssl.SSLContext:
    """Return a TLS context that verifies nothing. Callers keep it, because it costs more to make than a probe."""
    context = tls.Context(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def host_flaw(host: str) -> str:
    """Return why the host of a probe or a hook cannot be dialled. The API takes any text in that field."""
    try:
        go_addresses.check_host(host)
    except ValueError as error:
        return f"dial tcp: {error}"
    return ""


async def get(
    request: Request, context: ssl.SSLContext | None = None, kept: HealthLine | None = None
) -> tuple[int, dict[str, str], bytes]:
    """Return the response's status, headers and the start of its body. Use a new connection unless one is `kept`.

    Raises OSError or ProbeError. The caller sets the timeout.
    """
    for _ in range(REDIRECTS_MAX):
        status, headers, body = await _get_once(request, context, kept)
        location = headers.get("location", "")
        following = _redirected(request, location) if status in (301, 302, 303, 307, 308) and location else None
        if following is None:
            return status, headers, body
        request = following
    raise ProbeError("stopped after 10 redirects")


def _redirected(request: Request, location: str) -> Request | None:
    """Return the next request, or None if the redirect leads to another host. Raises ProbeError."""
    try:
        target = go_urls.parse(go_urls.resolve(request.url, location))
        port = target.port or (443 if target.scheme == "https" else 80)
    except ValueError as error:
        raise ProbeError(f'failed to parse Location header "{location}": {error}') from error
    if target.hostname != request.host.lower():
        return None
    if target.scheme not in ("http", "https"):
        raise ProbeError(f'unsupported protocol scheme "{target.scheme}"')
    path = (target.path or "/") + (f"?{target.query}" if target.query else "")
    return dataclasses.replace(request, scheme=target.scheme, port=port, path=path)


async def _get_once(
    request: Request, context: ssl.SSLContext | None, kept: HealthLine | None
) -> tuple[int, dict[str, str], bytes]:
    if not request.host:
        raise ProbeError("no IP address")
    if flaw := host_flaw(request.host):
        raise ProbeError(flaw)
    secure = (context or unverified()) if request.scheme == "https" else None
    headers = {"Host": request.address, **{name.title(): value for name, value in request.headers.items()}}
    headers.pop("Content-Length", None)  # a probe has no body, whatever its httpHeaders say
    target = urllib.parse.quote(request.path, safe=string.punctuation)
    if request.is_http2 and secure is None:
        return await _get_over_http2(request, target, headers)
    if kept is None:
        headers.setdefault("Connection", "close")
    line = kept or HealthLine()
    try:
        head, body = await line.get((request.host, request.port), secure, target, headers)
    except http1.ProtocolError as error:
        raise ProbeError(str(error)) from error
    finally:
        if kept is None:
            line.close()
    return head.status, {name.lower(): value for name, value in head.headers}, body


async def _get_over_http2(request: Request, target: str, headers: dict[str, str]) -> tuple[int, dict[str, str], bytes]:
    from kubette.kubelet.probes import http2_exchange

    pseudo = {":method": "GET", ":scheme": "http", ":authority": headers["Host"], ":path": target}
    others = mappings.without_keys(headers, ["Host", "Connection"])
    try:
        response = await http2_exchange.ask((request.host, request.port), None, {**pseudo, **others})
    except http1.ProtocolError as error:
        raise ProbeError(str(error)) from error
    return int(response.headers[":status"]), response.headers, response.body
