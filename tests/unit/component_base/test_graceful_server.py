"""A port with HTTP/2 and a graceful stop, on Python's own OpenSSL and on the fallback."""

import asyncio
import contextlib
import ssl

import pytest
from aiohttp import web

from harness.kube_api import apiserver
from harness.kube_api.h2_client import Client
from harness.processes.eventually import eventually_async
from harness.tls import pki
from kubette.component_base.crypto import tls, tls_clients
from kubette.component_base.http import graceful_server, http2_frames


async def echo(request):
    return web.Response(body=await request.read())


@contextlib.asynccontextmanager
async def serving(directory):
    authority = pki.Authority(directory, "ca")
    issued = authority.issue("server", addresses=["127.0.0.1"])
    context = tls.server_context(issued.cert, issued.key, authority.cert, kind=tls_clients.Context)
    context.set_ciphers("DEFAULT")
    server = graceful_server.Server(echo, graceful_server.http2_settings(0))
    async with server.running("127.0.0.1", 0, context) as port:
        yield server, port


async def test_a_large_body_crosses_a_shutdown_in_both_directions(tmp_path):
    body = bytes(range(256)) * 3000
    async with serving(tmp_path) as (server, port):
        with await asyncio.to_thread(Client, f"//:{port}") as client:
            response = client.begin("POST", "/", end=False)
            await eventually_async(lambda: server.requests)
            await server.shut_down()
            await asyncio.to_thread(client.send, response, body)
            await asyncio.to_thread(client.until, lambda: client.is_closed)
        assert (response.outcome, response.body, client.goaway_code) == (200, body, 0)
        await eventually_async(lambda: server.is_settled)


async def test_a_client_that_has_only_connected_still_gets_a_response(tmp_path):
    async with serving(tmp_path) as (server, port):
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        await server.shut_down()
        assert not server.is_settled
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection("127.0.0.1", port)
        await writer.start_tls(apiserver.unverified_tls())
        writer.write(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n")
        assert (await reader.read()).startswith(b"HTTP/1.1 200")
        writer.close()
        await eventually_async(lambda: server.is_settled)


async def test_http2_refuses_a_cipher_without_authenticated_encryption(tmp_path):
    context = apiserver.unverified_tls()
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.set_ciphers("ECDHE+AES:!AESGCM:!AESCCM")
    context.set_alpn_protocols(["h2"])
    async with serving(tmp_path) as (_, port):
        reader, writer = await asyncio.open_connection("127.0.0.1", port, ssl=context)
        assert bytes([http2_frames.INADEQUATE_SECURITY]) + b"Prohibited" in await reader.read()
        writer.close()
