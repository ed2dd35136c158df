"""exec and attach over an upgraded connection (kubelet's pkg/cri/streaming/remotecommand).

Channels of the WebSocket protocols: 0 stdin, 1 stdout, 2 stderr, 3 error, 4 resize; v5 adds 255, which half-closes the
channel it names. On SPDY each is a stream with the header `streamtype`. From v4 on the error channel ends with a Status
in JSON that carries the exit code; before, with a text or nothing.
"""

import asyncio
import base64
import contextlib
import json
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Protocol

from kubette.apimachinery import k8s
from kubette.runtime.errors import CriError
from kubette.runtime.streams import sessions, wire
from kubette.stdx import tasks

STDIN = 0
STDOUT = 1
STDERR = 2
ERROR = 3
RESIZE = 4
CLOSE = 255
WEBSOCKET_PROTOCOLS = (
    "v5.channel.k8s.io",
    "v4.channel.k8s.io",
    "v4.base64.channel.k8s.io",
    "channel.k8s.io",
    "base64.channel.k8s.io",
    "",
)
SPDY_PROTOCOLS = (
    "v5.channel.k8s.io",
    "v4.channel.k8s.io",
    "v3.channel.k8s.io",
    "v2.channel.k8s.io",
    "channel.k8s.io",
    "",
)
# How long a client may take to open its streams (upstream's streamCreationTimeout).
STREAM_CREATION_S = 30.0
# How long a client may take to hang up after the end was sent. A slow reader may still be megabytes behind, and its
# next ping to a closed connection would cause a reset that discards them.
FAREWELL_S = 600.0
# A command whose client has gone may write this much more. Then it blocks, as on containerd's full pipes.
DROPPED_BYTES_MAX = 64 << 10

SessionOpener = Callable[[], contextlib.AbstractAsyncContextManager[sessions.Session]]


def status(code: int, argv: Sequence[str] = ()) -> k8s.Status:
    """Return the Status of an exit code, as remotecommand's v4 writes it."""
    if code == 0:
        return {"metadata": {}, "status": "Success"}
    cause = f"error executing command [{' '.join(argv)}], exit code {code}"
    return {
        "metadata": {},
        "status": "Failure",
        "message": f"command terminated with non-zero exit code: {cause}",
        "reason": "NonZeroExitCode",
        "details": {"causes": [{"reason": "ExitCode", "message": str(code)}]},
    }


def failure(message: str) -> k8s.Status:
    """Return the Status of a command that could not be run."""
    return {
        "metadata": {},
        "status": "Failure",
        "message": message,
        "reason": "InternalError",
        "details": {"causes": [{"message": message}]},
        "code": 500,
    }


class Client(Protocol):
    """The user's end, whatever the protocol: output and the end go there, `input` comes from there."""

    async def output(self, stream: str, data: bytes) -> None: ...

    async def finish(self, result: k8s.Status, code: int | None) -> None: ...

    def input(self) -> AsyncIterator[tuple[str, bytes]]:
        """Yield `("stdin", data)` and `("resize", json)` until the client leaves. Empty data ends the input."""
        ...


async def serve(
    request: wire.Request,
    open_session: SessionOpener,
    command: sessions.Command,
    reports_exit: bool,
) -> None:
    """Upgrade the connection and carry one session over it."""
    client: Client
    if request.is_websocket:
        if (protocol := await request.websocket_protocol(WEBSOCKET_PROTOCOLS)) is None:
            return
        client = _WebSocketClient(await request.accept_websocket(protocol), protocol)
        await client.greet(command)
    elif request.is_spdy:
        if (protocol := await request.spdy_protocol(SPDY_PROTOCOLS)) is None:
            return
        client = _SpdyClient(wire.SpdyServer(await request.accept_spdy(protocol)), protocol)
        await client.collect(command)
    else:
        await request.refuse(
            400,
            "you must specify at least 1 of stdin, stdout, stderr"
            if request.method == "GET"
            else "Upgrade request required",
        )
        return
    await _carry(client, open_session, command, reports_exit)


async def _carry(client: Client, open_session: SessionOpener, command: sessions.Command, is_exec: bool) -> None:
    try:
        # In this order: nobody waits for the session's streams any more when they are closed.
        async with open_session() as session, tasks.Scope(wire.report) as group:
            detached = asyncio.Event()
            incoming = group.start(_pump_input(client, session, detached))
            outgoing = group.start(_pump_output(client, session))
            code = 0
            if is_exec:
                # As under containerd, the command runs to its end even if its client has gone.
                group.start(_close_input_after(incoming, session))
                await asyncio.wait({outgoing})
                code = await session.wait()
            else:
                ends = {incoming, outgoing, group.start(detached.wait())}
                await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
                if outgoing.done():
                    outgoing.result()  # Output that broke off must not look whole.
                outgoing.cancel()
            await client.finish(status(code, command.argv), code)
            # The client hangs up first: closing with unread input would reset the connection.
            await asyncio.wait({incoming}, timeout=FAREWELL_S)
    except CriError as error:
        await client.finish(failure(error.message), None)


async def _pump_input(client: Client, session: sessions.Session, detached: asyncio.Event) -> None:
    """Run until the client has gone. Set `detached` if the end of its input ends the session."""
    with contextlib.suppress(ConnectionError):
        async for kind, data in client.input():
            if kind == "resize":
                await _resize(session, data)
            elif data:
                await session.write(data)
            elif session.ends_with_input:
                detached.set()
            else:
                await session.close_input()


async def _close_input_after(incoming: asyncio.Task[None], session: sessions.Session) -> None:
    await asyncio.wait({incoming})
    await session.close_input()


async def _pump_output(client: Client, session: sessions.Session) -> None:
    """Run until the output ends, or until too much of it has found no client."""
    dropped_bytes = 0
    async for stream, data in session.output():
        if not dropped_bytes:
            with contextlib.suppress(ConnectionError):
                await client.output(stream, data)
                continue
        dropped_bytes += len(data)
        if dropped_bytes > DROPPED_BYTES_MAX:
            return


async def _resize(session: sessions.Session, sizes: bytes) -> None:
    with contextlib.suppress(ValueError, TypeError, KeyError):
        for line in sizes.splitlines():
            size = json.loads(line)
            await session.resize(int(size["Width"]), int(size["Height"]))


class _WebSocketClient:
    """Carries each chunk in one message, whose first byte or digit names the channel."""

    def __init__(self, messages: wire.Messages, protocol: str) -> None:
        self._messages = messages
        self._base64 = "base64" in protocol
        self._v4 = protocol.startswith(("v4", "v5"))
        self._v5 = protocol.startswith("v5")

    async def greet(self, command: sessions.Command) -> None:
        """Upstream writes an empty message to each output channel first, so that a client sees the connection work."""
        for channel, wanted in ((STDOUT, command.stdout), (STDERR, command.stderr), (ERROR, True)):
            if wanted:
                await self._send(channel, b"")

    async def _send(self, channel: int, data: bytes) -> None:
        if self._base64:
            await self._messages.send(str(channel).encode() + base64.b64encode(data), text=True)
        else:
            await self._messages.send(bytes([channel]) + data)

    async def output(self, stream: str, data: bytes) -> None:
        await self._send(STDOUT if stream == "stdout" else STDERR, data)

    async def finish(self, result: k8s.Status, code: int | None) -> None:
        if self._v4:
            await self._send(ERROR, json.dumps(result).encode())
        elif result["status"] != "Success":
            await self._send(ERROR, result["message"].encode())
        await self._messages.close()

    async def input(self) -> AsyncIterator[tuple[str, bytes]]:
        async for message in self._messages:
            if not message:
                continue
            channel = message[0]
            data = message[1:]
            if self._base64:
                channel = channel - ord("0")
                data = base64.b64decode(data)
            if channel == STDIN and data:
                yield "stdin", data
            elif channel == RESIZE:
                yield "resize", data
            elif channel == CLOSE and self._v5 and data[:1] == bytes([STDIN]):
                yield "stdin", b""


class _SpdyClient:
    """Carries each channel in a stream of its own."""

    def __init__(self, server: wire.SpdyServer, protocol: str) -> None:
        self._streams: dict[str, wire.SpdyStream] = {}
        self._opened = aiter(server)
        self._v4 = protocol.startswith(("v4", "v5"))
        self._resizes = self._v4 or protocol.startswith("v3")

    async def collect(self, command: sessions.Command) -> None:
        """Wait until the client has opened the streams that the command calls for."""
        wanted = {"error"} | {name for name in ("stdin", "stdout", "stderr") if getattr(command, name)}
        if command.tty and self._resizes:
            wanted.add("resize")
        async with asyncio.timeout(STREAM_CREATION_S):
            while wanted - self._streams.keys():
                stream = await anext(self._opened, None)
                if stream is None:
                    raise EOFError("the client left before it had opened its streams")
                self._streams[stream.headers.get("streamtype", "")] = stream

    async def output(self, stream: str, data: bytes) -> None:
        if stream in self._streams:
            await self._streams[stream].send(data)

    async def finish(self, result: k8s.Status, code: int | None) -> None:
        if self._v4:
            await self._streams["error"].send(json.dumps(result).encode())
        elif result["status"] != "Success":
            await self._streams["error"].send(result["message"].encode())
        for stream in self._streams.values():
            await stream.close()

    async def input(self) -> AsyncIterator[tuple[str, bytes]]:
        queue: asyncio.Queue[tuple[str, bytes] | None] = asyncio.Queue(wire.SpdyStream.FRAMES_MAX)

        async def read_connection() -> None:
            with contextlib.suppress(ConnectionError, *wire.PROTOCOL_ERRORS):
                async for stream in self._opened:
                    self._streams.setdefault(stream.headers.get("streamtype", ""), stream)
            # What the client sent before it left is still delivered.
            await asyncio.gather(*stream_readers)
            await queue.put(None)

        async def read_stream(name: str) -> None:
            async for data in self._streams[name]:
                await queue.put((name, data))
            if name == "stdin":
                await queue.put(("stdin", b""))

        async with tasks.Scope(wire.report) as group:
            stream_readers = [group.start(read_stream(name)) for name in ("stdin", "resize") if name in self._streams]
            readers = [group.start(read_connection()), *stream_readers]
            try:
                while (item := await queue.get()) is not None:
                    yield item
            finally:
                for task in readers:
                    task.cancel()
