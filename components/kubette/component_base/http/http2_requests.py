"""Gives each stream of an HTTP/2 connection to a handler as an aiohttp request (x/net/http2's server).

aiohttp expects a connection for each request, so an `Exchange` plays that part for one stream. Pausing it closes the
stream's window, and aborting it resets the stream. Neither touches the other streams.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, cast

from aiohttp import EMPTY_PAYLOAD, StreamReader, web

from kubette.component_base import logs
from kubette.component_base.http import http2_messages as messages
from kubette.component_base.http.hpack import Header
from kubette.component_base.http.http2 import Settings
from kubette.component_base.http.http2_frames import CALM, INTERNAL_ERROR, PROTOCOL_ERROR, ConnectionFault, StreamFault
from kubette.component_base.http.http2_stream import Stream
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

Handle = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]

# A stream that is reset no longer counts as open, but its task needs a moment to end. Go's limit is the same.
TASKS_PER_STREAM_MAX = 5
STALL_S_MAX = 60.0  # A finished response is dropped if its client takes nothing of it for this long.
_READ_BYTES = 64 << 10  # The window of a stream stays closed while twice as much of its body is unread.
_TEXT = {"Content-Type": "text/plain; charset=utf-8", "X-Content-Type-Options": "nosniff"}


def exchange_of(request: web.BaseRequest) -> "Exchange | None":
    """Return the exchange of a request that came over HTTP/2."""
    transport: object = request.transport
    return transport if isinstance(transport, Exchange) else None


def make_last(request: web.BaseRequest) -> None:
    """Send a GOAWAY ahead of the response, as Go does, if the request came over HTTP/2."""
    if exchange := exchange_of(request):
        exchange.connection.goaway()


class Handler:
    """Takes the streams of one connection, and runs a task for each."""

    def __init__(self, handle: Handle, settings: Settings, scope: Scope, transport: asyncio.BaseTransport) -> None:
        self.settings = settings
        self.received_bytes = 0
        self.sent_bytes = 0
        self._handle = handle
        self._scope = scope
        self._task_count = 0
        names = ("peername", "sockname", "sslcontext", "ssl_object")
        self._extra_info = {name: transport.get_extra_info(name) for name in names}

    def opened(self, stream: Stream, headers: list[Header], ended: bool) -> None:
        if self._task_count >= TASKS_PER_STREAM_MAX * self.settings.max_streams:
            raise ConnectionFault(CALM, "too many resets")
        self._task_count += 1
        exchange = Exchange(stream, headers, self._handle, self._scope, self._extra_info)
        exchange.task.add_done_callback(self._task_ended)
        stream.context = exchange

    def _task_ended(self, _: object) -> None:
        self._task_count -= 1

    def received(self, stream: Stream, data: bytes, ended: bool) -> None:
        cast(Exchange, stream.context).receive(data, ended)

    def aborted(self, stream: Stream) -> None:
        if isinstance(stream.context, Exchange):
            stream.context.task.cancel()

    def drained(self, stream: Stream) -> None:
        cast(Exchange, stream.context).wake_writer()


class Exchange:
    """One request and its response. It has the methods that aiohttp calls on a protocol, a transport and a writer."""

    def __init__(
        self, stream: Stream, fields: list[Header], handle: Handle, scope: Scope, extra_info: Mapping[str, Any]
    ) -> None:
        self._stream = stream
        self.connection = stream.connection
        self._loop = asyncio.get_running_loop()
        self.get_extra_info = extra_info.get
        self.peername = extra_info["peername"]
        self.sockname = extra_info["sockname"]
        self.ssl_context = extra_info["sslcontext"]
        self._body = EMPTY_PAYLOAD
        if not stream.ended_by_peer:
            self._body = StreamReader(cast(Any, self), _READ_BYTES, loop=self._loop)
        self._declared_bytes: int | None = None
        self._received_bytes = 0
        self._has_response = False
        self._head = b""  # The head of the response waits here, so that it leaves together with a whole body.
        self._drained: asyncio.Future[None] | None = None
        self.length: int | None = None
        self.output_size = 0
        self.task = scope.start(self._run(fields, handle), "http/2 request")

    async def _run(self, fields: list[Header], handle: Handle) -> None:
        try:
            await self._respond(fields, handle)
        except ConnectionError:
            pass  # The client has gone, or the response has broken off.
        finally:
            self.abort()  # Half a response must not look whole.
            self._body = EMPTY_PAYLOAD  # The body refers back to this object, and a cycle would keep its bytes.

    async def _respond(self, fields: list[Header], handle: Handle) -> None:
        try:
            request = self._request(fields)
        except (messages.Malformed, StreamFault) as error:
            log.v(4, "Reset a malformed HTTP/2 request", err=error)
            self._stream.reset(PROTOCOL_ERROR)
            return
        except messages.Refused as refusal:
            self._head = messages.response_block(str(refusal.status), _TEXT)
            await self.write_eof(str(refusal).encode())
            return
        response = await handle(request)
        await response.prepare(request)
        await response.write_eof()

    def _request(self, fields: list[Header]) -> web.BaseRequest:
        message = messages.request(fields, self.connection.settings.header_bytes_max)
        itself = cast(Any, self)
        request = web.BaseRequest(message, self._body, itself, itself, self.task, self._loop)
        self._declared_bytes = request.content_length
        self._check_length()
        return request

    def receive(self, data: bytes, ended: bool) -> None:
        """Take a piece of the request's body. Raises StreamFault."""
        self._received_bytes += len(data)
        self._check_length()
        self._body.feed_data(data)
        if ended:
            self._body.feed_eof()

    def _check_length(self) -> None:
        if self._declared_bytes is None:
            return
        missing = self._declared_bytes - self._received_bytes
        if missing < 0 or (missing and self._stream.ended_by_peer):
            raise StreamFault(PROTOCOL_ERROR, "the body does not have its declared length")

    def pause_reading(self) -> None:
        self._stream.untaken_bytes = self.connection.settings.stream_window

    def resume_reading(self, resume_parser: bool = True) -> None:
        self._stream.untaken_bytes = 0
        self._stream.open_window()

    @property
    def connected(self) -> bool:
        return self._stream.context is self

    @property
    def transport(self) -> "Exchange | None":
        return self if self._stream.context is self else None

    def abort(self) -> None:
        if self.connected:
            self._stream.reset(INTERNAL_ERROR)

    def send_continue(self) -> None:
        self._stream.send_headers(messages.response_block("100", {}))

    def enable_chunking(self) -> None:
        """Do nothing, because frames take the place of chunks."""

    async def write_headers(self, status_line: str, headers: Mapping[str, str]) -> None:
        if self._has_response:
            # This is an error after half a response. A second head would make the client end the whole connection.
            raise ConnectionAbortedError("the response has already begun")
        self._has_response = True
        self._head = messages.response_block(status_line.split(" ", 2)[1], headers)

    def send_headers(self) -> None:
        self._send(b"")

    async def write(self, chunk: bytes, *, drain: bool = True) -> None:
        self._send(chunk)
        if drain:
            await self.drain()

    async def write_eof(self, chunk: bytes = b"") -> None:
        stream = self._stream
        if self._head and self.connected and not self.connection.closed and stream.maybe_end_with(self._head, chunk):
            self._head = b""
            self.output_size += len(chunk)
            return
        self._send(chunk)
        while waiting_bytes := stream.pending_bytes:
            try:
                async with asyncio.timeout(STALL_S_MAX):
                    await self.drain()
            except TimeoutError:
                if stream.pending_bytes == waiting_bytes:
                    self.abort()
                    return
        stream.end()

    def _send(self, chunk: bytes) -> None:
        if not self.connected or self.connection.closed:
            raise ConnectionResetError("the stream is closed")
        if self._head:
            self._stream.send_headers(self._head)
            self._head = b""
        if chunk:
            self.output_size += len(chunk)
            self._stream.send_data(chunk)

    @property
    def writing_paused(self) -> bool:
        return self._stream.pending_bytes > 0

    async def drain(self) -> None:
        while self._stream.pending_bytes:
            self._drained = self._loop.create_future()
            await self._drained

    def wake_writer(self) -> None:
        if self._drained is not None and not self._drained.done():
            self._drained.set_result(None)
