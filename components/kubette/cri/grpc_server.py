"""Runs the gRPC servers of the runtime and the kubelet, so that a call that is cut off ends without a traceback.

grpcio has two tasks for each call. One runs the handler, and the other awaits it and prints whatever it raises.
`Server.stop` returns while both may still run. If the event loop then closes between the ends of the two, it cancels
the second, which prints the `CancelledError`. So `serving` waits for the handlers itself.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence

import grpc
import grpc.aio

from kubette.stdx import tasks

CLEANUP_TIMEOUT_S = 1.0


class _Calls(grpc.aio.ServerInterceptor):
    """The tasks of the running handlers. grpcio calls an interceptor in the task that goes on to run the handler."""

    def __init__(self) -> None:
        self._running: set[asyncio.Task[object]] = set()

    async def intercept_service(
        self,
        continuation: Callable[[grpc.HandlerCallDetails], Awaitable[grpc.RpcMethodHandler | None]],
        handler_call_details: grpc.HandlerCallDetails,
    ) -> grpc.RpcMethodHandler | None:
        task = asyncio.current_task()
        assert task is not None, handler_call_details
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        return await continuation(handler_call_details)

    async def wait_ended(self) -> None:
        """Wait for the handlers that grpcio has cancelled. One that cleans up for too long is cancelled again."""
        if not self._running:
            return
        _, late = await asyncio.wait(self._running, timeout=CLEANUP_TIMEOUT_S)
        for task in late:
            task.cancel()
        if late:
            await asyncio.wait(late)


@contextlib.asynccontextmanager
async def serving(
    path: str,
    handlers: Sequence[grpc.GenericRpcHandler],
    options: Sequence[tuple[str, int]] = (),
    grace_s: float | None = None,
) -> AsyncIterator[None]:
    """Serve on a Unix socket while the block runs. Calls then get `grace_s` to finish, and none outlives the block."""
    calls = _Calls()
    limited = [(name, max(-1, min(value, 2**31 - 1))) for name, value in options]  # gRPC's options have 32 bits.
    server = grpc.aio.server(handlers=handlers, interceptors=[calls], options=limited)
    server.add_insecure_port(f"unix:{path}")

    async def stop() -> None:
        await server.stop(grace_s)
        await calls.wait_ended()

    try:
        await tasks.uninterrupted(server.start())  # grpcio's own task fails if nobody waits for the start any more.
        yield
    finally:
        await tasks.uninterrupted(stop())  # A second signal must not leave calls behind either.


async def send_all(responses: AsyncIterator[object], context: grpc.aio.ServicerContext) -> None:
    """Send a stream of responses. A handler calls this instead of yielding them.

    A write may fail before grpcio has learnt that the client is gone, and grpcio would log that with a traceback.
    """
    async for response in responses:
        try:
            await context.write(response)
        except grpc.aio.InternalError:
            raise asyncio.CancelledError from None  # That is how grpcio ends the call when it learns of it in time.
