"""One gRPC call to a plugin's Unix socket.

Each call has a connection of its own, so a plugin that has restarted is reached at once.
"""

import os
from collections.abc import Callable
from typing import TypeVar
from urllib.parse import quote

import grpc
from google.protobuf.message import Message

from kubette.kubelet.plugins.handler import PluginError

Response = TypeVar("Response", bound=Message)

_OPTIONS = (
    ("grpc.enable_http_proxy", 0),
    # Some servers reject the default, which is the path of the socket.
    ("grpc.default_authority", "localhost"),
    # Otherwise channels share their connections, and the back-off after a failed one.
    ("grpc.use_local_subchannel_pool", 1),
)


async def call(socket: str, method: str, request: Message, response_type: type[Response], timeout_s: float) -> Response:
    """Call a plugin. `method` is the gRPC path, such as `/csi.v1.Node/NodeGetInfo`. Raises PluginError."""
    async with grpc.aio.insecure_channel(_target(socket), options=_OPTIONS) as channel:
        send = channel.unary_unary(
            method, request_serializer=type(request).SerializeToString, response_deserializer=response_type.FromString
        )
        try:
            response: Response | None = await send(request, timeout=timeout_s)
        except grpc.aio.AioRpcError as error:
            raise _error(error.code().name, error.details() or "") from error
    if response is None:
        raise _error("INTERNAL", f"the response to {method} is not a {response_type.__name__}")
    return response


async def follow(
    socket: str, method: str, request: Message, response_type: type[Response], receive: Callable[[Response], None]
) -> None:
    """Pass each response to `receive` until the plugin ends the stream. Raises PluginError."""
    async with grpc.aio.insecure_channel(_target(socket), options=_OPTIONS) as channel:
        send = channel.unary_stream(
            method, request_serializer=type(request).SerializeToString, response_deserializer=response_type.FromString
        )
        try:
            async for response in send(request):
                if response is None:
                    raise _error("INTERNAL", f"a response to {method} cannot be decoded")
                receive(response)
        except grpc.aio.AioRpcError as error:
            raise _error(error.code().name, error.details() or "") from error


def _target(socket: str) -> str:
    """Return a socket's escaped URI, because gRPC treats a target that it cannot parse as a hostname."""
    return f"unix:{quote(os.fsencode(socket))}"


def _error(status: str, details: str) -> PluginError:
    """Word a failure as Go's gRPC library does."""
    code = "Canceled" if status == "CANCELLED" else status.title().replace("_", "")
    return PluginError(f"rpc error: code = {code} desc = {details}", code)
