"""What one user can hold of the server with requests that have no deadline: a number of watches, and none that is not
read.
"""

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from aiohttp import web

from harness.kube_api import api_in_process
from kubette.component_base.http import http_server
from kubette.kube_apiserver.filters import long_running
from kubette.kube_apiserver.verbs import watch

pytestmark = pytest.mark.slow

MAPS = "/api/v1/namespaces/default/configmaps"
NEVER_S = 30.0
WEBSOCKET = (
    "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
    "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
)


class Served:
    """The server on a port; `ended` is told of each request that it is done with."""

    def __init__(self, api: api_in_process.Api, stack: contextlib.AsyncExitStack) -> None:
        self.api, self._stack, self.port = api, stack, 0
        self.ended: asyncio.Queue[None] = asyncio.Queue()
        self.transports: list[asyncio.Transport] = []

    async def handle(self, request: web.BaseRequest) -> web.StreamResponse:
        assert request.transport is not None
        # else the kernel holds megabytes
        request.transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
        self.transports.append(request.transport)
        try:
            return await self.api.app.server.handle(request)
        finally:
            self.ended.put_nowait(None)

    async def watch(self, more: str = "", token: str = api_in_process.TOKEN) -> tuple[bytes, asyncio.StreamWriter]:
        """The head of the answer; nothing is read after it."""
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port, limit=4096)
        self._stack.callback(writer.close)
        credentials = f"Authorization: Bearer {token}\r\n" if token else ""
        writer.write(f"GET {MAPS}?watch=1 HTTP/1.1\r\nHost: x\r\n{credentials}{more}\r\n".encode())
        return await reader.readuntil(b"\r\n\r\n"), writer


@contextlib.asynccontextmanager
async def serving(directory: Path) -> AsyncIterator[Served]:
    async with api_in_process.serving(directory) as api, contextlib.AsyncExitStack() as stack, asyncio.timeout(NEVER_S):
        served = Served(api, stack)
        runner = web.ServerRunner(
            web.Server(served.handle, handler_cancellation=True, **http_server.OPTIONS), shutdown_timeout=0.1
        )
        served.port = await stack.enter_async_context(http_server.running(runner, "127.0.0.1", 0, None))
        yield served


async def test_a_user_has_so_many_watches_and_one_that_ends_makes_room(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(long_running, "PER_USER_MAX", 2)
    async with serving(tmp_path) as served:
        held = [await served.watch() for _ in range(2)]
        assert all(head.startswith(b"HTTP/1.1 200") for head, _ in held)
        for more in ("", WEBSOCKET, "Impersonate-User: another\r\n"):
            head, _ = await served.watch(more)
            assert head.startswith(b"HTTP/1.1 429")
            assert b"Retry-After: 1\r\n" in head
            await served.ended.get()
        assert (await served.api("GET", "/api/v1/namespaces/default/pods/a/log")).body[
            "message"
        ] == "Too many requests, please try again later."
        assert (await served.api("GET", MAPS)).status == 200
        assert (await served.watch(token=""))[0].startswith(b"HTTP/1.1 403")  # somebody else is not held to that count
        await served.ended.get()
        held[0][1].close()
        await served.ended.get()
        assert (await served.watch())[0].startswith(b"HTTP/1.1 200")


def test_a_thousand_kubelets_with_one_identity_fit_and_leave_nothing_behind() -> None:
    counted, watches = long_running.LongRunning(), 1000 * 4  # pods, the node, services, kube-root-ca.crt
    for _ in range(watches):
        counted.enter("hollow")
    for _ in range(watches):
        counted.leave("hollow")
    assert not counted.by_user


@pytest.mark.parametrize("more", ["", WEBSOCKET], ids=["chunks", "websocket"])
async def test_a_watch_that_is_not_read_is_cut_off(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, more: str) -> None:
    monkeypatch.setattr(watch, "WRITE_TIMEOUT_S", 0.05)
    async with serving(tmp_path) as served:
        await served.watch(more)
        for number in range(8):
            assert (
                await served.api(
                    "POST", MAPS, {"metadata": {"name": f"m{number}"}, "data": {"a": "x" * watch.CHUNK_BYTES}}
                )
            ).status == 201
        await served.ended.get()
        assert served.transports[0].is_closing()
        assert served.transports[0].get_write_buffer_size() == 0


async def test_a_watch_that_is_far_behind_is_written_to_piece_by_piece(tmp_path: Path) -> None:
    async with serving(tmp_path) as served:
        since = (await served.api("GET", MAPS)).body["metadata"]["resourceVersion"]
        for number in range(16):
            await served.api("POST", MAPS, {"metadata": {"name": f"m{number}"}, "data": {"a": "x" * watch.CHUNK_BYTES}})
        await served.api("GET", MAPS)  # the cache has them all
        reader, writer = await asyncio.open_connection("127.0.0.1", served.port, limit=4096)
        with contextlib.closing(writer):
            writer.write(
                (
                    f"GET {MAPS}?watch=1&resourceVersion={since} HTTP/1.1\r\nHost: x\r\n"
                    f"Authorization: Bearer {api_in_process.TOKEN}\r\n\r\n"
                ).encode()
            )
            await reader.readuntil(b'"ADDED"')
            assert served.transports[0].get_write_buffer_size() < 3 * watch.CHUNK_BYTES
