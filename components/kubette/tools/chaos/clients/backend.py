"""The proxy's connections to the API server.

A bearer token is passed on as it is. The user of a client certificate is passed on in headers, over a connection with
the front proxy's certificate. So every request is authorized and audited as its sender's.
"""

import asyncio
import functools
import json
from collections.abc import Sequence
from dataclasses import dataclass

from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.component_base.crypto import tls
from kubette.component_base.http import http1
from kubette.component_base.run import StartupError
from kubette.machines import spec
from kubette.tools.chaos import names
from kubette.tools.chaos.clients import calls
from kubette.tools.chaos.clients.calls import Call
from kubette.tools.check.site import Site

CONNECT_TIMEOUT_S = 10.0
IDLE_CONNECTIONS_MAX = 16
_OF_ONE_HOP = ("content-length", "transfer-encoding", "accept-encoding", "expect", "keep-alive")
JSON = (("Content-Type", "application/json"),)


@dataclass(frozen=True)
class Reply:
    """A response. If it has a `stream`, the rest of its body follows there, and the receiver must close that."""

    code: int
    headers: Sequence[tuple[str, str]]
    body: bytes = b""
    stream: http1.Asking | None = None
    upgrade: http1.AnswerHead | None = None

    @functools.cached_property
    def object(self) -> Object:
        return calls.decoded(self.body)

    def close(self) -> None:
        if self.stream is not None:
            self.stream.writer.transport.abort()


def failure(error: ApiError) -> Reply:
    return Reply(error.code, JSON, json.dumps(error.to_status()).encode())


class Backend:
    """Sends the clients' requests on to the API server.

    `serving` is the API server's own TLS identity, which clients trust. The constructor raises ChaosError.
    """

    def __init__(self, site: Site) -> None:
        def file(flag: str) -> str:
            if flag not in site.server_files:
                raise names.ChaosError(f"cannot stand in for the API server: it runs without --{flag}")
            return site.server_files[flag]

        self._address = site.cluster_dir.load().load_balancer_address
        self.etcd = site.etcd
        self.etcd_prefix = site.etcd_prefix
        trusted = site.balanced.ca_data
        front_proxy = (file("proxy-client-cert-file"), file("proxy-client-key-file"))
        try:
            self.serving = tls.server_context(
                file("tls-cert-file"), file("tls-private-key-file"), file("client-ca-file")
            )
            self._plain = tls.client_context(ca_data=trusted)
            self._vouching = tls.client_context("", *front_proxy, ca_data=trusted)
        except StartupError as error:
            raise names.ChaosError(f"cannot stand in for the API server: {error}") from None
        self._idle: dict[bool, list[http1.Asking]] = {True: [], False: []}

    async def send(self, call: Call) -> Reply:
        """Send a request once. It waits as long as its client does. Raises OSError and ProtocolError."""
        idle = self._idle[bool(call.user)]
        connection = _maybe_reuse(idle) or await self._connect(call)
        try:
            connection.begin(call.method, call.target, _headers(call))
            if call.body:
                await connection.write(call.body)
            head = await connection.answer()
            headers = [each for each in head.headers if each[0].lower() not in (*_OF_ONE_HOP, "connection")]
            if head.status == 101:
                return Reply(head.status, headers, stream=connection, upgrade=head)
            if call.is_stream and head.status == 200:
                return Reply(head.status, headers, stream=connection)
            body = bytearray()
            while piece := await connection.read():
                body += piece
        except BaseException:
            connection.writer.transport.abort()
            raise
        if len(idle) < IDLE_CONNECTIONS_MAX and connection.may_ask_again():
            idle.append(connection)
        else:
            connection.writer.close()
        return Reply(head.status, headers, bytes(body))

    async def _connect(self, call: Call) -> http1.Asking:
        context = self._vouching if call.user else self._plain
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            streams = await asyncio.open_connection(
                self._address, spec.API_PORT, ssl=context, server_hostname="kubernetes"
            )
        return http1.Asking(*streams)

    async def rewrite(self, revision: int) -> None:
        """Write the object that has this resource version again, unchanged, as a storage migration does."""
        async with self.etcd.client() as etcd:
            keys = await etcd.range(b"\0", b"\0", keys_only=True)
            key = next((pair.key for pair in keys.kvs if pair.mod_revision == revision), None)
            for pair in (await etcd.range(key)).kvs if key else ():
                await etcd.put_if(pair.key, pair.value, revision, lease=pair.lease)

    def close(self) -> None:
        for idle in self._idle.values():
            while idle:
                idle.pop().writer.close()


def _maybe_reuse(idle: list[http1.Asking]) -> http1.Asking | None:
    while idle:
        connection = idle.pop()
        if not connection.reader.at_eof() and not connection.writer.is_closing():
            return connection
        connection.writer.close()
    return None


def _headers(call: Call) -> list[tuple[str, str]]:
    headers = []
    for name, value in call.headers:
        if name.lower() == "accept" and call.info.is_resource:
            headers.append((name, calls.preferring_json(value)))
        elif name.lower() == "sec-websocket-extensions" and call.info.verb == "watch":
            continue  # The proxy reads these messages, so they must not be compressed.
        elif name.lower() not in _OF_ONE_HOP and not name.lower().startswith("x-remote-"):
            headers.append((name, value))  # The server trusts our X-Remote headers, so a client's are dropped.
    if call.body or call.method != "GET":
        headers.append(("Content-Length", str(len(call.body))))
    if call.user:
        headers.append(("X-Remote-User", call.user))
        headers += [("X-Remote-Group", group) for group in call.groups]
    return headers
