"""gRPC calls on one HTTP/2 connection (RFC 9113), in the event loop itself.

grpcio hands a stream's messages over from another thread, one in a turn of the loop. A busy API server has few turns,
so its watch of etcd fell behind for good. Here all that has arrived is read at once, and all requests of a turn leave
in one write.

A member that stops sends GOAWAY. The calls that it has begun go on, watches included, and the connection closes after
the last one. Any other call fails with a definite error, so the client repeats it on another connection.
"""

import asyncio
import math
import socket
import struct
from collections.abc import Callable, Mapping
from typing import NamedTuple, cast
from urllib.parse import unquote

import hpack

from kubette.component_base import error_text
from kubette.component_base.http.http2_frames import (
    ACK,
    CANCEL,
    CONTINUATION,
    DATA,
    ENABLE_PUSH,
    END_HEADERS,
    END_STREAM,
    GOAWAY,
    HAS_PRIORITY,
    HEADER_TABLE_SIZE,
    HEADERS,
    INITIAL_WINDOW_SIZE,
    MAX_CONCURRENT_STREAMS,
    PADDED,
    PING,
    REFUSED_STREAM,
    RST_STREAM,
    SETTINGS,
    WINDOW_UPDATE,
)
from kubette.etcd_api.errors import Code
from kubette.etcd_client import header_blocks
from kubette.etcd_client.errors import EtcdError, from_status
from kubette.stdx import tcp_keepalive

WINDOW = 8 << 20  # how far a server may be ahead of a call's reader
_DEFAULT_WINDOW = 65535
_FRAME_BYTES_MAX = 16384
_STREAM_ID_MAX = 2**31 - 1
_TIMEOUT_MS_MAX = 10**8 - 1  # The header grpc-timeout has at most eight digits.
_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_FRAME = struct.Struct(">IBI")
_SETTING = struct.Struct(">HI")
_MESSAGE = struct.Struct(">BI")


class Keepalive(NamedTuple):
    """How long a connection may be silent before it is pinged, and how long the response may take."""

    silence_s: float
    timeout_s: float


KEEPALIVE = Keepalive(30.0, 10.0)  # These are the settings of upstream's API server.


def _deadline_exceeded() -> EtcdError:
    return EtcdError(Code.DEADLINE_EXCEEDED, "context deadline exceeded", definite=False)


class Call:
    """One request and its response messages. The caller that began it must close it."""

    def __init__(self, connection: "Connection", stream: int, request: bytes, is_unary: bool, window: int) -> None:
        self._connection = connection
        self.stream = stream
        self.is_unary = is_unary
        self.send_window = window
        self.unsent = memoryview(_MESSAGE.pack(0, len(request)) + request)
        self.received = bytearray()
        self.unacknowledged = 0
        self.failure: EtcdError | None = None
        self.has_ended = False
        self.news = asyncio.Event()

    async def read(self) -> bytes | None:
        """Return the next message, at once if it is buffered, or None after the last one. Raises EtcdError."""
        received = self.received
        while True:
            if len(received) >= _MESSAGE.size and len(received) >= (
                end := _MESSAGE.size + _MESSAGE.unpack_from(received)[1]
            ):
                message = bytes(received[_MESSAGE.size : end])
                del received[:end]
                return message
            if self.failure is not None:
                raise self.failure
            if self.has_ended:
                return None
            self.unacknowledged = self._connection.acknowledge(self.stream, self.unacknowledged)
            self.news.clear()
            await self.news.wait()

    async def read_only_response(self) -> bytes:
        """Return the response of a unary call, and close the call. Raises EtcdError."""
        try:
            response = await self.read()
            more = await self.read()
        finally:
            self.close()
        if response is None or more is not None:
            raise EtcdError(Code.INTERNAL, "cardinality violation: expected one response", definite=False)
        return response

    def write(self, message: bytes) -> None:
        """Send another request on the stream. If the stream has ended, `read` reports that."""
        if not self.has_ended:
            self.unsent = memoryview(bytes(self.unsent) + _MESSAGE.pack(0, len(message)) + message)
            self._connection.send_rest(self)

    def close(self) -> None:
        if not self.has_ended:
            self._connection.end(self, EtcdError(Code.CANCELLED, "context canceled", definite=False), is_cut_off=True)


class Connection(asyncio.Protocol):
    """One connection.

    `refusal` says why it takes no more calls. `settled` is set when the server has spoken or gone.
    """

    _transport: asyncio.Transport

    def __init__(self, scheme: str, authority: str, keepalive: Keepalive, on_goaway: Callable[[], None] | None) -> None:
        self._keepalive = keepalive
        self._on_goaway = on_goaway
        self.refusal = ""
        self.settled = asyncio.Event()
        self._loop = asyncio.get_running_loop()
        self._target = [(":method", "POST"), (":scheme", scheme), (":authority", authority)]
        self._calls: dict[int, Call] = {}
        self._sending: dict[int, Call] = {}
        self._timers: dict[int, asyncio.TimerHandle] = {}
        self._has_room = asyncio.Event()
        self._next_stream = 1
        self._first_unwritten_stream = 1
        self._calls_max = _STREAM_ID_MAX
        self._send_window = self._first_window = _DEFAULT_WINDOW
        self._in = b""
        self._out = bytearray(_PREFACE)
        self._unacknowledged = 0
        self._header_block = b""
        self._header_flags = 0
        self._has_heard = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        if (sock := self._tcp_socket()) is not None:
            # grpc-go does this too, so a request finds a dead member sooner than a ping would.
            tcp_keepalive.limit_unacknowledged(sock, self._keepalive.timeout_s)
        self._send(
            SETTINGS,
            0,
            0,
            _SETTING.pack(HEADER_TABLE_SIZE, 0)
            + _SETTING.pack(ENABLE_PUSH, 0)
            + _SETTING.pack(INITIAL_WINDOW_SIZE, WINDOW),
        )
        self.acknowledge(0, WINDOW)
        self._flush()
        self._silence_timer = self._loop.call_later(self._keepalive.silence_s, self._check_silence, False)

    def _tcp_socket(self) -> socket.socket | None:
        sock: socket.socket | None = self._transport.get_extra_info("socket")
        return None if sock is None or sock.family == socket.AF_UNIX or sock.fileno() < 0 else sock

    def is_stalled(self) -> bool:
        """Return whether the connection is open, but the member's machine does not acknowledge what is sent."""
        sock = None if self.refusal else self._tcp_socket()
        return sock is not None and tcp_keepalive.is_retransmitting(sock)

    def connection_lost(self, exc: Exception | None) -> None:
        self._fail_reading(error_text.describe(exc) if exc else "EOF")

    def _fail_reading(self, cause: str) -> None:
        what = "from server" if self.settled.is_set() else "server preface"
        self.close(f"error reading {what}: {cause}")

    def close(self, why: str) -> None:
        self._refuse(why)
        self._silence_timer.cancel()
        for call in list(self._calls.values()):
            is_unwritten = call.stream >= self._first_unwritten_stream
            self.end(call, EtcdError(Code.UNAVAILABLE, why, definite=is_unwritten))

    def _refuse(self, why: str) -> None:
        """Refuse new calls, and close the connection once its last call has ended."""
        self.refusal = self.refusal or why
        self.settled.set()
        self._has_room.set()
        if not self._calls and not self._transport.is_closing():
            self._transport.abort()

    def _check_silence(self, has_pinged: bool) -> None:
        # A server objects to pings while no call is active.
        is_silent = not self._has_heard and bool(self._calls or has_pinged)
        self._has_heard = False
        if is_silent and has_pinged:
            self.close("keepalive ping failed to receive ACK within timeout")
            return
        if is_silent:
            self._send(PING, 0, 0, bytes(8))
        # Check twice per period, because a silence is noticed only at the second check after it began.
        delay_s = self._keepalive.timeout_s if is_silent else self._keepalive.silence_s / 2
        self._silence_timer = self._loop.call_later(delay_s, self._check_silence, is_silent)

    async def begin(
        self, method: str, request: bytes, *metadata: tuple[str, str], is_unary: bool, timeout_s: float | None = None
    ) -> Call:
        """Open a stream and send a request, once there is room for it. Raises EtcdError.

        `timeout_s` limits the wait for room and the call together.
        """
        deadline = None
        if timeout_s is not None:
            deadline = self._loop.time() + timeout_s
            metadata += (("grpc-timeout", f"{min(math.ceil(timeout_s * 1000), _TIMEOUT_MS_MAX)}m"),)
        if len(self._calls) >= self._calls_max:
            await self._wait_for_room(deadline)
        if self._next_stream > _STREAM_ID_MAX:
            self._refuse("the connection has used up its streams")
        if self.refusal:
            raise EtcdError(Code.UNAVAILABLE, self.refusal, definite=True)
        call = Call(self, self._next_stream, request, is_unary, self._first_window)
        self._next_stream += 2
        self._calls[call.stream] = call
        block = header_blocks.encode(
            *self._target, (":path", method), ("content-type", "application/grpc"), ("te", "trailers"), *metadata
        )
        self._send(HEADERS, END_HEADERS, call.stream, header_blocks.NO_TABLE + block if call.stream == 1 else block)
        self.send_rest(call)
        if deadline is not None:
            # Every request to the API server makes a call, and `asyncio.timeout` costs several times as much as this.
            self._timers[call.stream] = self._loop.call_at(deadline, self._expire, call)
        return call

    async def _wait_for_room(self, deadline: float | None) -> None:
        try:
            async with asyncio.timeout_at(deadline):
                while len(self._calls) >= self._calls_max and not self.refusal:
                    self._has_room.clear()
                    await self._has_room.wait()
        except TimeoutError:
            raise _deadline_exceeded() from None

    def _expire(self, call: Call) -> None:
        self.end(call, _deadline_exceeded(), is_cut_off=True)

    def send_rest(self, call: Call) -> None:
        self._sending[call.stream] = call
        self._send_requests()

    def end(self, call: Call, failure: EtcdError | None, *, is_cut_off: bool = False) -> None:
        del self._calls[call.stream]
        self._sending.pop(call.stream, None)
        if timer := self._timers.pop(call.stream, None):
            timer.cancel()
        call.has_ended = True
        call.failure = failure
        call.news.set()
        self._has_room.set()
        if is_cut_off:
            self._send(RST_STREAM, 0, call.stream, CANCEL.to_bytes(4))
        if self.refusal:
            self._refuse(self.refusal)

    def acknowledge(self, stream: int, taken: int) -> int:
        """Send a window update once enough bytes were consumed. Return the number that is still unacknowledged."""
        if taken < WINDOW // 4:
            return taken
        self._send(WINDOW_UPDATE, 0, stream, taken.to_bytes(4))
        return 0

    def _send_requests(self) -> None:
        for call in list(self._sending.values()):
            while (size := min(len(call.unsent), call.send_window, self._send_window, _FRAME_BYTES_MAX)) > 0:
                piece = call.unsent[:size]
                call.unsent = call.unsent[size:]
                call.send_window -= size
                self._send_window -= size
                self._send(DATA, END_STREAM if call.is_unary and not call.unsent else 0, call.stream, piece)
            if not call.unsent:
                del self._sending[call.stream]

    def _send(self, kind: int, flags: int, stream: int, payload: bytes | memoryview) -> None:
        if not self._out:
            self._loop.call_soon(self._flush)
        self._out += _FRAME.pack(len(payload) << 8 | kind, flags, stream)
        self._out += payload

    def _flush(self) -> None:
        out = self._out
        self._out = bytearray()
        if not self._transport.is_closing():
            self._transport.write(bytes(out))
            self._first_unwritten_stream = self._next_stream

    def data_received(self, data: bytes) -> None:
        data = self._in + data
        at = 0
        self._has_heard = True
        try:
            while len(data) - at >= _FRAME.size:
                length_and_kind, flags, stream = _FRAME.unpack_from(data, at)
                length, kind = divmod(length_and_kind, 256)
                if length > _FRAME_BYTES_MAX:
                    raise ValueError("frame too large")
                if (end := at + _FRAME.size + length) > len(data):
                    break
                self._frame(kind, flags, stream & _STREAM_ID_MAX, data[end - length : end])
                at = end
            self._in = data[at:]
        except (ValueError, IndexError, struct.error, hpack.HPACKError) as error:
            self._fail_reading(f"http2: {error}")

    def _frame(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        call = self._calls.get(stream)
        size = len(payload)
        if kind in (DATA, HEADERS) and flags & PADDED:
            payload = payload[1 : size - payload[0]]
        if kind == DATA:
            self._unacknowledged = self.acknowledge(0, self._unacknowledged + size)
            if call is not None:
                call.received += payload
                call.unacknowledged += size
                call.news.set()
                if flags & END_STREAM:
                    self._finished(call, {})
        elif kind in (HEADERS, CONTINUATION):
            self._headers(call, kind, flags, payload)
        elif kind == WINDOW_UPDATE:
            if call is not None:
                call.send_window += int.from_bytes(payload)
            elif not stream:
                self._send_window += int.from_bytes(payload)
            self._send_requests()
        elif kind == RST_STREAM and call is not None:
            code = int.from_bytes(payload)
            self.end(
                call,
                EtcdError(
                    Code.UNAVAILABLE,
                    f"stream terminated by RST_STREAM with error code: {code}",
                    definite=code == REFUSED_STREAM,
                ),
            )
        elif kind == SETTINGS and not flags & ACK:
            self._settings(dict(_SETTING.iter_unpack(payload)))
        elif kind == PING and not flags & ACK:
            self._send(PING, ACK, 0, payload)
        elif kind == GOAWAY:
            self._goaway(int.from_bytes(payload[:4]) & _STREAM_ID_MAX)

    def _goaway(self, last_stream: int) -> None:
        """Drain the connection. grpc-go first names the highest possible stream, and after a ping the real last one."""
        if self._on_goaway is not None and not self.refusal:
            self._on_goaway()
        self._refuse("the connection is draining")
        # The server has not processed the streams after the one that it names (RFC 9113 §8.7).
        for unseen in [one for one in self._calls.values() if one.stream > last_stream]:
            self.end(unseen, EtcdError(Code.UNAVAILABLE, self.refusal, definite=True))

    def _headers(self, call: Call | None, kind: int, flags: int, payload: bytes) -> None:
        if kind == HEADERS:
            self._header_block = payload[5:] if flags & HAS_PRIORITY else payload
            self._header_flags = flags
        elif len(self._header_block) > WINDOW:
            raise ValueError("header block too large")
        else:
            self._header_block += payload
        if flags & END_HEADERS and call is not None and self._header_flags & END_STREAM:
            self._finished(call, header_blocks.decode(self._header_block))

    def _finished(self, call: Call, trailers: Mapping[str, str]) -> None:
        failure = None
        if "grpc-status" not in trailers:
            failure = EtcdError(Code.UNAVAILABLE, "server closed the stream without sending trailers", definite=False)
        elif code := Code(int(trailers["grpc-status"])):
            failure = from_status(code, unquote(trailers.get("grpc-message", code.name)))
        self.end(call, failure, is_cut_off=bool(call.unsent) or not call.is_unary)

    def _settings(self, settings: dict[int, int]) -> None:
        self._calls_max = settings.get(MAX_CONCURRENT_STREAMS, self._calls_max)
        growth = settings.get(INITIAL_WINDOW_SIZE, self._first_window) - self._first_window
        self._first_window += growth
        for call in self._sending.values():
            call.send_window += growth
        self._send(SETTINGS, ACK, 0, b"")
        self._send_requests()
        self._has_room.set()
        self.settled.set()
