"""Sends requests to webhooks, aggregated servers and OpenID providers, over persistent connections.

Failures are reported in the words of Go's net/http.
"""

import asyncio
import base64
import email.utils
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import NamedTuple

import aiohttp

from kubette.apimachinery import field_errors
from kubette.client.kubeconfig import ClientConfig
from kubette.client.transport import Transport, TransportError
from kubette.component_base.crypto import tls, tls_words
from kubette.component_base.crypto.go_x509 import certificates
from kubette.component_base.monitoring.request_metrics import RequestMetrics
from kubette.component_base.run import StartupError
from kubette.stdx.clock import SYSTEM_CLOCK

POOLS_MAX = 200  # The size of upstream's client cache. Beyond it, the least recently used pool is closed.
BODY_BYTES_MAX = 256 << 20  # a converted list may be long
NOT_PEM = "unable to load root certificates: unable to parse bytes as PEM block"
SHOWN_BYTES_MAX = 2048
# What client-go makes of a code that comes without a Status.
_REFUSALS = {
    400: "the server rejected our request for an unknown reason",
    401: "the server has asked for the client to provide credentials",
    404: "the server could not find the requested resource",
    405: "the server does not allow this method on the requested resource",
    409: "the server reported a conflict",
    422: "the server rejected our request due to an error in our request",
    429: "the server has received too many requests and has asked us to try again later",
    503: "the server is currently unable to handle the request",
    504: "the server was unable to return a response in the time allotted, but may still be processing the request",
}


class Unreachable(Exception):
    """No response came."""


class BadCredentials(Exception):
    """Certificates cannot be used: nothing was dialled."""


class Reply(NamedTuple):
    code: int
    content_type: str
    body: bytes
    headers: Mapping[str, str] = MappingProxyType({})


def authorities(ca_bundle: str | None) -> str:
    """Return the PEM text of a `caBundle`.

    A byte outside ASCII is never part of a certificate, so it becomes a question mark.
    """
    return base64.b64decode(ca_bundle or "").decode("latin-1").encode("ascii", "replace").decode()


@dataclass(slots=True)
class _Pool:
    transport: Transport
    users: int = 0
    is_in_cluster_time: bool = False  # Until the server shows this, its certificate may be of the host's time.


class Connections:
    """Holds a connection pool for each server and TLS configuration."""

    def __init__(self, user_agent: str, metrics: RequestMetrics | None = None) -> None:
        self._metrics = metrics
        self._user_agent = user_agent
        self._pools: dict[ClientConfig, _Pool] = {}  # most recently used last

    def _transport(self, server: ClientConfig) -> Transport:
        transport = Transport(server, self._user_agent)
        transport.metrics = self._metrics
        return transport

    def _pool(self, server: ClientConfig) -> _Pool:
        pool = self._pools.pop(server) if server in self._pools else _Pool(self._transport(server))
        self._pools[server] = pool
        return pool

    def context(self, server: ClientConfig) -> ssl.SSLContext:
        """Return the TLS context for a server. Raises BadCredentials."""
        pool = self._pool(server)
        try:
            context = pool.transport.tls_context()
        except StartupError as error:
            raise BadCredentials(str(error)) from error
        except ssl.SSLError as error:
            raise BadCredentials(certificates.roots_problem(server.ca_data.encode()) or NOT_PEM) from error
        if isinstance(context, tls.Context):
            context.is_calling_out = True
            context.is_for_foreign_peer = not pool.is_in_cluster_time
        return context

    async def ask(
        self, server: ClientConfig, target: str, headers: Mapping[str, str], timeout_s: float, body: bytes | None = None
    ) -> Reply:
        """Send a POST with `body`, or a GET if there is no body. Raises BadCredentials or Unreachable."""
        try:
            async with asyncio.timeout(timeout_s):
                reply, is_trusted = await self._ask_once(server, target, headers, body)
                if not is_trusted:
                    reply, _ = await self._ask_once(server, target, headers, body)
                return reply
        except TimeoutError:
            raise Unreachable("context deadline exceeded") from None

    async def _ask_once(
        self, server: ClientConfig, target: str, headers: Mapping[str, str], body: bytes | None
    ) -> tuple[Reply, bool]:
        """Return the reply, and whether it counts.

        It does not if the server has followed a step of the clock past the end of its certificate. No connection would
        have lasted that long, so the server must prove itself in a new one.
        """
        pool = self._pool(server)
        pool.users += 1
        try:
            context = self.context(server)
            await self._trim()
            reply = await _exchange(pool.transport, target, headers, body)
            if not _has_outlived_certificate(reply, context):
                return reply, True
            if self._pools.get(server) is pool:
                self._pools[server] = _Pool(self._transport(server), is_in_cluster_time=True)
            return reply, False
        finally:
            pool.users -= 1
            is_replaced = self._pools.get(server, pool) is not pool
            if is_replaced and not pool.users:
                await pool.transport.close()

    async def _trim(self) -> None:
        while len(self._pools) > POOLS_MAX and (
            idle := next((key for key, pool in self._pools.items() if not pool.users), None)
        ):
            await self._pools.pop(idle).transport.close()

    async def close(self) -> None:
        while self._pools:
            await self._pools.popitem()[1].transport.close()


def _has_outlived_certificate(reply: Reply, context: ssl.SSLContext) -> bool:
    """Return whether the server's own time, which its Date header tells, has been moved past its certificate's end."""
    now = SYSTEM_CLOCK.wall()
    if not isinstance(context, tls.Context) or now <= context.peers_valid_until or not SYSTEM_CLOCK.setting.lead_s:
        return False
    try:
        servers_time = email.utils.parsedate_to_datetime(reply.headers.get("Date", "")).timestamp()
    except ValueError:
        return False
    return servers_time > context.peers_valid_until


async def _exchange(transport: Transport, target: str, headers: Mapping[str, str], body: bytes | None) -> Reply:
    try:
        async with await transport.send(
            "GET" if body is None else "POST", target, (), body, headers, timeout_s=None
        ) as response:
            data = bytearray()
            async for piece in response.content.iter_any():
                data += piece
                if len(data) > BODY_BYTES_MAX:
                    raise Unreachable(f"the response is larger than {BODY_BYTES_MAX} bytes")
            content_type = response.headers.get("Content-Type", "").partition(";")[0].strip()
            return Reply(response.status, content_type, bytes(data), response.headers)
    except TransportError as error:
        raise Unreachable(_explain(transport, error.__cause__ or error)) from error
    except (aiohttp.ClientError, ConnectionError) as error:
        raise Unreachable("unexpected EOF") from error
    except ValueError as error:  # a URL that Go can parse and the library cannot
        raise Unreachable(str(error)) from error


def _explain(transport: Transport, error: BaseException) -> str:
    if isinstance(error, aiohttp.ClientConnectorSSLError) and isinstance(error.os_error, ssl.SSLError):
        if error.os_error.reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
            return "http: server gave HTTP response to HTTPS client"
        return tls_words.handshake_failure(error.os_error)
    return transport.describe(error)


def refusal(reply: Reply) -> str:
    """Return what client-go says about a response with an error code."""
    is_text = not reply.content_type or reply.content_type.startswith("text/")
    said = reply.body[:SHOWN_BYTES_MAX].decode(errors="replace").strip() if is_text else "unknown"
    if reply.code in _REFUSALS:
        return _REFUSALS[reply.code]
    if reply.code in (403, 406, 415):
        return said
    if reply.code >= 500:
        return f"an error on the server ({field_errors.show(said)}) has prevented the request from succeeding"
    return f"the server responded with the status code {reply.code} but did not return more information"
