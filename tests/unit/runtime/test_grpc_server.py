"""A gRPC call that is cut off, by the server's end or by the client's, leaves no traceback in the log."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from pathlib import Path

import grpc
import pytest

from kubette.component_base import run
from kubette.cri import grpc_server
from kubette.kubelet.devices import lazy_server
from kubette.stdx.tasks import Scope

NEVER_S = 30.0
Serving = Callable[[str, list[grpc.GenericRpcHandler]], contextlib.AbstractAsyncContextManager[None]]
Handle = Callable[[bytes, grpc.aio.ServicerContext], Awaitable[None]]


@contextlib.asynccontextmanager
async def lazily(path: str, handlers: list[grpc.GenericRpcHandler]) -> AsyncIterator[None]:
    async with Scope() as scope:
        scope.start(lazy_server.serve(Path(path), lambda: handlers[0]))
        await asyncio.sleep(0)  # The task binds its socket in its first step.
        yield


def streaming(handle: Handle) -> list[grpc.GenericRpcHandler]:
    return [grpc.method_handlers_generic_handler("test", {"Watch": grpc.unary_stream_rpc_method_handler(handle)})]


@pytest.fixture
def path(tmp_path_factory: pytest.TempPathFactory) -> str:
    return str(tmp_path_factory.mktemp("grpc") / "socket")


@pytest.fixture
def watch(path: str) -> Iterator[grpc.UnaryStreamMultiCallable]:
    with grpc.insecure_channel(f"unix:{path}") as channel:
        yield channel.unary_stream("/test/Watch")


@pytest.mark.parametrize("steps", [0, 1, 2])
@pytest.mark.parametrize("serving", [grpc_server.serving, lazily])
def test_a_handler_that_would_end_together_with_the_program_leaves_no_traceback(
    serving: Serving, steps: int, path: str, watch: grpc.UnaryStreamMultiCallable, capsys: pytest.CaptureFixture[str]
) -> None:
    async def program() -> None:
        started = asyncio.Event()
        cancelled = asyncio.Event()
        exiting = asyncio.Event()

        async def handle(request: bytes, context: grpc.aio.ServicerContext) -> None:
            started.set()
            try:
                await asyncio.Future()
            finally:
                cancelled.set()
                # Unless the server waits for it, this handler ends in one of the loop's last iterations.
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(0.05):
                        await exiting.wait()
                for _ in range(steps):
                    await asyncio.sleep(0)

        async with asyncio.timeout(NEVER_S), serving(path, streaming(handle)):
            call = watch(b"", wait_for_ready=True)
            await started.wait()
        call.cancel()
        await cancelled.wait()
        left.extend(asyncio.all_tasks() - {asyncio.current_task()})
        exiting.set()

    left: list[asyncio.Task[object]] = []
    run.run_loop(program())
    assert "Traceback" not in capsys.readouterr().err
    assert not left


async def test_neither_a_stubborn_handler_nor_a_second_signal_leaves_a_call_behind(
    path: str, watch: grpc.UnaryStreamMultiCallable, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(grpc_server, "CLEANUP_TIMEOUT_S", 0.05)
    started = asyncio.Event()
    handlers = []

    async def handle(request: bytes, context: grpc.aio.ServicerContext) -> None:
        handlers.append(asyncio.current_task())
        started.set()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Future()
        program.cancel()
        await asyncio.Future()

    async def serve() -> None:
        async with grpc_server.serving(path, streaming(handle)):
            call = watch(b"")
            await started.wait()
        call.cancel()

    async with Scope() as scope:
        program = scope.start(serve())
        await asyncio.wait([program], timeout=NEVER_S)
        assert [task.done() for task in handlers] == [True]


async def test_a_write_that_fails_before_the_client_is_known_to_be_gone_cancels_the_call() -> None:
    class Disconnected:
        async def write(self, response: object) -> None:
            raise grpc.aio.InternalError('Failed "execute_batch"')

    async def events() -> AsyncIterator[bytes]:
        yield b"started"

    with pytest.raises(asyncio.CancelledError):
        await grpc_server.send_all(events(), Disconnected())
