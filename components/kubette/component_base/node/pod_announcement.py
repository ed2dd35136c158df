"""A new pod's address, told by the runtime to the node's network agent before any container starts: so a pod is
isolated before it can speak.

It is what a CNI plugin tells its agent elsewhere. The agent (kube-proxy) listens only while there are network policies,
on an abstract socket of the machine's network: where nobody listens nothing is waited for. One JSON line there,
`{"pod": "namespace/name", "address": "10.244.1.2"}`; the response is a line when the rules are in force.
"""

import asyncio
import contextlib
import json
import socket
from collections.abc import AsyncIterator, Awaitable, Callable

_ADDRESS = "\0kubette-network-agent"
_TIMEOUT_S = 2.0  # then the pod starts anyway
_LINE_BYTES_MAX = 4096


async def announce(pod: str, address: str) -> None:
    """Return when the pod may start."""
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
                writer.write(json.dumps({"pod": pod, "address": address}).encode() + b"\n")
                await reader.readline()
            finally:
                writer.close()


@contextlib.asynccontextmanager
async def listening(announced: Callable[[str, str], Awaitable[None]]) -> AsyncIterator[None]:
    """Call `announced(pod, address)` for each new pod while the block runs; its return lets the pod start."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with asyncio.timeout(_TIMEOUT_S):
                message = json.loads(await reader.readline())
                await announced(str(message["pod"]), str(message["address"]))
                writer.write(b"\n")
        except (OSError, TimeoutError, ValueError, LookupError, TypeError):
            pass  # a pod must not wait for what it cannot get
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
