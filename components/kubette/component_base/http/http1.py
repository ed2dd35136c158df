"""Speaks HTTP/1.1 on a connection that the caller opens and closes.

This exists beside `http_client` for two reasons. aiohttp cannot hand over an upgraded connection, and a probe through
it takes about 1.7 times the CPU time (0.83 ms against 0.49 ms for a GET on a new connection over loopback).
"""

import asyncio
import contextlib
import http
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

import h11

from kubette.stdx import transports

CHUNK_BYTES = 64 << 10
HEAD_BYTES_MAX = 64 << 10

Headers = Sequence[tuple[str, str]]


class ProtocolError(ValueError):
    """A message is not valid HTTP, or has ended too early."""


@dataclass(frozen=True, slots=True)
class Head:
    """The headers of a request or a response."""

    headers: Headers

    def get(self, name: str) -> str:
        """Return a header by its name in lower case. Repeated headers are joined by commas."""
        return ",".join(value for each, value in self.headers if each.lower() == name)

    def listed(self, name: str) -> list[str]:
        return [part.strip() for part in self.get(name).split(",") if part.strip()]


@dataclass(frozen=True, slots=True)
class RequestHead(Head):
    method: str
    target: str


@dataclass(frozen=True, slots=True)
class AnswerHead(Head):
    status: int
    received: bytes  # the raw head, and any bytes that arrived right after it


class _Side:
    """One request and its response. Methods raise OSError and ProtocolError; the caller sets the time limit."""

    def __init__(
        self, role: type[h11.CLIENT | h11.SERVER], reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self.reader = reader
        self.writer = writer
        self._http = h11.Connection(role, HEAD_BYTES_MAX)

    def _next_nowait(self) -> Any:
        try:
            return self._http.next_event()
        except h11.RemoteProtocolError as error:
            raise ProtocolError(str(error)) from None

    async def read(self) -> bytes:
        """Return the next piece of the peer's body, which is empty at the end."""
        while self._http.their_state is h11.SEND_BODY:
            event = self._next_nowait()
            if event is h11.NEED_DATA:
                data = await self.reader.read(CHUNK_BYTES)
                if not data:
                    transports.check_end(self.writer.transport)  # A body may be meant to end with the connection.
                self._http.receive_data(data)
            elif isinstance(event, h11.Data) and event.data:
                return bytes(event.data)
        return b""

    async def read_beginning(self, bytes_max: int) -> bytes:
        """Return as much of the body as arrives, up to the limit."""
        body = b""
        with contextlib.suppress(OSError, ProtocolError):
            while len(body) < bytes_max and (data := await self.read()):
                body += data
        return body[:bytes_max]


class Asking(_Side):
    """The client's side."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        super().__init__(h11.CLIENT, reader, writer)

    def begin(self, method: str, target: str, headers: Iterable[tuple[str, str]]) -> None:
        try:
            head = self._http.send(h11.Request(method=method, target=target, headers=_encoded(headers)))
        except (h11.LocalProtocolError, UnicodeError) as error:
            raise ProtocolError(f"net/http: invalid request: {error}") from None
        transports.write(self.writer, head)

    async def write(self, data: bytes) -> None:
        """Send a piece of the body that the headers have announced."""
        transports.write(self.writer, self._http.send(h11.Data(data)))
        await self.writer.drain()

    async def answer(self) -> AnswerHead:
        """End the request, and wait for the final response or a change of protocol."""
        if end := self._http.send(h11.EndOfMessage()):
            transports.write(self.writer, end)
        received = b""
        while len(received) <= HEAD_BYTES_MAX + CHUNK_BYTES:
            try:
                event = self._next_nowait()
            except ProtocolError:
                break
            if event is h11.NEED_DATA:
                if not (data := await self.reader.read(CHUNK_BYTES)):
                    raise ProtocolError("EOF")
                received += data
                self._http.receive_data(data)
            elif event.status_code >= 200 or event.status_code == 101:
                return AnswerHead(_decoded(event), event.status_code, received)
        first_line = received.splitlines()[0][:100].decode("latin-1")
        raise ProtocolError(f'net/http: HTTP/1.x transport connection broken: malformed HTTP response "{first_line}"')

    async def get(self, target: str, host: str) -> AnswerHead:
        self.begin("GET", target, [("Host", host), ("Connection", "close")])
        return await self.answer()

    def may_ask_again(self) -> bool:
        """Return whether the response is over and both sides keep the connection. If so, begin the next request."""
        if self._http.our_state is not h11.DONE or self._http.their_state is not h11.DONE:
            return False
        self._http.start_next_cycle()
        return True


class Answering(_Side):
    """The server's side."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        super().__init__(h11.SERVER, reader, writer)

    async def request(self) -> RequestHead:
        """Read only the request's head, because another protocol may follow it. Also raises EOFError."""
        try:
            self._http.receive_data(await self.reader.readuntil(b"\r\n\r\n"))
        except asyncio.LimitOverrunError:
            raise ProtocolError("the head of the request is too long") from None
        event = self._next_nowait()
        return RequestHead(_decoded(event), event.method.decode(), event.target.decode())

    async def answer(self, status: int, headers: Iterable[tuple[str, str]], body: bytes = b"") -> None:
        """Send a whole response. After a 101, the connection belongs to the caller."""
        kind = h11.InformationalResponse if status < 200 else h11.Response
        head = self._http.send(
            kind(status_code=status, headers=_encoded(headers), reason=http.HTTPStatus(status).phrase)
        )
        transports.write(self.writer, head + body)
        await self.writer.drain()


def _encoded(headers: Iterable[tuple[str, str]]) -> list[tuple[bytes, bytes]]:
    return [(name.encode(), value.strip().encode(errors="surrogateescape")) for name, value in headers]


def _decoded(event: h11.Request | h11.Response | h11.InformationalResponse) -> Headers:
    return [(name.decode(), value.decode(errors="replace")) for name, value in event.headers.raw_items()]
