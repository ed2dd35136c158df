"""One stream of an HTTP/2 connection, with its flow control in both directions (RFC 9113 §5)."""

import asyncio
from collections import deque
from typing import TYPE_CHECKING

from kubette.component_base.http import hpack
from kubette.component_base.http import http2_frames as frames
from kubette.component_base.http.http2_frames import (
    DATA,
    END_HEADERS,
    END_STREAM,
    FLOW_CONTROL_ERROR,
    HEAD,
    HEADERS,
    MAX_31_BITS,
    MAX_FRAME,
    NO_ERROR,
    StreamFault,
    frame,
)

if TYPE_CHECKING:
    from kubette.component_base.http.http2 import Connection

_WRITE_BYTES = 64 << 10  # A large response is written in pieces of this size.
_DISCARD_WAITS_MAX = 6  # how often a client gets `discard_s`, as long as it keeps sending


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
        "discarding",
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
        self.receive_window = connection.settings.stream_window
        # Bytes that the handler has received but not yet consumed. They reduce the client's window.
        self.untaken_bytes = 0
        self.answered = False
        self.discarding: asyncio.TimerHandle | None = None  # the timer that ends the wait of `discard_rest`
        self._pending: deque[memoryview] | None = None
        self.pending_bytes = 0
        self._trailers: bytes | None = None  # This is set if the stream ends after the queued data.

    @property
    def connection(self) -> "Connection":
        return self._connection

    def send_headers(self, block: bytes, end: bool = False) -> None:
        self.answered = True
        connection = self._connection
        connection.ping_strikes = -1  # A client may ping after it receives data, to estimate the bandwidth.
        if connection.owes_table_size:
            connection.owes_table_size = False
            block = hpack.NO_TABLE + block
        connection.write(frames.header_frames(self.id, block, END_STREAM if end else 0))
        if end:
            connection.finish(self)

    def respond(self, headers: bytes, data: bytes, trailers: bytes) -> None:
        """Send a whole response, whose header blocks must each fit into one frame, and end the stream."""
        connection = self._connection
        length = len(data)
        if connection.owes_table_size or not self._maybe_take_window(length):
            self.send_headers(headers)
            self.send_data(data)
            self.end(trailers)
            return
        self.answered = True
        connection.ping_strikes = -1
        parts = (
            HEAD.pack(0, len(headers), HEADERS, END_HEADERS, self.id),
            headers,
            HEAD.pack(0, length, DATA, 0, self.id),
            data,
            HEAD.pack(0, len(trailers), HEADERS, END_HEADERS | END_STREAM, self.id),
            trailers,
        )
        connection.write(b"".join(parts))
        connection.finish(self)

    def maybe_end_with(self, headers: bytes, data: bytes) -> bool:
        """Send a whole response without trailers in two frames, if it can leave at once."""
        connection = self._connection
        if len(headers) > MAX_FRAME or connection.owes_table_size or not self._maybe_take_window(len(data)):
            return False
        self.answered = True
        connection.ping_strikes = -1
        parts = (
            HEAD.pack(0, len(headers), HEADERS, END_HEADERS, self.id),
            headers,
            HEAD.pack(0, len(data), DATA, END_STREAM, self.id),
            data,
        )
        connection.write(b"".join(parts))
        connection.finish(self)
        return True

    def _maybe_take_window(self, length: int) -> bool:
        """Count data against the peer's windows, if it can leave at once and in one frame."""
        connection = self._connection
        fits = length <= MAX_FRAME and length <= self._window and length <= connection.window
        if not fits or self._pending is not None or connection.paused:
            return False
        self._window -= length
        connection.window -= length
        return True

    def send_data(self, data: bytes) -> None:
        """Queue data; it leaves as the peer's windows allow."""
        connection = self._connection
        connection.ping_strikes = -1
        length = len(data)
        if self._maybe_take_window(length):
            connection.write(HEAD.pack(length >> 16, length & 0xFFFF, DATA, 0, self.id) + data)
            return
        if self._pending is None:
            self._pending = deque()
        self._pending.append(memoryview(data))  # A view can be cut into frames without copying the rest.
        self.pending_bytes += length
        connection.blocked_bytes += length
        connection.blocked[self.id] = self
        self.pump()
        connection.abort_if_clogged()

    def end(self, trailers: bytes = b"") -> None:
        """End the stream after all queued data, with or without trailers."""
        if self._pending is not None:
            self._trailers = trailers
        elif trailers:
            self.send_headers(trailers, end=True)
        else:
            self._connection.write(frame(DATA, END_STREAM, self.id, b""))
            self._connection.finish(self)

    def discard_rest(self) -> None:
        """Let the client send the rest of a request whose response is complete. Reset the stream if that takes long.

        Go resets it at once, but some clients then lose the response. curl 7.88 does if it reads both together, and
        httpx reads no response before it has sent its whole body. Nothing is kept, so the window needs no limit.
        """
        self.context = None
        self._connection.write(frames.window_frame(self.id, MAX_31_BITS - self.receive_window))
        self.receive_window = MAX_31_BITS
        self._wait_for_rest(_DISCARD_WAITS_MAX)

    def _wait_for_rest(self, waits_left: int) -> None:
        window_before = self.receive_window

        def look() -> None:
            if waits_left > 1 and self.receive_window < window_before:
                self._wait_for_rest(waits_left - 1)
            else:
                self.reset(NO_ERROR)

        self.discarding = asyncio.get_running_loop().call_later(self._connection.settings.discard_s, look)

    def reset(self, code: int) -> None:
        self._connection.send_reset(self.id, code)
        self._connection.forget(self)

    def grow(self, increment: int) -> None:
        self._window += increment
        if self._window > MAX_31_BITS:
            raise StreamFault(FLOW_CONTROL_ERROR, "window is too large")

    def open_window(self) -> None:
        """Extend the client's window by the data that has been consumed."""
        size = self._connection.settings.stream_window
        more = size - self.untaken_bytes - self.receive_window
        if more >= size // 2 and not self.ended_by_peer and self.context is not None:
            self._connection.write(frames.window_frame(self.id, more))
            self.receive_window += more

    def pump(self) -> None:
        """Send what the windows allow."""
        while self.send_frame():
            pass

    def send_frame(self) -> bool:
        """Send one frame of what waits, if the windows allow; returns whether there is more to send."""
        connection = self._connection
        if connection.unflushed_bytes >= _WRITE_BYTES:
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
        connection.write(HEAD.pack(length >> 16, length & 0xFFFF, DATA, 0, self.id))
        connection.write(chunk)
        connection.unflushed_bytes += length
        connection.blocked.pop(self.id, None)
        if pending:
            connection.blocked[self.id] = self  # at the end of the queue
            return True
        self._pending = None
        if self._trailers is not None:
            self.end(self._trailers)
        else:
            connection.handler.drained(self)
        return False

    def cancel_pending(self) -> None:
        self._pending = None
        self._trailers = None
        self._connection.blocked_bytes -= self.pending_bytes
        self.pending_bytes = 0
