"""Joins a client's upgraded HTTP connection with one to a backend, byte for byte (exec, attach, port-forward, proxies;
SPDY and WebSocket alike).

The tunnel does not inspect the protocol that the two sides have negotiated. Both directions have back-pressure.
"""

import asyncio
import contextlib
from typing import NoReturn

from aiohttp import web

from kubette.component_base.http import half_close
from kubette.component_base.http.http1 import CHUNK_BYTES, AnswerHead, Asking
from kubette.stdx import transports
from kubette.stdx.tasks import Scope

BUFFER_BYTES_MAX = 4 * CHUNK_BYTES
# After the backend's end, the client has this long to hang up. If we closed first, a slow reader's next ping would
# cause a reset, which discards what it has not read yet.
_FAREWELL_S = 600.0


async def join(request: web.BaseRequest, backend: Asking, switched: AnswerHead, timeout_s: float) -> NoReturn:
    """Give the client the backend's 101, and carry bytes until either side ends."""
    transport = request.transport
    original = request.protocol
    if transport is None or transport.is_closing():
        raise ConnectionResetError
    client = _Taken(transport)
    # From here on the HTTP server sees nothing of this connection; what it had already read comes first.
    transport.set_protocol(client)
    transports.keep_last_data(transport)
    try:
        transport.write(switched.received)
        # aiohttp has no public name for these bytes. A default would lose them silently if it renamed the attribute.
        client.data_received(bytes(original._message_tail))  # noqa: SLF001
        with contextlib.suppress(OSError, RuntimeError):  # uvloop raises RuntimeError for a reset connection.
            async with asyncio.timeout(timeout_s), Scope() as scope:
                incoming = scope.start(client.to_backend(backend.writer))
                outgoing = scope.start(client.to_client(backend.reader))
                await asyncio.wait({incoming, outgoing}, return_when=asyncio.FIRST_COMPLETED)
                if not incoming.done():
                    backend.writer.transport.abort()
                    scope.start(half_close.when_delivered(transport))
                    await asyncio.wait({incoming}, timeout=_FAREWELL_S)
    finally:
        if not transport.is_closing():
            transport.close()
        # The server that accepted the connection must forget it.
        original.connection_lost(None)
    # The connection is gone, so there is no response to send. This ends the handler without a log line.
    raise asyncio.CancelledError


class _Taken(asyncio.Protocol):
    """The client's connection after the HTTP server gave it away."""

    def __init__(self, transport: asyncio.Transport) -> None:
        self._transport = transport
        self._buffer = bytearray()
        self._arrived = asyncio.Event()
        self._writable = asyncio.Event()
        self._writable.set()
        self._ended = False

    def data_received(self, data: bytes) -> None:
        self._buffer += data
        self._arrived.set()
        if len(self._buffer) > BUFFER_BYTES_MAX:
            self._transport.pause_reading()

    def eof_received(self) -> bool:
        self._ended = True
        self._arrived.set()
        return False

    def connection_lost(self, exc: BaseException | None) -> None:
        self._ended = True
        self._arrived.set()
        self._writable.set()

    def pause_writing(self) -> None:
        self._writable.clear()

    def resume_writing(self) -> None:
        self._writable.set()

    async def to_backend(self, writer: asyncio.StreamWriter) -> None:
        while True:
            await self._arrived.wait()
            self._arrived.clear()
            if self._buffer:
                data = bytes(self._buffer)
                self._buffer.clear()
                if not self._transport.is_closing():
                    self._transport.resume_reading()
                with contextlib.suppress(ConnectionError):  # What the backend sent before its end is still due.
                    transports.write(writer, data)
                    await writer.drain()
            if self._ended and not self._buffer:
                return

    async def to_client(self, reader: asyncio.StreamReader) -> None:
        while data := await reader.read(CHUNK_BYTES):
            await self._writable.wait()
            if self._transport.is_closing():
                return
            self._transport.write(data)
