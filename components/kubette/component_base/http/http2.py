"""The server's side of HTTP/2 (RFC 9113), as an asyncio protocol. etcd and the API server share it.

A `Connection` reads frames and hands streams to a `Handler`. A stream writes under the peer's flow control, and only as
fast as the network takes the data. The output of one turn of the event loop leaves in one write, unless a response is
large. Frames, headers, streams, receive windows, resets and unread output all have limits.

Upstream has two such servers, grpc-go's and that of x/net/http2. `Settings` holds what differs between them.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Protocol

from kubette.component_base.http import flushing, hpack
from kubette.component_base.http import http2_frames as frames
from kubette.component_base.http.hpack import Decoder, Header, HpackError
from kubette.component_base.http.http2_frames import (
    ACK,
    CALM,
    COMPRESSION_ERROR,
    CONTINUATION,
    DATA,
    DEFAULT_WINDOW,
    END_HEADERS,
    END_STREAM,
    FLOW_CONTROL_ERROR,
    FRAME_SIZE_ERROR,
    HEAD,
    HEADERS,
    MAX_31_BITS,
    MAX_FRAME,
    NO_ERROR,
    PADDED,
    PING,
    PREFACE,
    PROTOCOL_ERROR,
    REFUSED_STREAM,
    RST_STREAM,
    SETTINGS,
    STREAM_CLOSED,
    WINDOW_UPDATE,
    ConnectionFault,
    StreamFault,
    frame,
)
from kubette.component_base.http.http2_stream import Stream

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
MAX_UNREAD_FRAMES = 10_000  # frames without data that are queued for a client that does not read, as in Go
PREFACE_TIMEOUT_S = 10.0  # as in Go
DRAIN_NOTICE_S = 5.0  # how long grpc-go waits for a client to confirm the first GOAWAY
LINGER_S = 1.0  # how long Go waits for a client to hang up after the last response

_LAST_PAUSE_S = 0.1  # Java fails a request that it has just begun, if the close follows a GOAWAY at once.
_LINGERS_MAX = 60  # how often that wait is repeated for a client that is still reading
_FRAGMENT_BYTES_MIN = 1024  # The largest header block must come in fragments of at least this size.
_RESETS_REMEMBERED = 1024
_NOTICE_PING = b"draining"
_LAST_PING = b"farewell"
_BLOCK_FLAGS = END_HEADERS | PADDED | frames.HAS_PRIORITY  # With only the first, a frame's payload is a header block.


@dataclass(frozen=True, slots=True)
class Settings:
    """The limits and timers of a connection. The defaults are etcd's."""

    max_streams: int = MAX_STREAMS
    ping_min_s: float = 5.0  # Needless pings at shorter intervals end the connection.
    ping_interval_s: float = 7200.0  # How often we ping a silent client. 0 means never.
    ping_timeout_s: float = 20.0  # A client that does not respond within this time is disconnected.
    stream_window: int = STREAM_WINDOW
    header_bytes_max: int = MAX_HEADER_BLOCK
    idle_timeout_s: float = 0.0  # A connection without streams is closed after this time. 0 means never.
    limits_pings: bool = True
    limits_blocked: bool = True  # If MAX_BLOCKED does not apply, the handler must limit what it queues.
    discard_s: float = 0.0  # How long we wait for more of a request whose response is complete.


class Handler(Protocol):
    """The callbacks of an HTTP/2 connection. All of them are synchronous."""

    settings: Settings
    received_bytes: int
    sent_bytes: int

    def opened(self, stream: Stream, headers: list[Header], ended: bool) -> None: ...

    def received(self, stream: Stream, data: bytes, ended: bool) -> None: ...

    def aborted(self, stream: Stream) -> None:
        """Handle a stream that the client has reset, or whose connection is lost."""

    def drained(self, stream: Stream) -> None:
        """Handle a stream whose queued data has all been sent."""


class Connection(asyncio.Protocol):
    """One client. Its bytes must arrive from the beginning of the preface."""

    def __init__(self, handler: Handler, transport: asyncio.Transport) -> None:
        self.handler = handler
        self._transport = transport
        self._loop = asyncio.get_running_loop()
        self._buffer = b""
        self._expect_preface = True
        self._expect_settings = True
        self._out: list[bytes | memoryview] = []
        self._flush_scheduled = False
        self.unflushed_bytes = 0  # the bytes of large responses in `_out`
        self._unread_frames = 0  # the frames that were written during the current pause
        # The margin lets a handler respond to headers that are only somewhat too long.
        self._decoder = Decoder(handler.settings.header_bytes_max + MAX_FRAME)
        self.owes_table_size = False  # The client has shrunk our HPACK table, and awaits our confirmation.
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
        self._reset_by_us: deque[int] = deque(maxlen=_RESETS_REMEMBERED)  # Their frames may still be on the way.
        self.closed = False
        self.lost: asyncio.Future[None] = self._loop.create_future()
        self.takes_streams = True  # This ends with the final GOAWAY.
        self._awaited_ping = b""  # the payload of the ping on which the next step of the close waits
        self._idle_since = self._loop.time()
        # One timer serves the whole life: the preface, then idleness, and then each step of the close.
        self._timer = self._loop.call_later(PREFACE_TIMEOUT_S, self.abort)
        self.settings = handler.settings
        self._max_streams = min(self.settings.max_streams, MAX_STREAMS)
        self.ping_strikes = 0
        self._last_ping = float("-inf")
        self._last_read = self._loop.time()
        self._keepalive: asyncio.TimerHandle | None = None
        self._pinged_at: float | None = None
        self._watch_silence()
        announced = {
            frames.MAX_CONCURRENT_STREAMS: self._max_streams,
            frames.INITIAL_WINDOW_SIZE: self.settings.stream_window,
            frames.MAX_HEADER_LIST_SIZE: self.settings.header_bytes_max,
        }
        self.write(frames.settings_frame(announced))
        self.write(frames.window_frame(0, CONNECTION_WINDOW - DEFAULT_WINDOW))

    @property
    def streams(self) -> Collection[Stream]:
        return self._streams.values()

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
        self.unflushed_bytes = 0
        # Between a reset and `connection_lost`, and after an abort, a write would raise.
        if not self._out or self.closed or self._transport.is_closing():
            return
        if self.paused:
            self._unread_frames += len(self._out)
        data = b"".join(self._out)
        self._out.clear()
        has_too_many = self._unread_frames > MAX_UNREAD_FRAMES + self._max_streams
        if has_too_many or self._transport.get_write_buffer_size() > MAX_BUFFER:
            self.abort()  # The client keeps sending requests without reading.
            return
        self._transport.write(data)
        self.handler.sent_bytes += len(data)

    def pause_writing(self) -> None:
        self.paused = True

    def resume_writing(self) -> None:
        self.paused = False
        self._unread_frames = 0
        self._pump()

    def finish(self, stream: Stream) -> None:
        """Finish our side of the stream. A client that is still sending is told to stop (RFC 9113 §8.1).

        gRPC's clients expect that at once. Other clients first get `discard_s` to end the request themselves.
        """
        if stream.id in self._streams:
            self._resets = 0
            if not stream.ended_by_peer:
                if self.settings.discard_s:
                    stream.discard_rest()
                    return
                self.send_reset(stream.id, NO_ERROR)
        self.forget(stream)

    def forget(self, stream: Stream) -> None:
        """Drop a stream that has ended in any way."""
        if self.blocked.pop(stream.id, None) is not None:
            stream.cancel_pending()
        stream.context = None
        if stream.discarding is not None:
            stream.discarding.cancel()
        if self._streams.pop(stream.id, None) is not None and not self._streams:
            self._idle_since = self._loop.time()
            if not self.takes_streams:
                self._close_when_read()

    def send_reset(self, stream_id: int, code: int) -> None:
        self._reset_by_us.append(stream_id)
        self.write(frame(RST_STREAM, 0, stream_id, code.to_bytes(4)))

    def _abort(self, stream: Stream) -> None:
        stream.cancel_pending()
        self.handler.aborted(stream)
        self.forget(stream)

    def drain(self) -> None:
        """Announce a GOAWAY, and still take the streams that are on their way (RFC 9113 §6.8), as grpc-go does."""
        if self.takes_streams and not self._awaited_ping and not self.closed:
            self.write(frames.goaway_frame(MAX_31_BITS, NO_ERROR, "graceful_stop"))
            self._ping(_NOTICE_PING)
            self._after(DRAIN_NOTICE_S, self.goaway)

    def goaway(self, code: int = NO_ERROR, text: str = "") -> None:
        """Take no more streams. Close at once after an error, and otherwise when the last stream has ended."""
        if self.closed or (code == NO_ERROR and not self.takes_streams):
            return
        self.takes_streams = False
        self._timer.cancel()
        self.write(frames.goaway_frame(self._last_stream, code, text))
        if code != NO_ERROR:
            self.close()
        elif not self._streams:
            self._close_when_read()

    def _close_when_read(self) -> None:
        """Close when the client has read everything, which its response to a ping proves.

        After an earlier close, the client's next frame would cause a TCP reset, and that discards unsent data.
        """
        if not self.closed:
            self._ping(_LAST_PING)
            self.flush()
            self._linger(flushing.Probe(self._transport), _LINGERS_MAX)

    def _linger(self, probe: flushing.Probe, repeats: int) -> None:
        if probe.poll() or not repeats:
            self.close()
        else:
            self._after(LINGER_S, lambda: self._linger(probe, repeats - 1))

    def _ping(self, payload: bytes) -> None:
        self._awaited_ping = payload
        self.write(frame(PING, 0, 0, payload))

    def _after(self, delay_s: float, step: Callable[[], None]) -> None:
        self._timer.cancel()
        self._timer = self._loop.call_later(delay_s, step)

    def abort(self) -> None:
        self.closed = True
        self._transport.abort()

    def close(self) -> None:
        self.flush()
        if self.closed:
            return
        self.closed = True
        self._transport.close()
        self._after(LINGER_S, self.abort)  # A transport waits for the peer to read, and with TLS to respond.

    def connection_lost(self, error: Exception | None) -> None:
        self.closed = True
        self._timer.cancel()
        if self._keepalive is not None:
            self._keepalive.cancel()
        for stream in list(self._streams.values()):
            self._abort(stream)
        if not self.lost.done():
            self.lost.set_result(None)

    def data_received(self, data: bytes) -> None:
        if self.closed:
            return
        self.handler.received_bytes += len(data)
        self._last_read = self._loop.time()
        try:
            self._feed(data)
        except (ConnectionFault, HpackError) as error:
            self.goaway(error.code if isinstance(error, ConnectionFault) else COMPRESSION_ERROR, str(error))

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
            high, low, kind, flags, stream_id = HEAD.unpack_from(buffer, at)
            length = high << 16 | low
            if length > MAX_FRAME:
                raise ConnectionFault(FRAME_SIZE_ERROR, f"frame of {length} bytes")
            stop = at + 9 + length
            if stop > end:
                break
            payload = buffer[at + 9 : stop]
            at = stop
            stream_id &= MAX_31_BITS
            if self._headers is not None and kind != CONTINUATION:
                raise ConnectionFault(PROTOCOL_ERROR, "header block interrupted")
            if self._expect_settings:
                self._on_first_frame(kind)
            try:
                if kind == DATA:
                    self._on_data(stream_id, flags, payload)
                elif kind == HEADERS and flags & _BLOCK_FLAGS == END_HEADERS:
                    self._block_complete(stream_id, flags, payload)
                elif kind == HEADERS:
                    self._on_headers(stream_id, flags, payload)
                else:
                    self._on_other(kind, flags, stream_id, payload)
            except StreamFault as fault:
                if not stream_id:
                    raise ConnectionFault(fault.code, str(fault)) from None
                self.send_reset(stream_id, fault.code)
                self._on_reset(self._streams.get(stream_id))
            if self.closed:
                return
        self._buffer = buffer[at:] if at else buffer

    def _on_first_frame(self, kind: int) -> None:
        if kind != SETTINGS:
            raise ConnectionFault(PROTOCOL_ERROR, "no settings")
        self._expect_settings = False
        if not self._awaited_ping:  # Otherwise the timer already belongs to the close.
            self._timer.cancel()
            self._watch_idleness()

    def _known_stream(self, stream_id: int) -> Stream | None:
        """Return a stream, or None if it has ended. Raises ConnectionFault if the client has never opened it."""
        if not stream_id & 1 or (stream_id > self._last_stream and self.takes_streams):
            raise ConnectionFault(PROTOCOL_ERROR, f"frame on idle stream {stream_id}")
        return self._streams.get(stream_id)

    def _is_ignored(self, stream_id: int) -> bool:
        """Return whether we have ended or declined a stream, which the client may not know yet."""
        if stream_id > self._last_stream:
            return not self.takes_streams
        return stream_id in self._reset_by_us

    def _on_data(self, stream_id: int, flags: int, payload: bytes) -> None:
        length = len(payload)
        self._receive_window -= length
        if self._receive_window < 0:
            raise ConnectionFault(FLOW_CONTROL_ERROR, "connection window overrun")
        if self._receive_window < CONNECTION_WINDOW // 2:
            self.write(frames.window_frame(0, CONNECTION_WINDOW - self._receive_window))
            self._receive_window = CONNECTION_WINDOW
        stream = self._streams.get(stream_id) or self._known_stream(stream_id)
        if stream is None and self._is_ignored(stream_id):
            return
        if stream is None or stream.ended_by_peer:
            raise StreamFault(STREAM_CLOSED, "data after the end")
        stream.receive_window -= length
        if stream.receive_window < 0:
            raise StreamFault(FLOW_CONTROL_ERROR, "window overrun")
        ended = bool(flags & END_STREAM)
        if flags & PADDED:
            payload = frames.unpadded(payload)
        stream.ended_by_peer = ended
        if stream.discarding is None:
            self.handler.received(stream, payload, ended)
            if not ended:
                stream.open_window()
        elif ended:
            self.forget(stream)

    def _on_headers(self, stream_id: int, flags: int, payload: bytes) -> None:
        payload = frames.header_fragment(flags, stream_id, payload)
        if flags & END_HEADERS:
            self._block_complete(stream_id, flags, payload)
        else:
            self._headers = (stream_id, flags, [payload])

    def _on_continuation(self, stream_id: int, flags: int, payload: bytes) -> None:
        if self._headers is None or self._headers[0] != stream_id:
            raise ConnectionFault(PROTOCOL_ERROR, "continuation without headers")
        _, first_flags, fragments = self._headers
        fragments.append(payload)
        bytes_max = self.settings.header_bytes_max
        if sum(map(len, fragments)) > bytes_max or len(fragments) > bytes_max // _FRAGMENT_BYTES_MIN:
            raise ConnectionFault(CALM, "header block is too large")
        if flags & END_HEADERS:
            self._headers = None
            self._block_complete(stream_id, first_flags, b"".join(fragments))

    def _block_complete(self, stream_id: int, flags: int, block: bytes) -> None:
        headers = self._decoder.decode(block)  # Decode every block, to keep the HPACK table in sync.
        ended = flags & END_STREAM != 0
        if stream_id <= self._last_stream or not stream_id & 1 or not self.takes_streams:
            self._on_late_headers(stream_id, headers, ended)
            return
        self._last_stream = stream_id
        if len(self._streams) >= self._max_streams or (self.blocked_bytes and self.is_clogged(MAX_BLOCKED)):
            self.send_reset(stream_id, REFUSED_STREAM)
            return
        stream = Stream(self, stream_id, self._initial_window)
        stream.ended_by_peer = ended
        self._streams[stream_id] = stream
        self.handler.opened(stream, headers, ended)

    def _on_late_headers(self, stream_id: int, headers: list[Header], ended: bool) -> None:
        """Handle headers that cannot open a stream. Only the trailers of an open one are in order."""
        stream = self._streams.get(stream_id)
        if stream is not None:
            if stream.ended_by_peer:
                raise StreamFault(STREAM_CLOSED, "headers after the end")
            if not ended or any(name.startswith(b":") for name, _ in headers):
                raise StreamFault(PROTOCOL_ERROR, "invalid trailers")
            stream.ended_by_peer = True
            if stream.discarding is None:
                self.handler.received(stream, b"", True)
            else:
                self.forget(stream)
        elif not stream_id & 1:
            raise ConnectionFault(PROTOCOL_ERROR, f"client opened stream {stream_id}")
        elif not self._is_ignored(stream_id):
            raise ConnectionFault(PROTOCOL_ERROR, f"stream {stream_id} has ended")

    def abort_if_clogged(self) -> None:
        if self.is_clogged(MAX_BLOCKED_AT_ALL):
            self.abort()

    def is_clogged(self, limit: int) -> bool:
        """Return whether more than `limit` bytes are queued for the client, not counting the largest response."""
        return (
            self.blocked_bytes > limit
            and self.settings.limits_blocked
            and self.blocked_bytes - max(stream.pending_bytes for stream in self.blocked.values()) > limit
        )

    def _on_window_update(self, stream_id: int, payload: bytes) -> None:
        increment = frames.first_31_bits(payload)
        stream = self._known_stream(stream_id) if stream_id else None
        if increment == 0:
            raise StreamFault(PROTOCOL_ERROR, "window update of 0")
        if stream is not None:
            stream.grow(increment)
            stream.pump()
        if stream_id:
            return
        self.window += increment
        if self.window > MAX_31_BITS:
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
        frames.check_control(kind, flags, stream_id, payload)
        if kind == WINDOW_UPDATE:
            self._on_window_update(stream_id, payload)
        elif kind == SETTINGS and not flags & ACK:
            self._on_settings(frames.read_settings(payload))
        elif kind == PING:
            self._on_ping(flags, payload)
        elif kind == RST_STREAM:
            self._on_reset(self._known_stream(stream_id))
        elif kind == CONTINUATION:
            self._on_continuation(stream_id, flags, payload)
        # PRIORITY, GOAWAY and unknown frames need no response.

    def _on_reset(self, stream: Stream | None) -> None:
        """End a stream that the client has reset, or has made us reset."""
        if stream is None:
            return
        self._resets += not stream.answered
        self._abort(stream)
        if self._resets > MAX_RESETS:
            raise ConnectionFault(CALM, "too many resets")

    def _on_ping(self, flags: int, payload: bytes) -> None:
        if not flags & ACK:
            self.write(frame(PING, ACK, 0, payload))
            if self.settings.limits_pings:
                self._judge_ping()
        elif payload == self._awaited_ping == _NOTICE_PING:
            self.goaway()
        elif payload == self._awaited_ping == _LAST_PING:
            self._awaited_ping = b""
            self._after(_LAST_PAUSE_S, self.close)

    def _judge_ping(self) -> None:
        """Disconnect a client that keeps sending needless pings, as grpc-go does."""
        last = self._last_ping
        self._last_ping = self._last_read
        if self.ping_strikes < 0:  # The client has received data since its last ping.
            self.ping_strikes = 0
            return
        if self._last_read - last < (self.settings.ping_min_s if self._streams else IDLE_PING_MIN_S):
            self.ping_strikes += 1
            if self.ping_strikes > MAX_PING_STRIKES:
                raise ConnectionFault(CALM, "too_many_pings")

    def _watch_silence(self) -> None:
        """Ping a client that has long been silent. If it does not respond, close its connection and end its calls."""
        interval = self.settings.ping_interval_s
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
        if self.settings.ping_timeout_s:
            self._keepalive = self._loop.call_later(self.settings.ping_timeout_s, self._watch_silence)

    def _watch_idleness(self) -> None:
        """Close a connection that has long had no stream. As in Go, pings do not keep it open."""
        left_s = self.settings.idle_timeout_s
        if not left_s:
            return
        if not self._streams:
            left_s -= self._loop.time() - self._idle_since
        if left_s > 0:
            self._after(left_s, self._watch_idleness)
        else:
            self.goaway()

    def _on_settings(self, values: dict[int, int]) -> None:
        if frames.INITIAL_WINDOW_SIZE in values:
            change = values[frames.INITIAL_WINDOW_SIZE] - self._initial_window
            self._initial_window += change
            for stream in self._streams.values():
                stream.grow(change)
        self.max_frame = min(values.get(frames.MAX_FRAME_SIZE, self.max_frame), 1 << 20)
        if values.get(frames.HEADER_TABLE_SIZE, hpack.TABLE_BYTES) < hpack.TABLE_BYTES:
            self.owes_table_size = True  # RFC 9113 §4.3.1
        self.write(frame(SETTINGS, ACK, 0, b""))
        self._pump()


def common_name(transport: asyncio.BaseTransport) -> str:
    """Return the common name in the peer's certificate, or an empty string if there is none."""
    connection = transport.get_extra_info("ssl_object")
    if connection is None:
        return ""
    from kubette.component_base.crypto import tls  # A server without TLS need not import this.

    subject = tls.subject_of(connection)
    return subject.common_name if subject else ""
