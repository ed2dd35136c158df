"""Carries the messages of a watch from the API server and to its client, in a plain response or over a WebSocket.

The API server gets the client's own handshake, so it still checks the origin and the token, and picks the subprotocol.
"""

import contextlib
import functools
from collections.abc import AsyncIterator, Awaitable, Callable

from aiohttp import WSMsgType, web
from wsproto import events
from wsproto.connection import Connection, ConnectionType

from kubette.component_base.http import http1
from kubette.stdx.tasks import Scope
from kubette.tools.chaos.clients.backend import Reply
from kubette.tools.chaos.clients.watch_formats import Format

Write = Callable[[bytes], Awaitable[None]]


def messages(reply: Reply, form: Format) -> AsyncIterator[bytes]:
    """Yield the API server's messages until it ends the watch. Raises OSError and ProtocolError."""
    assert reply.stream is not None, reply
    return _of_response(reply.stream, form) if reply.upgrade is None else _of_websocket(reply.stream, reply.upgrade)


async def _of_response(stream: http1.Asking, form: Format) -> AsyncIterator[bytes]:
    rest = b""
    while piece := await stream.read():
        complete, rest = form.split(rest + piece)
        for message in complete:
            yield message


async def _of_websocket(stream: http1.Asking, handshake: http1.AnswerHead) -> AsyncIterator[bytes]:
    connection = Connection(ConnectionType.CLIENT)
    connection.receive_data(handshake.received.partition(b"\r\n\r\n")[2])
    message = bytearray()
    while True:
        for event in connection.events():
            if isinstance(event, events.CloseConnection):
                return
            if isinstance(event, events.Ping):
                stream.writer.write(connection.send(event.response()))
            elif isinstance(event, events.Message):
                message += event.data.encode() if isinstance(event.data, str) else event.data
                if event.message_finished:
                    yield bytes(message)
                    message.clear()
        if not (piece := await stream.reader.read(http1.CHUNK_BYTES)):
            raise http1.ProtocolError("EOF")
        connection.receive_data(piece)


@contextlib.asynccontextmanager
async def responding(
    request: web.BaseRequest, reply: Reply, form: Format
) -> AsyncIterator[tuple[web.StreamResponse, Write]]:
    """Begin the client's response, and yield it with a function that sends one message."""
    if reply.upgrade is None:
        response = web.StreamResponse(status=reply.code, headers=reply.headers)
        await response.prepare(request)
        yield response, lambda message: response.write(form.framed(message))
        return
    socket = web.WebSocketResponse(protocols=[reply.upgrade.get("sec-websocket-protocol")], compress=False)
    await socket.prepare(request)
    async with Scope() as scope:
        scope.start(_discard_input(socket))
        yield socket, functools.partial(socket.send_frame, opcode=WSMsgType.TEXT if form.is_text else WSMsgType.BINARY)
        await socket.close()


async def _discard_input(socket: web.WebSocketResponse) -> None:
    """Read the client's messages, so that its pings get their pongs even while its events are held."""
    async for _ in socket:
        pass
