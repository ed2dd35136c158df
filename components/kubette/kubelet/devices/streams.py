"""A gRPC call to a plugin's Unix socket whose responses are a stream."""

from collections.abc import Callable

import grpc
from google.protobuf.message import Message

from kubette.kubelet.plugins import rpc
from kubette.kubelet.plugins.rpc import Response


async def follow(
    socket: str, method: str, request: Message, response_type: type[Response], receive: Callable[[Response], None]
) -> None:
    """Pass each response to `receive` until the plugin ends the stream. Raises PluginError."""
    async with grpc.aio.insecure_channel(f"unix:{socket}", options=rpc._OPTIONS) as channel:
        send = channel.unary_stream(
            method, request_serializer=type(request).SerializeToString, response_deserializer=response_type.FromString
        )
        try:
            async for response in send(request):
                if response is None:
                    raise rpc._error("INTERNAL", f"a response to {method} cannot be decoded")
                receive(response)
        except grpc.aio.AioRpcError as error:
            raise rpc._error(error.code().name, error.details() or "") from error
