"""Connections that never finish their TLS handshake are few, and keep nobody out: at the ports of the API server and
the kubelet, and at etcd's.
"""

import asyncio
import contextlib
import ssl
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest
import uvloop
from aiohttp import web

from harness.tls.pki import Authority
from kubette.component_base.crypto import tls, tls_port
from kubette.component_base.http import http_server
from kubette.etcd.serving import http1, listener
from kubette.stdx.tasks import Scope

NEVER_S = 30.0
PART_OF_A_HELLO = b"\x16\x03\x01\x02\x00\x01"
Port = Callable[[ssl.SSLContext], contextlib.AbstractAsyncContextManager[int]]


def components(context: ssl.SSLContext) -> contextlib.AbstractAsyncContextManager[int]:
    return http_server.serving(web.Application(), "127.0.0.1", 0, context)


@contextlib.asynccontextmanager
async def etcd(context: ssl.SSLContext) -> AsyncIterator[int]:
    async def nothing(_: http1.Request) -> http1.Response:
        return http1.Response(404)

    async with Scope() as scope:
        with contextlib.closing(await listener.listen("https://127.0.0.1:0", context, None, nothing, scope)) as server:
            yield server.sockets[0].getsockname()[1]


@pytest.mark.parametrize("sent", [b"", PART_OF_A_HELLO], ids=["nothing", "the beginning of a hello"])
@pytest.mark.parametrize("serving", [components, etcd])
def test_the_oldest_handshake_makes_room(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, serving: Port, sent: bytes
) -> None:
    monkeypatch.setattr(tls_port, "HANDSHAKES_MAX", 3)
    monkeypatch.setattr(tls_port, "HANDSHAKE_TIMEOUT_S", 2 * NEVER_S)
    issued = Authority(tmp_path, "ca").issue("server")

    async def story() -> None:
        async with (
            serving(tls.server_context(issued.cert, issued.key)) as port,
            contextlib.AsyncExitStack() as stack,
            asyncio.timeout(NEVER_S),
        ):

            async def connect(
                context: ssl.SSLContext | None, first: bytes = b""
            ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
                reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
                # The callback holds the writer, because Python closes the connection of a writer that it collects.
                stack.callback(lambda: writer.transport.abort())
                writer.write(first)
                return reader, writer

            trusting = tls.client_context(verify=False)
            ask = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"
            reader, writer = before = await connect(trusting, ask)
            await reader.readuntil(b"HTTP/1.1 404")
            silent = [(await connect(None, sent))[0] for _ in range(10)]
            after = await connect(trusting)
            for reader in silent[:8]:
                with contextlib.suppress(ConnectionResetError):
                    assert await reader.read() == b""
            for reader, writer in (before, after):
                writer.write(ask)
                await reader.readuntil(b"HTTP/1.1 404")
            assert not any(reader.at_eof() or reader.exception() for reader in silent[8:])

    uvloop.run(story())  # the loop of the programs: it is that one which has to let go of a handshake
