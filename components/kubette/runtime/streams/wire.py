"""Upgraded connections: the HTTP head, then messages of a WebSocket or the bytes of a SPDY connection.

A `Request` answers 101 and gives a `Bytes` (SPDY, plain or tunnelled in a WebSocket) or a `Messages` (WebSocket); both
have back-pressure by `drain`.
"""

import asyncio
import base64
import binascii
import contextlib
from collections.abc import AsyncIterator, Sequence

from wsproto import events
from wsproto.connection import Connection, ConnectionState, ConnectionType
from wsproto.frame_protocol import CloseReason
from wsproto.utilities import generate_accept_token

from kubette.component_base import logs
from kubette.component_base.http import http1
from kubette.runtime.streams import spdy
from kubette.stdx import transports

log = logs.logger(__name__)

READ_BYTES = 64 << 10
# This is the limit of upstream's server (golang.org/x/net/websocket). The Python client sends each write as one
# message.
MESSAGE_BYTES_MAX = 32 << 20
PROTOCOL_ERRORS = (spdy.ProtocolError, ValueError)


class Request:
    """A request to upgrade, and the three answers to it."""

    def __init__(self, client: http1.Answering, head: http1.RequestHead) -> None:
        self._client = client
        self._head = head
        self.method = head.method
        self.target = head.target
        self.listed = head.listed
        wanted = [name.lower() for name in head.listed("upgrade")]
        self.is_websocket = "websocket" in wanted
        self.is_spdy = "spdy/3.1" in wanted

    async def refuse(self, status: int, text: str) -> None:
        body = text.encode() + b"\n"
        headers = {"Content-Type": "text/plain; charset=utf-8", "Content-Length": str(len(body)), "Connection": "close"}
        await self._client.answer(status, headers.items(), body)

    async def websocket_protocol(self, preferred: str, supported: Sequence[str]) -> str | None:
        """Return the protocol to use, or refuse the request and return None.

        `preferred` wins wherever the client lists it, because upstream serves it in front of the runtime.
        """
        offered = self.listed("sec-websocket-protocol")
        protocol = preferred if preferred in offered else choose(offered, supported)
        if protocol is None:
            await self.refuse(403, "unable to upgrade: unsupported protocol")
        return protocol

    async def spdy_protocol(self, supported: Sequence[str]) -> str | None:
        offered = self.listed("x-stream-protocol-version")
        protocol = choose(offered, supported)
        if protocol is None:
            await self.refuse(403, f"unable to upgrade: unable to negotiate protocol: client supports {offered}")
        return protocol

    async def accept_websocket(self, protocol: str) -> "Messages":
        key = generate_accept_token(self._head.get("sec-websocket-key").encode()).decode()
        await self._switch({"Upgrade": "websocket", "Sec-WebSocket-Accept": key, "Sec-WebSocket-Protocol": protocol})
        return Messages(self._client.reader, self._client.writer)

    async def accept_spdy(self, protocol: str) -> "Bytes":
        await self._switch({"Upgrade": "SPDY/3.1", "X-Stream-Protocol-Version": protocol})
        return Bytes(self._client.reader, self._client.writer)

    async def _switch(self, headers: dict[str, str]) -> None:
        await self._client.answer(
            101, [("Connection", "Upgrade"), *((name, value) for name, value in headers.items() if value)]
        )


def report(error: BaseException) -> None:
    """Log the failure of one stream or direction. The others continue, because they may still have data."""
    log.info("Stream ended", err=error)


def choose(offered: Sequence[str], supported: Sequence[str]) -> str | None:
    """Return the client's first protocol that is supported. Without an offer, that is the oldest, with no name."""
    if not offered:
        return "" if "" in supported else None
    return next((name for name in offered if name in supported), None)


class Messages:
    """A WebSocket's messages. Pings are answered, a close ends the iteration."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer
        self._frames = Connection(ConnectionType.SERVER)

    async def __aiter__(self) -> AsyncIterator[bytes]:
        message = bytearray()
        while data := await self._reader.read(READ_BYTES):
            self._frames.receive_data(data)
            for event in self._frames.events():
                if isinstance(event, events.CloseConnection):  # the client's, or the parser's verdict on a broken frame
                    await self.close(event.code, event.reason or "")
                    return
                if isinstance(event, events.Ping) and self._frames.state is ConnectionState.OPEN:
                    transports.write(self._writer, self._frames.send(event.response()))
                elif isinstance(event, events.Message):
                    message += event.data.encode() if isinstance(event.data, str) else event.data
                    if len(message) > MESSAGE_BYTES_MAX:
                        await self.close(CloseReason.MESSAGE_TOO_BIG, "message too big")
                        return
                    if event.message_finished:
                        yield bytes(message)
                        message.clear()

    async def send(self, data: bytes, text: bool = False, is_last: bool = False) -> None:
        """Send one message. The close frame follows the last one in the same write."""
        if self._frames.state is ConnectionState.OPEN:
            frames = self._frames.send(events.TextMessage(data.decode()) if text else events.BytesMessage(data))
            if is_last:
                frames += self._frames.send(events.CloseConnection(CloseReason.NORMAL_CLOSURE))
            transports.write(self._writer, frames)
            await self._writer.drain()

    async def close(self, code: int = CloseReason.NORMAL_CLOSURE, reason: str = "") -> None:
        """Send the close frame, once, and end our half of the connection (RFC 6455 §7.1.1).

        Python's client polls its socket before each frame. Without the end, it misses frames that TLS has buffered.
        """
        with contextlib.suppress(OSError):
            if self._frames.state in (ConnectionState.OPEN, ConnectionState.REMOTE_CLOSING):
                transports.write(self._writer, self._frames.send(events.CloseConnection(code, reason or None)))
            transports.write_eof(self._writer)
            await self._writer.drain()


class Channels:
    """Numbered channels in a WebSocket's messages (upstream's wsstream.Conn).

    A message's first byte names its channel. The base64 protocols send text instead, which begins with a digit.
    """

    def __init__(self, messages: Messages, protocol: str) -> None:
        self._messages = messages
        self._is_base64 = "base64" in protocol

    async def __aiter__(self) -> AsyncIterator[tuple[int, bytes]]:
        async for message in self._messages:
            if not message:
                continue
            if not self._is_base64:
                yield message[0], message[1:]
                continue
            try:
                data = base64.b64decode(message[1:])
            except binascii.Error:
                continue  # Upstream drops such a message too, and keeps the connection.
            yield message[0] - ord("0"), data

    async def send(self, channel: int, data: bytes, is_last: bool = False) -> None:
        if self._is_base64:
            message = chr(ord("0") + channel).encode() + base64.b64encode(data)
        else:
            message = bytes([channel]) + data
        await self._messages.send(message, text=self._is_base64, is_last=is_last)

    async def close(self) -> None:
        await self._messages.close()


class Bytes:
    """A connection's raw bytes."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer

    async def __aiter__(self) -> AsyncIterator[bytes]:
        while data := await self._reader.read(READ_BYTES):
            yield data

    async def send(self, data: bytes) -> None:
        transports.write(self._writer, data)
        await self._writer.drain()

    async def close(self) -> None:
        self._writer.close()


class SpdyStream:
    """One stream of a SPDY connection. Incoming data is queued, and outgoing data is sent at once."""

    # Frames waiting for a slow consumer; beyond it the whole connection waits (there is no flow control per stream).
    FRAMES_MAX = 64

    def __init__(self, connection: "SpdyServer", number: int, headers: dict[str, str]) -> None:
        self._connection = connection
        self.number = number
        self.headers = headers
        # The end marker does not count against the limit, so it never displaces data.
        self._incoming: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._room = asyncio.Semaphore(self.FRAMES_MAX)
        self._is_abandoned = False
        self._ended = False
        self.is_reset = False  # by the client

    async def __aiter__(self) -> AsyncIterator[bytes]:
        while (data := await self._incoming.get()) is not None:
            self._room.release()
            yield data

    async def take(self, data: bytes) -> None:
        """Queue data from the client, and wait while there is no room for it."""
        if not self._is_abandoned:
            await self._room.acquire()
            self._incoming.put_nowait(data)

    def take_end(self) -> None:
        """Note that the client will send nothing more."""
        self._incoming.put_nowait(None)

    def take_reset(self) -> None:
        """Note that the client neither sends nor reads any more."""
        self.is_reset = True
        self.take_end()

    def abandon(self) -> None:
        """Drop all further data, so that a stream without a reader does not block the others."""
        self._is_abandoned = True
        self._room.release()

    async def send(self, data: bytes) -> None:
        """Send data on this stream. Raises ConnectionError if the client has gone, or has reset the stream."""
        if self.is_reset:
            raise ConnectionResetError("the client has reset the stream")
        if not self._ended and data:
            await self._connection.send_data(self.number, data)

    async def close(self) -> None:
        """Half-close the stream. We send nothing more."""
        if not self._ended:
            self._ended = True
            await self._connection.send_data(self.number, b"", finished=True)

    async def reset(self) -> None:
        self._ended = True
        await self._connection.reset(self.number)


class SpdyServer:
    """Serves SPDY over raw or tunnelled bytes. Iterating reads them, and yields each stream that the client opens."""

    def __init__(self, transport: Bytes | Messages) -> None:
        self._transport = transport
        self._codec = spdy.Connection()
        self._streams: dict[int, SpdyStream] = {}

    async def send_data(self, stream: int, data: bytes, finished: bool = False) -> None:
        await self._transport.send(self._codec.data(stream, data, finished))

    async def reset(self, stream: int) -> None:
        await self._transport.send(self._codec.reset(stream))

    async def close(self) -> None:
        await self._transport.close()

    async def __aiter__(self) -> AsyncIterator[SpdyStream]:
        try:
            async for data in self._transport:
                for event in self._codec.feed(data):
                    opened = await self._handle(event)
                    if opened is not None:
                        yield opened
        finally:
            for stream in self._streams.values():
                stream.take_end()

    async def _handle(self, event: spdy.Event) -> SpdyStream | None:
        match event:
            case spdy.StreamOpened():
                if len(self._streams) >= spdy.STREAMS_MAX:
                    await self.reset(event.stream)
                    return None
                stream = SpdyStream(self, event.stream, event.headers)
                self._streams[event.stream] = stream
                await self._transport.send(self._codec.reply(event.stream))
                if event.finished:
                    stream.take_end()
                return stream
            case spdy.Data():
                known = self._streams.get(event.stream)
                if known is not None:
                    if event.data:
                        await known.take(event.data)
                    if event.finished:
                        known.take_end()
            case spdy.Reset():
                known = self._streams.pop(event.stream, None)
                if known is not None:
                    known.take_reset()
            case spdy.Ping():
                await self._transport.send(event.reply)
            case spdy.GoAway():
                pass
        return None

    def forget(self, stream: SpdyStream) -> None:
        """Drop a stream that is over on our side."""
        stream.abandon()
        self._streams.pop(stream.number, None)
