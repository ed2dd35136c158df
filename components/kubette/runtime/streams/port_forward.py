"""port-forward over an upgraded connection (kubelet's pkg/cri/streaming/portforward).

SPDY, plain or tunnelled in a WebSocket as kubectl does since 1.31: each forwarded connection has a pair of streams,
`error` and `data`, with the headers `port` and `requestid`. Plain WebSocket (the Python and JavaScript clients): each
port has two channels, data and error, each begun by the port's number.
"""

import asyncio
import contextlib
import struct
from collections.abc import Awaitable, Callable, Sequence

from kubette.component_base import logs
from kubette.runtime.streams import wire
from kubette.stdx import tasks, transports

log = logs.logger(__name__)

SPDY_PROTOCOL = "portforward.k8s.io"
TUNNEL_PROTOCOL = "SPDY/3.1+portforward.k8s.io"
WEBSOCKET_PROTOCOLS = ("v4.channel.k8s.io", "v4.base64.channel.k8s.io", "")
CHUNK_BYTES = 32 << 10
# How long the second stream of a pair may take after the first (upstream's streamCreationTimeout).
PAIR_TIMEOUT_S = 30.0
LINGER_S = 1.0  # As with containerd, a client may send for this long after the pod has ended its side.

# Connects to a port of the pod. It raises an OSError whose text is for the client.
Dial = Callable[[int], Awaitable[tuple[asyncio.StreamReader, asyncio.StreamWriter]]]


async def serve(request: wire.Request, dial: Dial, ports: tuple[int, ...]) -> None:
    """Upgrade the connection and forward over it until the client hangs up."""
    if request.is_spdy:
        if await request.spdy_protocol((SPDY_PROTOCOL, "")) is not None:
            await _forward_spdy(wire.SpdyServer(await request.accept_spdy(SPDY_PROTOCOL)), dial)
    elif request.is_websocket:
        if (protocol := await request.websocket_protocol(TUNNEL_PROTOCOL, WEBSOCKET_PROTOCOLS)) is None:
            return
        messages = await request.accept_websocket(protocol)
        if protocol == TUNNEL_PROTOCOL:
            await _forward_spdy(wire.SpdyServer(messages), dial)
        else:
            await _forward_channels(wire.Channels(messages, protocol), dial, ports)
    else:
        await request.refuse(400, "Upgrade request required")


async def _forward_spdy(server: wire.SpdyServer, dial: Dial) -> None:
    waiting: dict[str, wire.SpdyStream] = {}
    async with tasks.Scope(wire.report) as group:
        running: set[asyncio.Task[None]] = set()
        async for stream in server:
            request_id = stream.headers.get("requestid", "")
            other = waiting.pop(request_id, None)
            if other is None:
                waiting[request_id] = stream
                group.start(_expire(waiting, request_id, stream))
                continue
            pair = {s.headers.get("streamtype", ""): s for s in (stream, other)}
            if set(pair) != {"data", "error"} or not stream.headers.get("port", "").isdigit():
                await stream.reset()
                await other.reset()
                continue
            task = group.start(_forward_pair(server, pair["data"], pair["error"], int(stream.headers["port"]), dial))
            running.add(task)
            task.add_done_callback(running.discard)
        for task in list(running):
            task.cancel()


async def _expire(waiting: dict[str, wire.SpdyStream], request_id: str, stream: wire.SpdyStream) -> None:
    """Give up a stream if the other stream of its pair does not arrive."""
    await asyncio.sleep(PAIR_TIMEOUT_S)
    if waiting.get(request_id) is stream:
        del waiting[request_id]
        await stream.reset()


async def _forward_pair(
    server: wire.SpdyServer, data: wire.SpdyStream, error: wire.SpdyStream, port: int, dial: Dial
) -> None:
    try:
        reader, writer = await dial(port)
    except OSError as problem:
        # kubectl prints this text behind "an error occurred forwarding".
        with contextlib.suppress(ConnectionError):
            await error.send(str(problem).encode())
            await error.close()
            await data.close()
        server.forget(data)
        server.forget(error)
        return
    try:
        async with asyncio.TaskGroup() as group:
            sending = group.create_task(_to_pod(data, writer))
            await _from_pod(reader, data)
            await asyncio.wait([sending], timeout=LINGER_S)
            sending.cancel()
    except* OSError as problems:
        log.v(3, "Forwarded connection ended", port=port, err=problems.exceptions[0])
    finally:
        writer.close()
        # This comes first, because data that nobody reads would hold up the client's other connections.
        server.forget(data)
        server.forget(error)
    with contextlib.suppress(ConnectionError):
        await data.close()
        await error.close()


async def _to_pod(source: wire.SpdyStream, writer: asyncio.StreamWriter) -> None:
    async for chunk in source:
        transports.write(writer, chunk)
        await writer.drain()
    if source.is_reset:
        raise ConnectionResetError("the client has reset the stream")
    transports.write_eof(writer)


async def _from_pod(reader: asyncio.StreamReader, sink: wire.SpdyStream) -> None:
    while chunk := await reader.read(CHUNK_BYTES):
        await sink.send(chunk)
    await sink.close()


async def _forward_channels(channels: wire.Channels, dial: Dial, ports: tuple[int, ...]) -> None:
    """Channel 2n is the data and 2n+1 the error of the n-th port; the first message of each names the port.

    A channel has no end of its own: when the last of the pod's connections is over, so is the client's.
    """
    writers: dict[int, asyncio.StreamWriter] = {}
    async with contextlib.AsyncExitStack() as connections, tasks.Scope(wire.report) as group:
        readers: list[asyncio.Task[None]] = []
        for index, port in enumerate(ports):
            for channel in (2 * index, 2 * index + 1):
                await channels.send(channel, struct.pack("<H", port))
            try:
                reader, writers[2 * index] = await dial(port)
            except OSError as problem:
                await channels.send(2 * index + 1, str(problem).encode())
                continue
            connections.callback(writers[2 * index].close)
            readers.append(group.start(_channel_from_pod(channels, 2 * index, reader)))
        farewell = group.start(_close_after(channels, readers))
        async for channel, data in channels:
            writer = writers.get(channel)
            if writer is not None:
                with contextlib.suppress(ConnectionError):
                    transports.write(writer, data)
                    await writer.drain()
        for task in (farewell, *readers):
            task.cancel()


async def _close_after(channels: wire.Channels, readers: Sequence[asyncio.Task[None]]) -> None:
    if readers:
        await asyncio.wait(readers)
    await channels.close()


async def _channel_from_pod(channels: wire.Channels, channel: int, reader: asyncio.StreamReader) -> None:
    with contextlib.suppress(ConnectionError):
        while chunk := await reader.read(CHUNK_BYTES):
            await channels.send(channel, chunk)
