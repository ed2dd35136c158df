"""HTTP/2 (RFC 9113), the server's side, as an asyncio protocol; as much of it as gRPC clients use, strictly checked.

A `Connection` reads frames and hands streams to a `Handler`; streams write headers, data and trailers under the peer's
flow control, and as fast as the network takes it. Output of one turn of the event loop leaves in one write, unless a
response is large. Limits: frame and header sizes, streams, receive windows, and resets without work (rapid reset) are
bounded; a peer that breaks a rule loses the connection with GOAWAY.
"""

import asyncio
import struct
from collections import deque
from dataclasses import dataclass
from typing import Protocol

from kubette.etcd.serving.hpack import Decoder, Header, HpackError

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)
END_STREAM = 0x1
ACK = 0x1
END_HEADERS = 0x4
PADDED = 0x8
HAS_PRIORITY = 0x20
NO_ERROR = 0
PROTOCOL_ERROR = 1
FLOW_CONTROL_ERROR = 3
STREAM_CLOSED = 5
FRAME_SIZE_ERROR = 6
REFUSED_STREAM = 7
CANCEL = 8
COMPRESSION_ERROR = 9
CALM = 11
MAX_FRAME = 16384  # the protocol's default, for both directions unless the peer allows more
DEFAULT_WINDOW = 65535
CONNECTION_WINDOW = 16 << 20  # what we let a client send ahead on all streams
STREAM_WINDOW = 4 << 20  # the unread data that a client may send on one stream
MAX_STREAMS = 1 << 16
MAX_HEADER_BLOCK = 64 * 1024
MAX_RESETS = 10_000  # consecutive streams that a client may reset before they get any response
MAX_PING_STRIKES = 2  # as in grpc-go
IDLE_PING_MIN_S = 7200.0  # between pings of a client that has no call under way
MAX_BUFFER = 64 << 20  # bytes queued for a client that does not read
# A client may start no calls while more than this waits for its flow-control windows, not counting the largest
# response.
MAX_BLOCKED = 64 << 20
# Beyond this, the client is disconnected. Only calls that were already running can queue so much.
MAX_BLOCKED_AT_ALL = 512 << 20

_FRAME = struct.Struct(">BHBBI")  # length (24 bits), type, flags, stream
_SETTING = struct.Struct(">HI")
_U32 = struct.Struct(">I")


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    length = len(payload)
    return _FRAME.pack(length >> 16, length & 0xFFFF, kind, flags, stream) + payload


@dataclass(frozen=True, slots=True)
class Settings:
    """The client limits and keepalive settings (upstream's --max-concurrent-streams and --grpc-keepalive-*)."""

    max_streams: int = MAX_STREAMS
    ping_min_s: float = 5.0  # Needless pings at shorter intervals end the connection.
    ping_interval_s: float = 7200.0  # How often we ping a silent client. 0 means never.
    ping_timeout_s: float = 20.0  # A client that does not respond within this time is disconnected.


class Handler(Protocol):
    """The callbacks of an HTTP/2 connection. All of them are synchronous."""

    settings: Settings
    received_bytes: int
    sent_bytes: int

    def opened(self, stream: "Stream", headers: list[Header], ended: bool) -> None: ...

    def received(self, stream: "Stream", data: bytes, ended: bool) -> None: ...

    def aborted(self, stream: "Stream") -> None:
        """Handle a stream that the client has reset, or whose connection is lost."""

    def drained(self, stream: "Stream") -> None:
        """Handle a stream whose queued data has all been sent."""


class Stream:
    """One request and its response.

    `context` belongs to the handler. It is cleared when the stream ends, because it could form a reference cycle with
    the stream.
    """

    __slots__ = (
        "_connection",
        "_pending",
        "_trailers",
        "_window",
        "answered",
        "context",
        "ended_by_peer",
        "id",
        "pending_bytes",
        "receive_window",
        "untaken_bytes",
    )

    def __init__(self, connection: "Connection", stream_id: int, window: int) -> None:
        self._connection = connection
        self.id = stream_id
        self.context: object = None
        self.ended_by_peer = False
        self._window = window
        self.receive_window = STREAM_WINDOW
        # Bytes that the handler has received but not yet consumed. They reduce the client's window.
        self.untaken_bytes = 0
        self.answered = False
        self._pending: deque[memoryview] | None = None
        self.pending_bytes = 0
        self._trailers: bytes | None = None

    @property
    def connection(self) -> "Connection":
        return self._connection

    def send_headers(self, block: bytes, end: bool = False) -> None:
        self.answered = True
        self._connection.ping_strikes = -1  # A client may ping after it receives data, to estimate the bandwidth.
        self._connection.write(frame(HEADERS, END_HEADERS | (END_STREAM if end else 0), self.id, block))
        if end:
            self._connection.finish(self)

    def send_data(self, data: bytes) -> None:
        """Queue data; it leaves as the peer's windows allow."""
        connection = self._connection
        connection.ping_strikes = -1
        length = len(data)
        fits = length <= connection.max_frame and length <= self._window and length <= connection.window
        if fits and self._pending is None and not connection.paused:
            self._window -= length
            connection.window -= length
            connection.write(_FRAME.pack(length >> 16, length & 0xFFFF, DATA, 0, self.id) + data)
            return
        if self._pending is None:
            self._pending = deque()
        self._pending.append(memoryview(data))  # A view can be cut into frames without copying the rest.
        self.pending_bytes += length
        connection.blocked_bytes += length
        connection.blocked[self.id] = self
        self.pump()
        if connection.is_clogged(MAX_BLOCKED_AT_ALL):
            connection.abort()

    def end(self, trailers: bytes) -> None:
        """End the stream with trailers, after all queued data."""
        if self._pending is not None:
            self._trailers = trailers
            return
        self.send_headers(trailers, end=True)

    def reset(self, code: int) -> None:
        self._connection.write(frame(RST_STREAM, 0, self.id, _U32.pack(code)))
        self._connection.finish(self)

    def grow(self, increment: int) -> None:
        self._window += increment
        if self._window > 0x7FFFFFFF:
            raise ConnectionFault(FLOW_CONTROL_ERROR, "window is too large")

    def open_window(self) -> None:
        """Extend the client's window by the data that has been consumed."""
        more = STREAM_WINDOW - self.untaken_bytes - self.receive_window
        if more >= STREAM_WINDOW // 2 and not self.ended_by_peer and self.context is not None:
            self._connection.write(frame(WINDOW_UPDATE, 0, self.id, _U32.pack(more)))
            self.receive_window += more

    def pump(self) -> None:
        """Send what the windows allow."""
        while self.send_frame():
            pass

    def send_frame(self) -> bool:
        """Send one frame of what waits, if the windows allow; returns whether there is more to send."""
        connection = self._connection
        connection.flush()  # Only a write shows whether the client reads as fast as its windows allow.
        pending = self._pending
        room = min(self._window, connection.window, connection.max_frame)
        if not pending or room <= 0 or connection.paused:
            return False
        data = pending[0]
        length = len(data)
        if length <= room:
            pending.popleft()
            chunk = data
        else:
            length = room
            chunk = data[:room]
            pending[0] = data[room:]
        self._window -= length
        connection.window -= length
        self.pending_bytes -= length
        connection.blocked_bytes -= length
        connection.ping_strikes = -1
        connection.write(_FRAME.pack(length >> 16, length & 0xFFFF, DATA, 0, self.id))
        connection.write(chunk)
        connection.blocked.pop(self.id, None)
        if pending:
            connection.blocked[self.id] = self  # at the end of the queue
            return True
        self._pending = None
        if self._trailers is not None:
            self.send_headers(self._trailers, end=True)
        else:
            connection.handler.drained(self)
        return False

    def cancel_pending(self) -> None:
        self._pending = None
        self._trailers = None
        self._connection.blocked_bytes -= self.pending_bytes
        self.pending_bytes = 0


class ConnectionFault(Exception):
    """The peer broke a rule."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code


class Connection(asyncio.Protocol):
    """One client. `feed` takes bytes after the preface has been recognized (the preface included)."""

    def __init__(self, handler: Handler, transport: asyncio.Transport) -> None:
        self.handler = handler
        self._transport = transport
        self._loop = asyncio.get_running_loop()
        self._buffer = b""
        self._expect_preface = True
        self._out: list[bytes | memoryview] = []
        self._flush_scheduled = False
        self._decoder = Decoder()
        self._streams: dict[int, Stream] = {}
        self.blocked: dict[int, Stream] = {}
        self.blocked_bytes = 0  # the bytes queued in the blocked streams
        self._last_stream = 0
        self._initial_window = DEFAULT_WINDOW
        self._receive_window = CONNECTION_WINDOW
        self.window = DEFAULT_WINDOW
        self.paused = False  # The transport's write buffer is full.
        self.max_frame = MAX_FRAME
        self._headers: tuple[int, int, list[bytes]] | None = None  # stream, flags, fragments of a block under way
        self._resets = 0
        self.closed = False
        self._settings = handler.settings
        self._max_streams = min(self._settings.max_streams, MAX_STREAMS)
        self.ping_strikes = 0
        self._last_ping = float("-inf")
        self._last_read = self._loop.time()
        self._keepalive: asyncio.TimerHandle | None = None
        self._pinged_at: float | None = None
        self._watch_silence()
        settings = (
            _SETTING.pack(3, self._max_streams) + _SETTING.pack(4, STREAM_WINDOW) + _SETTING.pack(6, MAX_HEADER_BLOCK)
        )
        self.write(frame(SETTINGS, 0, 0, settings))
        self.write(frame(WINDOW_UPDATE, 0, 0, _U32.pack(CONNECTION_WINDOW - DEFAULT_WINDOW)))

    @property
    def common_name(self) -> str:
        """Return the common name of the peer's certificate, if it presented one."""
        return common_name(self._transport)

    def write(self, data: bytes | memoryview) -> None:
        if self.closed:
            return
        self._out.append(data)
        if not self._flush_scheduled:
            self._flush_scheduled = True
            self._loop.call_soon(self.flush)

    def flush(self) -> None:
        self._flush_scheduled = False
        # Between a reset and `connection_lost`, and after an abort, a write would raise.
        if self._out and not self.closed and not self._transport.is_closing():
            data = b"".join(self._out)
            self._out.clear()
            if self._transport.get_write_buffer_size() > MAX_BUFFER:
                self._transport.abort()  # The client keeps sending requests without reading.
                return
            self._transport.write(data)
            self.handler.sent_bytes += len(data)

    def pause_writing(self) -> None:
        self.paused = True

    def resume_writing(self) -> None:
        self.paused = False
        self._pump()

    def finish(self, stream: Stream) -> None:
        """Finish our side of the stream. A client that is still sending is told to stop (RFC 9113 §8.1)."""
        self.blocked.pop(stream.id, None)
        if self._streams.pop(stream.id, None) is not None:
            self._resets = 0
            if not stream.ended_by_peer:
                self.write(frame(RST_STREAM, 0, stream.id, _U32.pack(NO_ERROR)))
        stream.cancel_pending()
        stream.context = None

    def _abort(self, stream: Stream) -> None:
        stream.cancel_pending()
        self.handler.aborted(stream)
        stream.context = None

    def goaway(self, code: int = NO_ERROR, text: str = "") -> None:
        self.write(frame(GOAWAY, 0, 0, struct.pack(">II", self._last_stream, code) + text.encode()))

    def abort(self) -> None:
        self._transport.abort()

    def close(self) -> None:
        self.flush()
        self._transport.close()

    def connection_lost(self, error: Exception | None) -> None:
        self.closed = True
        if self._keepalive is not None:
            self._keepalive.cancel()
        streams = self._streams
        self._streams = {}
        self.blocked.clear()
        for stream in streams.values():
            self._abort(stream)

    def data_received(self, data: bytes) -> None:
        self.handler.received_bytes += len(data)
        self._last_read = self._loop.time()
        try:
            self._feed(data)
        except (ConnectionFault, HpackError) as error:
            self.goaway(error.code if isinstance(error, ConnectionFault) else COMPRESSION_ERROR, str(error))
            self.close()

    def _feed(self, data: bytes) -> None:
        buffer = self._buffer + data if self._buffer else data
        at = 0
        end = len(buffer)
        if self._expect_preface:
            if end < len(PREFACE):
                self._buffer = buffer
                return
            if not buffer.startswith(PREFACE):
                raise ConnectionFault(PROTOCOL_ERROR, "no preface")
            self._expect_preface = False
            at = len(PREFACE)
        while end - at >= 9:
            high, low, kind, flags, stream_id = _FRAME.unpack_from(buffer, at)
            length = high << 16 | low
            if length > MAX_FRAME:
                raise ConnectionFault(FRAME_SIZE_ERROR, f"frame of {length} bytes")
            stop = at + 9 + length
            if stop > end:
                break
            payload = buffer[at + 9 : stop]
            at = stop
            stream_id &= 0x7FFFFFFF
            if self._headers is not None and kind != CONTINUATION:
                raise ConnectionFault(PROTOCOL_ERROR, "header block interrupted")
            if kind == DATA:
                self._on_data(stream_id, flags, payload)
            elif kind == HEADERS:
                self._on_headers(stream_id, flags, payload)
            elif kind == WINDOW_UPDATE:
                self._on_window_update(stream_id, payload)
            else:
                self._on_other(kind, flags, stream_id, payload)
            if self.closed:
                return
        self._buffer = buffer[at:] if at else buffer

    def _on_data(self, stream_id: int, flags: int, payload: bytes) -> None:
        length = len(payload)
        self._receive_window -= length
        if self._receive_window < 0:
            raise ConnectionFault(FLOW_CONTROL_ERROR, "connection window overrun")
        if self._receive_window < CONNECTION_WINDOW // 2:
            self.write(frame(WINDOW_UPDATE, 0, 0, _U32.pack(CONNECTION_WINDOW - self._receive_window)))
            self._receive_window = CONNECTION_WINDOW
        stream = self._streams.get(stream_id)
        if stream is None:
            if stream_id > self._last_stream or not stream_id & 1:
                raise ConnectionFault(PROTOCOL_ERROR, f"data on idle stream {stream_id}")
            return  # We have ended this stream, but the client does not know yet.
        if stream.ended_by_peer:
            raise ConnectionFault(STREAM_CLOSED, f"data after the end of stream {stream_id}")
        stream.receive_window -= length
        if stream.receive_window < 0:
            raise ConnectionFault(FLOW_CONTROL_ERROR, f"window of stream {stream_id} overrun")
        ended = bool(flags & END_STREAM)
        if flags & PADDED:
            payload = _unpadded(payload)
        stream.ended_by_peer = ended
        self.handler.received(stream, payload, ended)
        if not ended:
            stream.open_window()

    def _on_headers(self, stream_id: int, flags: int, payload: bytes) -> None:
        if flags & PADDED:
            payload = _unpadded(payload)
        if flags & HAS_PRIORITY:
            if len(payload) < 5:
                raise ConnectionFault(FRAME_SIZE_ERROR, "short priority")
            payload = payload[5:]
        if flags & END_HEADERS:
            self._block_complete(stream_id, flags, payload)
        else:
            self._headers = (stream_id, flags, [payload])

    def _block_complete(self, stream_id: int, flags: int, block: bytes) -> None:
        headers = self._decoder.decode(block)  # Decode every block, to keep the HPACK table in sync.
        stream = self._streams.get(stream_id)
        ended = bool(flags & END_STREAM)
        if stream is not None:
            if not ended or stream.ended_by_peer:
                raise ConnectionFault(PROTOCOL_ERROR, "second header block")
            stream.ended_by_peer = True
            self.handler.received(stream, b"", True)
            return
        if not stream_id & 1:
            raise ConnectionFault(PROTOCOL_ERROR, f"client opened stream {stream_id}")
        if stream_id <= self._last_stream:
            return  # trailers of a stream that we have ended
        self._last_stream = stream_id
        if len(self._streams) >= self._max_streams or self.is_clogged(MAX_BLOCKED):
            self.write(frame(RST_STREAM, 0, stream_id, _U32.pack(REFUSED_STREAM)))
            return
        stream = Stream(self, stream_id, self._initial_window)
        stream.ended_by_peer = ended
        self._streams[stream_id] = stream
        self.handler.opened(stream, headers, ended)

    def is_clogged(self, limit: int) -> bool:
        """Return whether more than `limit` bytes are queued for the client, not counting the largest response."""
        return (
            self.blocked_bytes > limit
            and self.blocked_bytes - max(stream.pending_bytes for stream in self.blocked.values()) > limit
        )

    def _on_window_update(self, stream_id: int, payload: bytes) -> None:
        if len(payload) != 4:
            raise ConnectionFault(FRAME_SIZE_ERROR, "window update")
        increment = _U32.unpack(payload)[0] & 0x7FFFFFFF
        if increment == 0:
            raise ConnectionFault(PROTOCOL_ERROR, "window update of 0")
        if stream_id:
            stream = self._streams.get(stream_id)
            if stream is not None:
                stream.grow(increment)
                stream.pump()
            return
        self.window += increment
        if self.window > 0x7FFFFFFF:
            raise ConnectionFault(FLOW_CONTROL_ERROR, "window is too large")
        self._pump()

    def _pump(self) -> None:
        """Send queued data as far as the windows allow. The streams take turns, one frame at a time."""
        waiting = deque(self.blocked.values())
        while waiting and self.window > 0:
            stream = waiting.popleft()
            if stream.send_frame():
                waiting.append(stream)

    def _on_other(self, kind: int, flags: int, stream_id: int, payload: bytes) -> None:
        if kind == SETTINGS:
            self._on_settings(flags, payload)
        elif kind == PING:
            if len(payload) != 8:
                raise ConnectionFault(FRAME_SIZE_ERROR, "ping")
            if not flags & ACK:
                self.write(frame(PING, ACK, 0, payload))
                self._judge_ping()
        elif kind == RST_STREAM:
            stream = self._streams.pop(stream_id, None)
            if stream is not None:
                self._resets += not stream.answered
                if self._resets > MAX_RESETS:
                    raise ConnectionFault(CALM, "too many resets")
                self.blocked.pop(stream_id, None)
                self._abort(stream)
        elif kind == CONTINUATION:
            if self._headers is None or self._headers[0] != stream_id:
                raise ConnectionFault(PROTOCOL_ERROR, "continuation without headers")
            _, first_flags, fragments = self._headers
            fragments.append(payload)
            if sum(map(len, fragments)) > MAX_HEADER_BLOCK or len(fragments) > 64:
                raise ConnectionFault(CALM, "header block is too large")
            if flags & END_HEADERS:
                self._headers = None
                self._block_complete(stream_id, first_flags, b"".join(fragments))
        elif kind == PUSH_PROMISE:
            raise ConnectionFault(PROTOCOL_ERROR, "push from a client")
        # PRIORITY, GOAWAY and unknown frames need no response.

    def _judge_ping(self) -> None:
        """Disconnect a client that keeps sending needless pings, as grpc-go does."""
        last = self._last_ping
        self._last_ping = self._last_read
        if self.ping_strikes < 0:  # The client has received data since its last ping.
            self.ping_strikes = 0
            return
        if self._last_read - last < (self._settings.ping_min_s if self._streams else IDLE_PING_MIN_S):
            self.ping_strikes += 1
            if self.ping_strikes > MAX_PING_STRIKES:
                raise ConnectionFault(CALM, "too_many_pings")

    def _watch_silence(self) -> None:
        """Ping a client that has long been silent. If it does not respond, close its connection and end its calls."""
        interval = self._settings.ping_interval_s
        if not interval or self.closed:
            return
        silence = self._loop.time() - self._last_read
        if self._pinged_at is not None and self._last_read < self._pinged_at:
            self._transport.abort()
            return
        self._pinged_at = None
        if silence < interval:
            self._keepalive = self._loop.call_later(interval - silence, self._watch_silence)
            return
        self._pinged_at = self._loop.time()
        self.write(frame(PING, 0, 0, bytes(8)))
        if self._settings.ping_timeout_s:
            self._keepalive = self._loop.call_later(self._settings.ping_timeout_s, self._watch_silence)

    def _on_settings(self, flags: int, payload: bytes) -> None:
        if flags & ACK:
            return
        if len(payload) % 6:
            raise ConnectionFault(FRAME_SIZE_ERROR, "settings")
        for key, value in _SETTING.iter_unpack(payload):
            if key == 4:
                if value > 0x7FFFFFFF:
                    raise ConnectionFault(FLOW_CONTROL_ERROR, "initial window")
                change = value - self._initial_window
                self._initial_window = value
                for stream in list(self._streams.values()):
                    stream.grow(change)
            elif key == 5:
                if not 16384 <= value <= 0xFFFFFF:
                    raise ConnectionFault(PROTOCOL_ERROR, "max frame size")
                self.max_frame = min(value, 1 << 20)
        self.write(frame(SETTINGS, ACK, 0, b""))
        self._pump()


def common_name(transport: asyncio.BaseTransport) -> str:
    """Return the common name in the peer's certificate, or an empty string if there is none."""
    certificate = transport.get_extra_info("peercert") or {}
    return next((value for name in certificate.get("subject", ()) for key, value in name if key == "commonName"), "")


def _unpadded(payload: bytes) -> bytes:
    if not payload or payload[0] >= len(payload):
        raise ConnectionFault(PROTOCOL_ERROR, "padding")
    return payload[1 : len(payload) - payload[0]]
