"""Lets the runtime announce a new pod's address to the node's network agent, as a CNI plugin would.

This happens before any container starts, so the pod is isolated before it can send traffic. The agent (kube-proxy)
listens on an abstract socket in the machine's network namespace, and only while there are network policies. If it is
not listening, the runtime does not wait. The request is one JSON line, `{"pod": "namespace/name", "address":
"10.244.1.2"}`. The agent responds with a line once the rules are in force.
"""

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator, Awaitable, Callable

from kubette.stdx import json_lines

_ADDRESS = "\0kubette-network-agent"
_TIMEOUT_S = 2.0  # After this time the pod starts anyway.
_LINE_BYTES_MAX = 4096


async def announce(pod: str, address: str) -> None:
    """Announce a pod's address, and wait until the pod may start."""
    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        sock.connect(_ADDRESS)
    except OSError:
        sock.close()
        return
    with contextlib.suppress(OSError, TimeoutError):
        async with asyncio.timeout(_TIMEOUT_S):
            reader, writer = await asyncio.open_unix_connection(sock=sock)
            try:
                writer.write(json_lines.encode({"pod": pod, "address": address}))
                await reader.readline()
            finally:
                writer.close()


@contextlib.asynccontextmanager
async def listening(announced: Callable[[str, str], Awaitable[None]]) -> AsyncIterator[None]:
    """Call `announced(pod, address)` for each new pod while the block runs; its return lets the pod start."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                message = json_lines.decode(await reader.readline())
                await announced(str(message["pod"]), str(message["address"]))
                writer.write(b"\n")
        except (OSError, TimeoutError, ValueError, LookupError, TypeError):
            pass  # Closing the connection lets the pod start instead of waiting in vain.
        finally:
            writer.close()

    sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    try:
        sock.bind(_ADDRESS)
        server = await asyncio.start_unix_server(serve, sock=sock, limit=_LINE_BYTES_MAX)
    except OSError:
        sock.close()
        yield  # another agent listens already
        return
    try:
        yield
    finally:
        server.close()
