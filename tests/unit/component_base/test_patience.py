"""How long a port waits for a client that says nothing, or too little.

The limits are shortened; a wait that never ends fails.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from aiohttp import web

from harness.kube_api import api_in_process
from harness.tls.pki import Authority
from kubette.component_base.crypto import tls, tls_port
from kubette.component_base.http import http_server

LIMIT_S = 0.1
NEVER_S = 30.0


@contextlib.asynccontextmanager
async def connected(port: int, **options: object) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    reader, writer = await asyncio.open_connection("127.0.0.1", port, **options)  # type: ignore[arg-type]
    try:
        async with asyncio.timeout(NEVER_S):
            yield reader, writer
    finally:
        writer.close()


@pytest.mark.parametrize("sent", [b"", b"\x16\x03\x01\x02\x00\x01"], ids=["nothing", "the beginning of a hello"])
async def test_a_handshake_that_is_not_finished_is_ended(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, sent: bytes
) -> None:
    monkeypatch.setattr(tls_port, "HANDSHAKE_TIMEOUT_S", LIMIT_S)
    issued = Authority(tmp_path, "ca").issue("server")
    async with http_server.serving(
        web.Application(), "127.0.0.1", 0, tls.server_context(issued.cert, issued.key)
    ) as port:
        async with connected(port) as (reader, writer):
            writer.write(sent)
            with contextlib.suppress(ConnectionResetError):
                assert await reader.read() == b""


async def test_a_head_that_trickles_in_is_ended_though_it_never_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(http_server.OPTIONS, "keepalive_timeout", LIMIT_S)
    async with http_server.serving(web.Application(), "127.0.0.1", 0) as port, connected(port) as (reader, writer):
        writer.write(b"GET / HTTP/1.1\r\nX: ")
        with contextlib.suppress(ConnectionError):
            while not reader.at_eof():
                writer.write(b"x")
                with contextlib.suppress(TimeoutError):
                    assert await asyncio.wait_for(reader.read(), LIMIT_S / 10) == b""


@pytest.mark.slow
async def test_a_body_that_does_not_come_ends_at_the_servers_deadline_whatever_the_client_asks_for(
    tmp_path: Path,
) -> None:
    async with api_in_process.serving(tmp_path) as api:
        api.app.server._deadline_s = LIMIT_S  # --request-timeout, once the cluster is set up
        runner = web.ServerRunner(web.Server(api.app.server.handle, **http_server.OPTIONS), shutdown_timeout=LIMIT_S)
        async with http_server.running(runner, "127.0.0.1", 0, None) as port, connected(port) as (reader, writer):
            head = f"Host: x\r\nAuthorization: Bearer {api_in_process.TOKEN}\r\nContent-Length: 9\r\n"
            writer.write(f"POST /api/v1/namespaces?timeout=1000h HTTP/1.1\r\n{head}\r\n{{".encode())
            assert (await reader.readline()).startswith(b"HTTP/1.1 504")
