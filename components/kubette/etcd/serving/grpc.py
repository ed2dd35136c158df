"""gRPC over the HTTP/2 server: methods take and give message bytes; statuses go into trailers.

A unary method returns bytes, a future of bytes, or a coroutine of bytes: the first two cost no task. A streaming method
is a coroutine that gets a `MessageStream`. RpcError becomes the status; anything else is logged and becomes INTERNAL.
"""

import asyncio
import functools
import struct
import time
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Mapping
from dataclasses import dataclass
from typing import Any, Protocol
from urllib.parse import quote

from google.protobuf.message import DecodeError

from kubette.component_base import logs
from kubette.component_base.http import hpack
from kubette.component_base.http.hpack import Header
from kubette.component_base.http.http2 import Settings
from kubette.component_base.http.http2_stream import Stream
from kubette.etcd_api.errors import Code, RpcError
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

Unary = Callable[[bytes], "bytes | asyncio.Future[bytes] | Coroutine[Any, Any, bytes]"]


class MessageStream(Protocol):
    """The server's end of a streaming call, as a method sees it on any transport."""

    over: bool
    when_drained: Callable[[], None] | None

    def header(self, name: bytes) -> bytes: ...

    async def receive(self) -> bytes | None: ...

    def send(self, message: bytes) -> None: ...

    @property
    def pending(self) -> int: ...

    async def wait_drained(self) -> None: ...

    def fail(self, error: RpcError) -> None: ...


Streaming = Callable[[MessageStream], Coroutine[Any, Any, None]]

_RESPONSE = b"\x88" + hpack.encode([(b"content-type", b"application/grpc")])
_OK_TRAILERS = hpack.encode([(b"grpc-status", b"0"), (b"grpc-message", b"")])
_NOT_GRPC = hpack.encode([(b":status", b"415")])
# The versions that are counted separately are limited, because the client controls the header.
MAX_CLIENT_VERSIONS = 100
_PREFIX = struct.Struct(">BI")  # Each message begins with a flag for compression, and its length.
FRAME_BYTES = _PREFIX.size


@dataclass(frozen=True, slots=True)
class Method:
    """A gRPC method, which is either unary or streaming. Exactly one of those two fields is set."""

    unary: Unary | None = None
    streaming: Streaming | None = None
    is_download: bool = False  # The method's stream ends by itself.

    @property
    def is_endless(self) -> bool:
        return self.streaming is not None and not self.is_download


@dataclass(slots=True)
class _Route:
    """What the headers of a request mean."""

    headers: list[Header]
    path: bytes
    method: Method
    client: tuple[bytes, bool] | None  # the key under which the call is counted in `clients`, if there is room for it


def _trailers(error: RpcError) -> bytes:
    message = quote(error.message, safe=" !\"#$&'()*+,-./:;<=>?@[\\]^_`{|}~", errors="replace").encode()
    return hpack.encode([(b"grpc-status", str(int(error.code)).encode()), (b"grpc-message", message)])


class Call:
    """The server's end of one RPC."""

    __slots__ = (
        "_buffer",
        "_drained",
        "_queue",
        "_responded",
        "_waiter",
        "began",
        "handled",
        "messages",
        "metadata",
        "method",
        "observe",
        "over",
        "path",
        "sent",
        "stream",
        "task",
        "when_drained",
    )

    def __init__(self, stream: Stream, method: Method, metadata: list[Header]) -> None:
        self.stream = stream
        self.method = method
        self.metadata = metadata
        self.task: Any = None
        self.over = False
        self.messages: list[bytes] = []  # a unary call's messages, collected until the client ends the request
        self.when_drained: Callable[[], None] | None = None
        self._buffer = b""
        self._queue: deque[bytes | None] = deque()
        self._waiter: asyncio.Future[None] | None = None
        self._drained: asyncio.Future[None] | None = None
        self._responded = False
        self.path = b""
        self.handled: dict[tuple[bytes, int], int] | None = None  # the counter of finished calls
        self.sent: dict[bytes, int] | None = None  # where a stream's messages are counted
        self.began = 0.0
        # Called when the call ends, with its status and its duration in seconds.
        self.observe: Callable[[Call, int, float], None] | None = None

    def header(self, name: bytes) -> bytes:
        """Return a request header, or empty bytes if it is missing."""
        return next((value for key, value in self.metadata if key == name), b"")

    @property
    def common_name(self) -> str:
        """Return the common name of the client's certificate, or an empty string if it presented none."""
        return self.stream.connection.common_name

    async def receive(self) -> bytes | None:
        """Return the next message, or None when the client has finished sending."""
        while not self._queue:
            self._waiter = asyncio.get_running_loop().create_future()
            await self._waiter
        message = self._queue.popleft()
        if message is not None:
            self.stream.untaken_bytes -= FRAME_BYTES + len(message)
            self.stream.open_window()
        return message

    def send(self, message: bytes) -> None:
        """Queue a message. `pending` tells how much the client has not taken yet."""
        if self.over:
            return
        if not self._responded:
            self._responded = True
            self.stream.send_headers(_RESPONSE)
        if self.sent is not None:
            self.sent[self.path] = self.sent.get(self.path, 0) + 1
        self.stream.send_data(_PREFIX.pack(0, len(message)) + message)

    @property
    def pending(self) -> int:
        return self.stream.pending_bytes

    async def wait_drained(self) -> None:
        """Wait until the stream's send queue is empty."""
        while self.stream.pending_bytes and not self.over:
            if self._drained is None or self._drained.done():
                self._drained = asyncio.get_running_loop().create_future()
            await self._drained

    def drained(self) -> None:
        if self._drained is not None and not self._drained.done():
            self._drained.set_result(None)
        if self.when_drained is not None:
            self.when_drained()

    def _end(self, code: int) -> None:
        self.over = True
        if self.handled is not None:
            key = (self.path, code)
            self.handled[key] = self.handled.get(key, 0) + 1
        if self.observe is not None:
            self.observe(self, code, time.monotonic() - self.began)

    def answer(self, message: bytes) -> None:
        """Send the response of a unary method, and end the call."""
        if self.over:
            return
        self._end(0)
        self.stream.respond(_RESPONSE, _PREFIX.pack(0, len(message)) + message, _OK_TRAILERS)

    def fail(self, error: RpcError) -> None:
        if self.over:
            return
        self._end(int(error.code))
        trailers = _trailers(error)
        if self._responded:
            self.stream.end(trailers)
        else:
            self.stream.send_headers(_RESPONSE + trailers, end=True)
        self._stop_method()

    def _stop_method(self) -> None:
        """Cancel the method's task or future, unless the method itself is ending the call."""
        if self.task is not None and self.task is not asyncio.current_task():
            self.task.cancel()

    def finish(self) -> None:
        """End the stream with the status OK."""
        if self.over:
            return
        self._end(0)
        if not self._responded:
            self.stream.send_headers(_RESPONSE)
        self.stream.end(_OK_TRAILERS)

    def abort(self) -> None:
        """Cancel the call, because the client has gone."""
        if not self.over:
            self._end(int(Code.CANCELLED))
        self._stop_method()

    def is_only_message(self, data: bytes, max_message: int) -> bool:
        """Return whether the first data of a unary call is exactly one valid message, as it nearly always is."""
        length = len(data) - FRAME_BYTES
        is_first = self.method.streaming is None and not self._buffer and not self.messages
        return is_first and 0 <= length <= max_message and _PREFIX.unpack_from(data) == (0, length)

    def feed(self, data: bytes, max_message: int) -> list[bytes]:
        """Extract the complete messages from DATA frames. Raises RpcError before buffering an oversized message."""
        buffer = self._buffer + data if self._buffer else data
        messages = []
        at = 0
        size = len(buffer)
        while size - at >= FRAME_BYTES:
            is_compressed, length = _PREFIX.unpack_from(buffer, at)
            if length > max_message:
                raise RpcError(
                    Code.RESOURCE_EXHAUSTED, f"grpc: received message larger than max ({length} vs. {max_message})"
                )
            if is_compressed:
                raise RpcError(Code.UNIMPLEMENTED, "grpc: compressed messages are not supported")
            start = at + FRAME_BYTES
            if start + length > size:
                break
            at = start + length
            messages.append(buffer[start:at])
        self._buffer = buffer[at:]
        return messages

    def deliver(self, message: bytes | None) -> None:
        """Queue a message until the method takes it. Flow control holds back a client that sends too much ahead."""
        self._queue.append(message)
        if message is not None:
            self.stream.untaken_bytes += FRAME_BYTES + len(message)
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)


class GrpcHandler:
    """Routes streams to methods, by path."""

    def __init__(
        self,
        methods: Mapping[bytes, Method],
        max_message: int,
        scope: Scope,
        admit: Callable[[Call], "asyncio.Future[None] | None"] = lambda call: None,
        settings: Settings | None = None,
    ) -> None:
        self.settings = settings or Settings()
        self._methods = methods
        self._max_message = max_message
        self._scope = scope
        # Called before each method, and again when the future that it returns is done. Raises RpcError.
        self._admit = admit
        self.started = dict.fromkeys(methods, 0)  # calls by path, for known methods only
        self.received_messages: dict[bytes, int] = {}  # messages of streams, by path
        self.sent_messages: dict[bytes, int] = {}
        self.clients: dict[tuple[bytes, bool], int] = {}  # calls by the client's API version, and whether they stream
        self.handled: dict[tuple[bytes, int], int] = {}  # calls by path and status
        self.received_bytes = 0
        self.sent_bytes = 0
        self.observe: Callable[[Call, int, float], None] | None = None  # called when each call ends
        self._last_route: _Route | None = None

    def opened(self, stream: Stream, headers: list[Header], ended: bool) -> None:
        route = self._last_route
        # The decoder returns the same list for the same block, and most calls repeat the one before them.
        if route is None or route.headers is not headers:
            route = self._last_route = self._route(stream, headers)
            if route is None:
                return
        method = route.method
        call = Call(stream, method, headers)
        call.path = route.path
        call.handled = self.handled
        if self.observe is not None:
            call.observe = self.observe
            call.began = time.monotonic()
        self.started[route.path] += 1
        if route.client is not None:
            self.clients[route.client] += 1
        stream.context = call
        if method.streaming is not None:
            call.sent = self.sent_messages
            self._start_streaming(call, method.streaming)
        if ended:
            self.received(stream, b"", True)

    def _route(self, stream: Stream, headers: list[Header]) -> _Route | None:
        """Find the method that the headers ask for, or end the stream if there is none."""
        named = dict(headers)
        path = named.get(b":path", b"")
        if not named.get(b"content-type", b"").startswith(b"application/grpc"):
            stream.send_headers(_NOT_GRPC, end=True)
            return None
        method = self._methods.get(path)
        if method is None:
            service, _, name = path.strip(b"/").rpartition(b"/")
            text = f"unknown service {service.decode(errors='replace')}"
            if any(known.startswith(b"/" + service + b"/") for known in self._methods):
                text = f"unknown method {name.decode(errors='replace')} for service {service.decode(errors='replace')}"
            Call(stream, Method(), headers).fail(RpcError(Code.UNIMPLEMENTED, text))
            return None
        client = (named.get(b"client-api-version", b""), method.streaming is not None)
        if len(self.clients) < MAX_CLIENT_VERSIONS:
            self.clients.setdefault(client, 0)
        return _Route(headers, path, method, client if client in self.clients else None)

    def _start_streaming(self, call: Call, method: Streaming) -> None:
        if call.over:
            return
        try:
            waits = self._admit(call)
        except RpcError as error:
            call.fail(error)
            return
        if waits is not None:
            waits.add_done_callback(lambda done: self._go_on(call, done, lambda: self._start_streaming(call, method)))
            return
        call.task = self._scope.start(self._run_streaming(call, method), name="grpc stream")

    def _go_on(self, call: Call, waited: "asyncio.Future[None]", start: Callable[[], None]) -> None:
        """Start a call whose wait has ended. If the wait failed, fail the call, which would otherwise wait again for as
        long as there is no leader.
        """
        error = None if waited.cancelled() else waited.exception()
        if isinstance(error, RpcError):
            call.fail(error)
        else:
            start()

    def received(self, stream: Stream, data: bytes, ended: bool) -> None:
        call = stream.context
        if not isinstance(call, Call) or call.over:
            return
        if ended and call.is_only_message(data, self._max_message):
            call.messages.append(data[FRAME_BYTES:])
            self._start_unary(call, call.messages[0])
            return
        try:
            messages = call.feed(data, self._max_message) if data else []
            if call.method.streaming is not None:
                self.received_messages[call.path] = self.received_messages.get(call.path, 0) + len(messages)
                for message in messages:
                    call.deliver(message)
                if ended:
                    call.deliver(None)
                return
        except RpcError as error:
            call.fail(error)
            return
        call.messages += messages
        if len(call.messages) > 1:
            # Otherwise a client could send messages for ever.
            call.fail(RpcError(Code.INTERNAL, "grpc: more than one message for a call that takes one"))
        elif ended and call.messages:
            self._start_unary(call, call.messages[0])
        elif ended:
            call.fail(RpcError(Code.INTERNAL, "grpc: the request ended without a message"))

    def _start_unary(self, call: Call, message: bytes) -> None:
        assert call.method.unary is not None
        if call.over:
            return
        try:
            waits = self._admit(call)
            if waits is not None:
                waits.add_done_callback(lambda done: self._go_on(call, done, lambda: self._start_unary(call, message)))
                return
            result = call.method.unary(message)
        except RpcError as error:
            call.fail(error)
            return
        except Exception as error:
            self._fail_internal(call, error)
            return
        if isinstance(result, bytes):
            call.answer(result)
        elif isinstance(result, asyncio.Future):
            call.task = result
            result.add_done_callback(functools.partial(self._answer_from, call))
        else:
            call.task = self._scope.start(self._run_unary(call, result), name="grpc call")
            # A task that is cancelled before it starts would leave the coroutine unclosed.
            call.task.add_done_callback(lambda _: result.close())

    def _answer_from(self, call: Call, future: "asyncio.Future[bytes]") -> None:
        call.task = None  # The future would keep a second copy of a response that waits for a slow client.
        if future.cancelled():
            call.fail(RpcError(Code.CANCELLED, "context canceled"))
            return
        error = future.exception()
        if error is None:
            call.answer(future.result())
        elif isinstance(error, RpcError):
            call.fail(error)
        else:
            self._fail_internal(call, error)

    def _fail_internal(self, call: Call, error: BaseException) -> None:
        if isinstance(error, DecodeError):
            call.fail(RpcError(Code.INTERNAL, f"grpc: error unmarshalling request: {error}"))
            return
        log.error("RPC failed", err=error)
        call.fail(RpcError(Code.INTERNAL, f"etcdserver: internal error: {type(error).__name__}"))

    async def _run_unary(self, call: Call, work: Awaitable[bytes]) -> None:
        try:
            call.answer(await work)
        except RpcError as error:
            call.fail(error)
        except Exception as error:
            self._fail_internal(call, error)

    async def _run_streaming(self, call: Call, method: Streaming) -> None:
        try:
            await method(call)
            call.finish()
        except RpcError as error:
            call.fail(error)
        except Exception as error:
            self._fail_internal(call, error)

    def aborted(self, stream: Stream) -> None:
        call = stream.context
        if isinstance(call, Call):
            call.abort()
            call.drained()

    def drained(self, stream: Stream) -> None:
        if isinstance(stream.context, Call):
            stream.context.drained()
