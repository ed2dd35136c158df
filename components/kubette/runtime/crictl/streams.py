"""crictl's side of exec, attach and port-forward: Kubernetes' channel protocol over a WebSocket.

The first byte of each message names the channel. `runtime/streams/remote_command.py` describes them.
"""

import asyncio
import contextlib
import functools
import json
import os
import signal
import sys
import termios
import threading
import tty
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from dataclasses import dataclass

import aiohttp

from kubette.component_base.http import http_client
from kubette.runtime.crictl.client import Failure, log
from kubette.stdx.tasks import Scope

_STDIN = b"\0"
_STDOUT = b"\1"
_STDERR = b"\2"
_ERROR = b"\3"
_RESIZE = b"\4"
_CLOSE = b"\xff"
_V4 = "v4.channel.k8s.io"
_V5 = "v5.channel.k8s.io"
_PORT_DATA = b"\0"
_PORT_ERROR = b"\1"
_DETACH_KEYS = b"\x10\x11"  # Ctrl-P, Ctrl-Q
_CHUNK_BYTES = 32 << 10

Socket = aiohttp.ClientWebSocketResponse


@contextlib.asynccontextmanager
async def _connected(url: str, *protocols: str) -> AsyncIterator[Socket]:
    try:
        async with http_client.session() as session, session.ws_connect(url, protocols=protocols) as socket:
            yield socket
    except aiohttp.ClientError as error:
        raise Failure(f"error dialing the streaming server: {error}") from None


async def _messages(socket: Socket) -> AsyncIterator[bytes]:
    async for message in socket:
        if message.type is aiohttp.WSMsgType.BINARY:
            yield message.data


def converse(url: str, *, has_stdin: bool, has_tty: bool, timeout_s: float) -> str:
    """Connect the standard streams with a process in a container. Return what went wrong, or an empty string."""

    async def talk() -> str:
        async with asyncio.timeout(timeout_s or None), _connected(url, _V5, _V4) as socket, Scope() as scope:
            if has_tty and os.isatty(1):
                scope.start(_send_sizes(socket))
            if has_stdin:
                scope.start(_send_input(socket, may_detach=has_tty))
            return await _show_output(socket)

    try:
        with _raw_terminal(has_stdin and has_tty and os.isatty(0)):
            return asyncio.run(talk())
    except TimeoutError:
        return "context deadline exceeded"


@contextlib.contextmanager
def _raw_terminal(is_wanted: bool) -> Iterator[None]:
    if not is_wanted:
        yield
        return
    before = termios.tcgetattr(0)
    tty.setraw(0)
    try:
        yield
    finally:
        termios.tcsetattr(0, termios.TCSADRAIN, before)


async def _show_output(socket: Socket) -> str:
    async for message in _messages(socket):
        channel = message[:1]
        if channel in (_STDOUT, _STDERR):
            target = (sys.stdout if channel == _STDOUT else sys.stderr).buffer
            target.write(message[1:])
            target.flush()
        elif channel == _ERROR and message[1:]:
            status = json.loads(message[1:])
            if status.get("reason") == "NonZeroExitCode":
                return f"command terminated with exit code {status['details']['causes'][0]['message']}"
            text = str(status.get("message", ""))
            # v5 wraps the runtime's error once more. The real crictl speaks SPDY, and shows it unwrapped.
            return text.removeprefix("Internal error occurred: ") if socket.protocol == _V5 else text
    return ""


async def _send_input(socket: Socket, may_detach: bool) -> None:
    loop = asyncio.get_running_loop()
    chunks: asyncio.Queue[bytes] = asyncio.Queue()
    room = threading.Semaphore()

    def read() -> None:
        """Read standard input in a thread. It may be a file, which the event loop cannot wait for."""
        with contextlib.suppress(OSError, RuntimeError):
            while room.acquire():
                loop.call_soon_threadsafe(chunks.put_nowait, os.read(0, _CHUNK_BYTES))

    threading.Thread(target=read, daemon=True).start()
    held = b""  # This is the first of the two keys, while the second may follow.
    with contextlib.suppress(ConnectionError):
        while chunk := await chunks.get():
            is_detaching = False
            if may_detach:
                chunk, keys, _ = (held + chunk).partition(_DETACH_KEYS)
                is_detaching = bool(keys)
                held = _DETACH_KEYS[:1] if chunk.endswith(_DETACH_KEYS[:1]) and not is_detaching else b""
                chunk = chunk.removesuffix(held)
            if chunk:
                await socket.send_bytes(_STDIN + chunk)
            if is_detaching:
                await socket.close()
                return
            room.release()
        if socket.protocol == _V5:
            await socket.send_bytes(_CLOSE + _STDIN)


async def _send_sizes(socket: Socket) -> None:
    resized = asyncio.Event()
    if threading.current_thread() is threading.main_thread():
        asyncio.get_running_loop().add_signal_handler(signal.SIGWINCH, resized.set)
    with contextlib.suppress(ConnectionError):
        while True:
            size = os.get_terminal_size(1)
            await socket.send_bytes(_RESIZE + json.dumps({"Width": size.columns, "Height": size.lines}).encode())
            await resized.wait()
            resized.clear()


@dataclass(frozen=True, slots=True)
class PortPair:
    local: int  # 0 lets the kernel choose
    remote: int

    @classmethod
    def parse(cls, text: str) -> "PortPair":
        local, colon, remote = text.rpartition(":")
        words = ((local or "0") if colon else remote, remote)
        if not all(word.isdecimal() and int(word) < 65536 for word in words) or not int(remote):
            raise Failure(f"invalid port format '{text}'")
        return cls(int(words[0]), int(remote))


def forward(pairs: Sequence[PortPair], url_of: Callable[[int], str]) -> None:
    """Forward ports of 127.0.0.1 to a pod, until the user interrupts. `url_of` returns a URL for one connection."""

    async def relay(pair: PortPair, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        print(f"Handling connection for {writer.get_extra_info('sockname')[1]}", flush=True)
        try:
            async with _connected(await asyncio.to_thread(url_of, pair.remote), _V4) as socket, Scope() as scope:
                scope.start(_to_pod(reader, socket))
                await _from_pod(socket, writer)
        except (Failure, ConnectionError) as error:
            log("ERRO", f"an error occurred forwarding to port {pair.remote}: {error}")
        finally:
            writer.close()

    async def listen() -> None:
        async with contextlib.AsyncExitStack() as servers:
            for pair in pairs:
                server = await asyncio.start_server(functools.partial(relay, pair), "127.0.0.1", pair.local)
                servers.callback(server.close)
                print(f"Forwarding from 127.0.0.1:{server.sockets[0].getsockname()[1]} -> {pair.remote}", flush=True)
            await asyncio.Event().wait()

    asyncio.run(listen())


async def _to_pod(reader: asyncio.StreamReader, socket: Socket) -> None:
    with contextlib.suppress(ConnectionError):
        while chunk := await reader.read(_CHUNK_BYTES):
            await socket.send_bytes(_PORT_DATA + chunk)
    await socket.close()  # A channel cannot be closed by itself.


async def _from_pod(socket: Socket, writer: asyncio.StreamWriter) -> None:
    begun: set[bytes] = set()
    async for message in _messages(socket):
        channel = message[:1]
        if channel not in begun:
            begun.add(channel)  # The first message of each channel only names the port.
        elif channel == _PORT_ERROR:
            raise Failure(message[1:].decode(errors="replace"))
        else:
            writer.write(message[1:])
            await writer.drain()
