"""What the client sends, seen by a real server."""

import asyncio
import dataclasses
from pathlib import Path

import pytest
from aiohttp import web

from harness.tls import pki
from kubette.client import kubeconfig, resources
from kubette.client.rest import Client
from kubette.client.transport import TransportError
from kubette.component_base.crypto import tls, tls_resumption
from kubette.component_base.http import http_server
from kubette.stdx import transports


async def test_a_kubeconfig_that_impersonates_sends_the_user_and_every_group() -> None:
    seen: list[tuple[str, list[str]]] = []

    async def answer(request: web.Request) -> web.Response:
        seen.append((request.headers["Impersonate-User"], request.headers.getall("Impersonate-Group")))
        return web.json_response({})

    app = web.Application()
    app.router.add_get("/version", answer)
    user = {"as": "alice", "as-groups": ["ops", "system:authenticated"]}
    document = {
        "clusters": [{"name": "c", "cluster": {"server": "http://127.0.0.1"}}],
        "users": [{"name": "u", "user": user}],
        "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
        "current-context": "x",
    }
    async with http_server.serving(app, "127.0.0.1", 0) as port:
        config = dataclasses.replace(kubeconfig.from_document(document), server=f"http://127.0.0.1:{port}")
        async with Client(config) as client:
            await client.request("GET", "/version")
    assert seen == [("alice", ["ops", "system:authenticated"])]


async def test_a_connection_that_is_closed_in_the_handshake_is_an_eof() -> None:
    """What a load balancer without a living server behind it does."""

    async def hang_up(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(1 << 16)
        writer.close()

    async with await asyncio.start_server(hang_up, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        document = {
            "clusters": [{"name": "c", "cluster": {"server": f"https://127.0.0.1:{port}"}}],
            "users": [{"name": "u", "user": {}}],
            "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
            "current-context": "x",
        }
        async with Client(kubeconfig.from_document(document)) as client:
            with pytest.raises(TransportError, match=": EOF$"):
                await client.request("GET", "/version")


@pytest.mark.parametrize("is_gone", [True, False], ids=["the server is gone", "the server lives"])
@pytest.mark.parametrize("method", ["PUT", "DELETE", "POST", "PATCH"])
async def test_a_write_whose_kept_connection_breaks_is_sent_once_and_may_have_happened(
    method: str, is_gone: bool
) -> None:
    """A second try would be refused, by the port or for what the first one did, and that would pass for proof that
    nothing was done.
    """
    writes: list[str] = []

    async def answer(request: web.BaseRequest) -> web.Response:
        if request.method == "GET":
            return web.json_response({})
        writes.append(request.method)
        if len(writes) == 1:
            if is_gone:
                server.close()
            assert request.transport is not None
            request.transport.abort()
        return web.json_response({}, status=409)

    async with await asyncio.get_running_loop().create_server(web.Server(answer), "127.0.0.1", 0) as server:
        async with Client(kubeconfig.ClientConfig(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")) as client:
            await client.request("GET", "/version")
            with pytest.raises(TransportError) as broken:
                await client.request(method, "/thing", body={})
            assert (writes, broken.value.definite) == ([method], False)
            if is_gone:
                with pytest.raises(TransportError, match="connection refused") as refused:
                    await client.request(method, "/thing", body={})
                assert refused.value.definite


async def test_further_connections_resume_a_recent_session_as_the_same_user(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    authority = pki.Authority(tmp_path, "ca")
    server, alice = authority.issue("server", addresses=["127.0.0.1"]), authority.issue("alice")
    all_connected = asyncio.Barrier(2)

    async def answer(request: web.Request) -> web.Response:
        connection = request.get_extra_info("ssl_object")
        if "together" in request.query:
            await all_connected.wait()
        name = tls.subject_of(connection).common_name
        response = web.json_response({"name": name, "resumed": connection.session_reused})
        if "together" in request.query:
            response.force_close()
        return response

    app = web.Application()
    app.router.add_get("/", answer)
    monkeypatch.setattr(tls_resumption, "SESSION_LIFE_S", 600)
    context = tls.server_context(server.cert, server.key, authority.cert)
    async with http_server.serving(app, "127.0.0.1", 0, context) as port:
        files = {"ca_file": authority.cert, "cert_file": alice.cert, "key_file": alice.key}
        async with Client(kubeconfig.ClientConfig(f"https://127.0.0.1:{port}", **files)) as client:
            await client.request("GET", "/")
            both = await asyncio.gather(*(client.request("GET", "/?together") for _ in range(2)))
            assert sorted((one["name"], one["resumed"]) for one in both) == [("alice", False), ("alice", True)]
            monkeypatch.setattr(tls_resumption, "SESSION_LIFE_S", 0)
            assert await client.request("GET", "/") == {"name": "alice", "resumed": False}


async def test_a_watch_gets_past_a_stopping_server() -> None:
    outcomes = ["reset", "reset", "429", "event"]  # aiohttp may repeat the first attempt by itself.

    async def answer(request: web.BaseRequest) -> web.Response:
        outcome = outcomes.pop(0)
        if outcome == "event":
            return web.Response(text='{"type": "ADDED", "object": {}}\n')
        if outcome == "reset":
            transports.reset(request.transport)
        return web.Response(status=429, headers={"Retry-After": "0"})

    async with await asyncio.get_running_loop().create_server(web.Server(answer), "127.0.0.1", 0) as server:
        config = kubeconfig.ClientConfig(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        async with Client(config) as client, client.watch(resources.PODS) as events:
            assert [kind async for kind, _ in events] == ["ADDED"]
