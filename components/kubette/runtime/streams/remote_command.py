"""exec and attach over an upgraded connection (kubelet's pkg/cri/streaming/remotecommand).

Channels of the WebSocket protocols: 0 stdin, 1 stdout, 2 stderr, 3 error, 4 resize; v5 adds 255, which half-closes the
channel it names. On SPDY each is a stream with the header `streamtype`. From v4 on the error channel ends with a Status
in JSON that carries the exit code; before, with a text or nothing.
"""

import asyncio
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
V5_PROTOCOL = "v5.channel.k8s.io"
WEBSOCKET_PROTOCOLS = (
    "v4.channel.k8s.io",
    "v4.base64.channel.k8s.io",
    "channel.k8s.io",
    "base64.channel.k8s.io",
    "",
)
SPDY_PROTOCOLS = (
    V5_PROTOCOL,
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
TERMINAL_SIZE_MAX = 0xFFFF  # The kernel has 16 bits for rows and for columns.

SessionOpener = Callable[[], contextlib.AbstractAsyncContextManager[sessions.Session]]


def status(code: int, argv: Sequence[str] = ()) -> k8s.Status:
    """Return the Status of an exit code, as remotecommand's v4 writes it."""
    if code == 0:
        return {"metadata": {}, "status": "Success"}
    return _exit_status(code, f"error executing command [{' '.join(argv)}], exit code {code}")


def _exit_status(code: int, cause: str) -> k8s.Status:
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
        "message": f"Internal error occurred: {message}",
        "reason": "InternalError",
        "details": {"causes": [{"message": message}]},
        "code": 500,
    }


def translated(result: k8s.Status, code: int | None) -> k8s.Status:
    """Return the Status as a WebSocket of v5 carries it.

    Upstream translates that protocol to SPDY, and reports its own SPDY client's error (proxy/streamtranslator.go).
    """
    if code is None:
        return failure(result["message"])
    return _exit_status(code, f"command terminated with exit code {code}") if code else result


def error_channel_content(result: k8s.Status, protocol: str) -> bytes:
    """Return what the error channel carries at the end, which is nothing after a success before v4."""
    if protocol.startswith(("v4", "v5")):
        return json.dumps(result, separators=(",", ":"), ensure_ascii=False).encode()
    return result.get("message", "").encode()


def terminal_sizes(data: bytes) -> list[tuple[int, int]]:
    """Return the widths and heights in a series of JSON objects.

    Go's decoder needs no separator between the objects, and ignores the case of their keys. kubectl sends `Width`, and
    the JavaScript client sends `width`.
    """
    sizes = []
    rest = data.decode(errors="replace").strip()
    with contextlib.suppress(ValueError, TypeError, AttributeError, OverflowError):
        while rest:
            given, end = json.JSONDecoder().raw_decode(rest)
            size = {name.lower(): value for name, value in given.items()}
            sizes.append((int(size.get("width", 0)), int(size.get("height", 0))))
            rest = rest[end:].lstrip()
    return [size for size in sizes if min(size) >= 0 and max(size) <= TERMINAL_SIZE_MAX]


class Client(Protocol):
    """The user's end of a session, for any protocol. It receives the output and the result, and supplies `input`."""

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
        if (protocol := await request.websocket_protocol(V5_PROTOCOL, WEBSOCKET_PROTOCOLS)) is None:
            return
        client = _WebSocketClient(wire.Channels(await request.accept_websocket(protocol), protocol), protocol, command)
        await client.greet()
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
        # The order matters: the tasks must end before the session's streams are closed.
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
        action = "executing command in" if is_exec else "attaching to"
        await client.finish(failure(f"error {action} container: {error.message}"), None)


async def _pump_input(client: Client, session: sessions.Session, detached: asyncio.Event) -> None:
    """Run until the client has gone. Set `detached` if the end of its input ends the session."""
    with contextlib.suppress(ConnectionError):
        async for kind, data in client.input():
            if kind == "resize":
                for width, height in terminal_sizes(data):
                    await session.resize(width, height)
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


class _WebSocketClient:
    """Carries each chunk in one message of its channel."""

    def __init__(self, channels: wire.Channels, protocol: str, command: sessions.Command) -> None:
        self._channels = channels
        self._protocol = protocol
        self._command = command

    async def greet(self) -> None:
        """Send one empty message on the lowest output channel, so that the client sees the connection work.

        There must be no other: lightkube takes the first message of the error channel for the Status.
        """
        if self._command.stdout:
            await self._channels.send(STDOUT, b"")
        elif self._command.stderr:
            await self._channels.send(STDERR, b"")
        else:
            await self._channels.send(ERROR, b"")

    async def output(self, stream: str, data: bytes) -> None:
        if stream == "stdout" and self._command.stdout:
            await self._channels.send(STDOUT, data)
        elif stream == "stderr" and self._command.stderr:
            await self._channels.send(STDERR, data)

    async def finish(self, result: k8s.Status, code: int | None) -> None:
        if self._protocol == V5_PROTOCOL:
            result = translated(result, code)
        if content := error_channel_content(result, self._protocol):
            # lightkube closes its socket at the Status. If its reader still waits for the close frame then, it takes
            # bytes from the next connection that gets the same descriptor.
            await self._channels.send(ERROR, content, is_last=True)
        await self._channels.close()

    async def input(self) -> AsyncIterator[tuple[str, bytes]]:
        async for channel, data in self._channels:
            if channel == RESIZE:
                yield "resize", data
            elif not self._command.stdin:
                continue
            elif channel == STDIN and data:
                yield "stdin", data
            elif channel == CLOSE and self._protocol == V5_PROTOCOL and data == bytes([STDIN]):
                yield "stdin", b""


class _SpdyClient:
    """Carries each channel in a stream of its own."""

    def __init__(self, server: wire.SpdyServer, protocol: str) -> None:
        self._streams: dict[str, wire.SpdyStream] = {}
        self._opened = aiter(server)
        self._protocol = protocol
        self._resizes = protocol.startswith(("v3", "v4", "v5"))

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
        await self._streams["error"].send(error_channel_content(result, self._protocol))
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
