"""A gRPC server on a Unix socket that starts when its first client connects.

Most nodes never have a client, and a gRPC server costs threads and memory. So a plain socket listens, and passes the
bytes of each connection to the real server, which is on a private socket beside it.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TypeVar

import grpc
from google.protobuf.message import Message

from kubette.component_base import logs
from kubette.cri import grpc_server
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

_CHUNK_BYTES = 1 << 16
_Request = TypeVar("_Request", bound=Message)


async def serve(path: Path, handler_of: Callable[[], grpc.GenericRpcHandler]) -> None:
    """Serve until cancelled. `handler_of` returns a generic gRPC handler."""
    private = path.with_name(f".{path.name}")
    clients: asyncio.Queue[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = asyncio.Queue()
    try:
        path.parent.mkdir(mode=0o750, parents=True, exist_ok=True)
        listener = await asyncio.start_unix_server(lambda *streams: clients.put_nowait(streams), path)
    except OSError as error:
        log.warning("Failed to listen", socket=str(path), err=error)
        return
    async with contextlib.AsyncExitStack() as stack:
        stack.callback(listener.close)
        streams = await clients.get()
        private.unlink(missing_ok=True)
        await stack.enter_async_context(grpc_server.serving(str(private), [handler_of()]))
        scope = await stack.enter_async_context(Scope())
        while True:
            scope.start(_relay(*streams, private), f"client of {path.name}")
            streams = await clients.get()


async def _relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, private: Path) -> None:
    with contextlib.closing(writer), contextlib.suppress(OSError):
        server_reader, server_writer = await asyncio.open_unix_connection(private)
        await asyncio.gather(_copy(reader, server_writer), _copy(server_reader, writer))


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.closing(writer), contextlib.suppress(OSError):
        while chunk := await reader.read(_CHUNK_BYTES):
            writer.write(chunk)
            await writer.drain()


def method(
    function: Callable[[_Request, grpc.aio.ServicerContext], Awaitable[Message]], request_type: type[_Request]
) -> grpc.RpcMethodHandler:
    """Return the handler of one unary method."""
    return grpc.unary_unary_rpc_method_handler(
        function, request_type.FromString, lambda response: response.SerializeToString()
    )
