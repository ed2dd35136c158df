"""Dials registries and download sites: within a deadline even if a name server is silent, and never when offline.

Pods cannot reach the host's loopback or its link-local addresses, which are *local*. A pull can, for the sake of a
registry on `localhost`. But a pod's author may run a registry, which can name any URL in a redirect or as its token
service, and which is then sent the token that it finds there. So only a local server of the host can refer to another.
"""

import contextlib
import errno
import functools
import http.client
import ipaddress
import queue
import socket
import ssl
import threading
import time
import urllib.parse
import weakref
from collections.abc import Callable, Collection, Sequence
from typing import NamedTuple

from kubette.component_base.http import http_client
from kubette.oci import errors, hosts, network
from kubette.oci.errors import ImageError, Silent, Unreachable
from kubette.stdx import go_urls, ip_family, system_errors, system_trust

CONNECT_TIMEOUT_S = 30.0
READ_TIMEOUT_S = 60.0
NEXT_ADDRESS_S = 0.3  # RFC 8305: a broken IPv6 must not use up the time


class TlsFailed(ImageError):
    """The handshake has failed, so the server has seen no request."""


class NoTls(TlsFailed):
    """The server answered in plain HTTP."""


class _Nowhere(Unreachable):
    """The name has no address, or no route leads to the address."""


class _SilentResolver(_Nowhere, Silent):
    """The name server did not answer in time."""


class _Forbidden(ImageError):
    """A server has referred to a local address, and has no right to."""


class _Connection(NamedTuple):
    sock: socket.socket
    proxy: urllib.parse.SplitResult | None = None
    is_local: bool = False


class Transport:
    """Sends requests to registries. `patience_s` is for each connection, with its name lookup.

    For a name that only the cluster knows, `inner` returns a socket of the cluster's network and the address there.
    `node_socket` returns such a socket too. It is for a port of `localhost` on which the host has no server.
    `node_authorities` are the CAs of the machine's own store, as PEM texts.
    `cluster_ports` are the ports of the host that lead into the cluster.
    """

    def __init__(
        self,
        offline: bool = False,
        patience_s: float = CONNECT_TIMEOUT_S,
        inner: Callable[[str], tuple[socket.socket, str] | None] = lambda _: None,
        node_socket: Callable[[], socket.socket] | None = None,
        node_authorities: Sequence[str] = (),
        cluster_ports: Collection[int] = (),
    ) -> None:
        self._cluster_ports = cluster_ports
        # By response, because a name may resolve to another address each time.
        self._local_servers = weakref.WeakKeyDictionary[http_client.Response, tuple[str, int]]()
        self._node_authorities = tuple(node_authorities)
        self._offline = offline
        self._patience_s = patience_s
        self._inner = inner
        self._node_socket = node_socket

    def send(
        self,
        host: hosts.Host,
        method: str,
        url: str,
        headers: dict[str, str],
        body: bytes | None = None,
        referrer: http_client.Response | None = None,
    ) -> http_client.Response:
        """Return a request's response, whatever its status. Closing it closes the connection. Raises ImageError.

        `referrer` is the response that has named the URL.
        """
        doing = f'failed to do request: {method.title()} "{url.partition("?")[0]}"'  # a query may hold a signature
        try:
            return self._send(host, method, go_urls.parse(url), headers, body, referrer)
        except ImageError as error:
            raise error.within(doing) from error
        except ssl.SSLCertVerificationError as error:
            raise TlsFailed(f"{doing}: {error}") from error
        except ssl.SSLError as error:
            if getattr(error, "reason", "") in (
                "WRONG_VERSION_NUMBER",
                "RECORD_LAYER_FAILURE",
                "PACKET_LENGTH_TOO_LONG",
            ):
                raise NoTls(f"{doing}: http: server gave HTTP response to HTTPS client") from error
            raise TlsFailed(f"{doing}: tls: {system_errors.of_transfer(error)}") from error
        except (OSError, ValueError, http.client.InvalidURL) as error:
            raise ImageError(f"{doing}: {system_errors.of_transfer(error)}") from error
        except http.client.HTTPException as error:  # Its text would show a pod's author what some server has said.
            raise ImageError(f"{doing}: malformed HTTP response") from error

    def _send(
        self,
        host: hosts.Host,
        method: str,
        url: urllib.parse.SplitResult,
        headers: dict[str, str],
        body: bytes | None,
        referrer: http_client.Response | None,
    ) -> http_client.Response:
        server = http_client.address_of(url)
        sock, proxy, is_local = self._connect(url, self._may_be_local(server, referrer))
        sock.settimeout(self._patience_s)
        tls = None
        if url.scheme == "https":
            # A loopback registry is trusted without a certificate, but the hosts that it redirects to are not.
            skip_verify = host.skip_verify and (not host.plain_too or hosts.is_loopback(url.hostname or ""))
            tls = _context(host.authorities, host.client, skip_verify, system_trust.source(), self._node_authorities)
        try:
            response = http_client.send_on(sock, proxy, method, url, headers, body, tls, READ_TIMEOUT_S)
        except http_client.ProxyError as error:
            if not error.status:
                raise Silent(str(error)) from error
            # With a status below 500 the proxy refuses. Otherwise it could not reach the registry either.
            kind = errors.Denied if error.status < 500 else Unreachable
            raise kind(str(error)) from error
        if is_local:
            self._local_servers[response] = server
        return response

    def _may_be_local(self, server: tuple[str, int], referrer: http_client.Response | None) -> bool:
        if referrer is None:
            return True
        if referrer not in self._local_servers:
            return False
        name, port = self._local_servers[referrer]
        return (name, port) == server or port not in self._cluster_ports

    def _connect(self, url: urllib.parse.SplitResult, may_be_local: bool) -> _Connection:
        name, port = http_client.address_of(url)
        if inner := self._inner(name):
            return _Connection(_connected(inner[0], (inner[1], port), self._patience_s))
        if hosts.is_loopback(name):
            return self._dial_loopback("localhost" if name.endswith(".localhost") else name, port, may_be_local)
        if self._offline:
            raise errors.Offline(network.OFFLINE)
        if (proxy := http_client.proxy_for(url)) is not None:
            try:
                return _Connection(_dial(*http_client.address_of(proxy), self._patience_s), proxy)
            except ImageError as error:
                raise error.within("proxyconnect tcp") from error
        sock = _dial_outside(name, port, self._patience_s, may_be_local)
        return _Connection(sock, is_local=is_local_address(sock.getpeername()[0]))

    def _dial_loopback(self, name: str, port: int, may_be_local: bool) -> _Connection:
        """Dial the host's loopback, or else the machine's, as a real node would."""
        try:
            return _Connection(_dial(name, port, self._patience_s, may_be_local), is_local=True)
        except (Unreachable, _Forbidden) as error:
            is_ipv6 = ":" in name
            if self._node_socket is None or is_ipv6 or isinstance(error, Silent):
                raise
        address = "127.0.0.1" if name == "localhost" else name
        return _Connection(_connected(self._node_socket(), (address, port), self._patience_s))


def is_local_address(text: str) -> bool:
    """Return whether an IP address is of the loopback or link-local. Linux takes 0.0.0.0 for the loopback."""
    address = ipaddress.ip_address(text)
    address = getattr(address, "ipv4_mapped", None) or address
    return address.is_loopback or address.is_link_local or address.is_unspecified


@functools.cache
def _context(
    authorities: str, client: str, skip_verify: bool, trust_source: str, node_authorities: tuple[str, ...]
) -> ssl.SSLContext:
    """Build a TLS context. `trust_source` only keys the cache, because a library's caller may change SSL_CERT_FILE."""
    from kubette.component_base.crypto import tls  # It imports asyncio.

    context = tls.client_context(verify=not skip_verify)
    context.is_for_foreign_peer = True
    if node_authorities:
        with contextlib.suppress(ssl.SSLError):  # Go passes over a damaged file of the system too.
            context.load_verify_locations(cadata="\n".join(node_authorities))
    if authorities:
        context.load_verify_locations(cadata=authorities)
    if client:
        context.load_pair(client.encode(), client.encode())
    return context


def _connected(sock: socket.socket, address: tuple[object, ...], timeout_s: float) -> socket.socket:
    try:
        sock.settimeout(timeout_s)
        sock.connect(address)
    except OSError as error:
        sock.close()
        where = ip_family.host_port(str(address[0]), address[1])
        if isinstance(error, TimeoutError):
            raise Silent(f"dial tcp {where}: i/o timeout") from error
        kind = _Nowhere if error.errno in (errno.ENETUNREACH, errno.EADDRNOTAVAIL) else Unreachable
        raise kind(f"dial tcp {where}: connect: {system_errors.of_transfer(error)}") from error
    return sock


def _lookup(name: str, port: int, timeout_s: float) -> list[tuple[socket.AddressFamily, tuple[object, ...]]]:
    """Resolve a hostname, and return its addresses with the two IP families alternating."""
    answers: queue.SimpleQueue[list[tuple[socket.AddressFamily, tuple[object, ...]]] | Exception] = queue.SimpleQueue()

    def ask() -> None:
        try:
            answers.put(
                [
                    (family, address)
                    for family, _, _, _, address in socket.getaddrinfo(name, port, type=socket.SOCK_STREAM)
                ]
            )
        except (OSError, ValueError) as error:
            answers.put(error)

    threading.Thread(target=ask, daemon=True).start()  # the resolver cannot be interrupted, only left behind
    try:
        found = answers.get(timeout=timeout_s)
    except queue.Empty:
        raise _SilentResolver(f"dial tcp: lookup {name}: i/o timeout") from None
    if isinstance(found, Exception):
        unknown = isinstance(found, socket.gaierror) and found.errno in (socket.EAI_NONAME, socket.EAI_NODATA)
        raise _Nowhere(f"dial tcp: lookup {name}: {'no such host' if unknown else system_errors.of_transfer(found)}")
    return sorted(found, key=lambda one: [other for other in found if other[0] == one[0]].index(one))


def _dial(name: str, port: int, timeout_s: float, may_be_local: bool = True) -> socket.socket:
    """Connect to the first of a hostname's addresses that responds."""
    deadline = time.monotonic() + timeout_s
    waiting = _lookup(name, port, timeout_s)
    if not may_be_local and any(is_local_address(str(address[0])) for _, address in waiting):
        raise _Forbidden(
            f"dial tcp {ip_family.host_port(name, port)}: only a registry on this computer may refer to that address"
        )
    outcomes: queue.SimpleQueue[socket.socket | ImageError] = queue.SimpleQueue()

    def attempt(family: socket.AddressFamily, address: tuple[object, ...]) -> None:
        try:
            outcomes.put(_connected(socket.socket(family), address, max(deadline - time.monotonic(), 0.001)))
        except ImageError as error:
            outcomes.put(error)
        except OSError as error:  # a kernel without this family
            outcomes.put(_Nowhere(f"dial tcp: socket: {system_errors.of_transfer(error)}"))

    failures: list[ImageError] = []
    count = len(waiting)
    while len(failures) < count:
        if waiting:
            threading.Thread(target=attempt, args=waiting.pop(0), daemon=True).start()
        with contextlib.suppress(queue.Empty):
            outcome = outcomes.get(timeout=NEXT_ADDRESS_S if waiting else None)
            if isinstance(outcome, socket.socket):
                return outcome
            failures.append(outcome)
    # A timeout is the most informative error, and a missing route is the least.
    raise min(reversed(failures), key=lambda failure: (not isinstance(failure, Silent), isinstance(failure, _Nowhere)))


def _dial_outside(name: str, port: int, timeout_s: float, may_be_local: bool) -> socket.socket:
    """Dial a host. Check for an internet route only after a failure, because a local registry needs none."""
    try:
        return _dial(name, port, timeout_s, may_be_local)
    except _Nowhere as error:
        if network.why_stand_ins(offline=False):
            raise errors.NoRoute(str(error)) from error
        raise
