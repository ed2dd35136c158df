"""An HTTPS client that sends prepared bytes and parses as little as it can.

A benchmark's client shares the cores with the server. aiohttp's client needs about as much CPU time for a request as an
API server needs for a GET, so it would limit the rate that it is meant to measure.
"""

import asyncio
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from typing import cast
from urllib.parse import urlsplit

HANDSHAKES_AT_ONCE = 8
_END_OF_HEAD = b"\r\n\r\n"


@dataclass(frozen=True, slots=True)
class Response:
    code: int
    head: bytes  # in lower case
    body: bytes

    def header(self, name: bytes) -> bytes:
        return _header(self.head, name)


def _header(head: bytes, name: bytes) -> bytes:
    return head.partition(b"\r\n%b: " % name)[2].partition(b"\r\n")[0]


def request(method: str, path: str, headers: Mapping[str, str], body: bytes = b"") -> bytes:
    lines = [f"{method} {path} HTTP/1.1", "Host: localhost", f"Content-Length: {len(body)}"]
    lines += [f"{name}: {value}" for name, value in headers.items()]
    return "\r\n".join(lines).encode() + _END_OF_HEAD + body


def _parse(data: bytes) -> Response | None:
    """Return the response, or None if it is not complete yet."""
    head, separator, rest = data.partition(_END_OF_HEAD)
    if not separator:
        return None
    head = head.lower()
    if length := _header(head, b"content-length"):
        body = rest if len(rest) >= int(length) else None
    else:
        body = _join_chunks(rest)
    return None if body is None else Response(int(head[9:12]), head, body)


def _join_chunks(data: bytes) -> bytes | None:
    body = b""
    while True:
        size_line, separator, data = data.partition(b"\r\n")
        if not separator:
            return None
        size = int(size_line, 16)
        if len(data) < size + 2:
            return None
        if not size:
            return body
        body += data[:size]
        data = data[size + 2 :]


class Connection(asyncio.Protocol):
    """Carries one request at a time."""

    def __init__(self) -> None:
        self._transport: asyncio.Transport | None = None
        self._received = b""
        self._response: asyncio.Future[Response] | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        if self._response is not None and not self._response.done():
            self._response.set_exception(ConnectionResetError("the server closed the connection"))

    def data_received(self, data: bytes) -> None:
        self._received += data
        response = _parse(self._received)
        if response is not None and self._response is not None and not self._response.done():
            self._received = b""
            self._response.set_result(response)

    async def send(self, prepared: bytes) -> Response:
        """Send a request, and return its response. Raises ConnectionError."""
        if self._transport is None:
            raise ConnectionResetError("the server closed the connection")
        self._response = asyncio.get_running_loop().create_future()
        self._transport.write(prepared)
        return await self._response

    def close(self) -> None:
        if self._transport is not None:
            self._transport.abort()


async def connect(url: str, count: int) -> list[Connection]:
    """Open connections to an API server, without checking its certificate."""
    address = urlsplit(url)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.set_ecdh_curve("prime256v1")  # The host may prefer a slow curve, and a flood has thousands of connections.
    handshakes = asyncio.Semaphore(HANDSHAKES_AT_ONCE)
    loop = asyncio.get_running_loop()

    async def connect_one() -> Connection:
        async with handshakes:
            _, connection = await loop.create_connection(Connection, address.hostname, address.port, ssl=context)
            # Upstream's server closes a connection early if it has never carried a request.
            await connection.send(request("GET", "/livez/ping", {}))
        return connection

    return await asyncio.gather(*(connect_one() for _ in range(count)))
