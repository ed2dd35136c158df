"""Watches and upgraded connections through an APIService, over real sockets: both last, so neither may be held back or
given a deadline.
"""

import asyncio
import contextlib
import json
import ssl
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from pathlib import Path

import aiohttp
import pytest
import pytest_asyncio
from aiohttp import web

from harness.kube_api import admission_policies, api_in_process
from harness.processes.eventually import eventually_async
from harness.tls.pki import Authority
from kubette.component_base.http import http_server

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

ROOT = "/apis/zoo.example/v1"
CATS = f"{ROOT}/namespaces/default/cats"
API_SERVICE = "/apis/apiregistration.k8s.io/v1/apiservices/v1.zoo.example"
# It would end any request that the server does not take for a long one.
NO_TIME = {"timeout": "1ns"}


@dataclass
class Zoo:
    """The other server."""

    events: asyncio.Queue[str] = field(default_factory=asyncio.Queue)
    left: asyncio.Event = field(default_factory=asyncio.Event)

    async def handle(self, request: web.BaseRequest) -> web.StreamResponse:
        if request.path == ROOT:
            return web.json_response(
                {"resources": [{"name": "cats", "kind": "Cat", "namespaced": True, "verbs": ["watch"]}]}
            )
        if request.path == CATS:
            return await self._watch(request)
        if request.path == f"{CATS}/tom/exec":
            return await self._echo(request)
        return web.Response(status=403 if request.path == f"{CATS}/shy/exec" else 404, text="go away")

    async def _watch(self, request: web.BaseRequest) -> web.StreamResponse:
        response = web.StreamResponse(headers={"Content-Type": "application/json"})
        await response.prepare(request)
        try:
            while kind := await self.events.get():
                await response.write(
                    json.dumps({"type": kind, "object": {"for": request.headers["X-Remote-User"]}}).encode() + b"\n"
                )
        except asyncio.CancelledError:
            self.left.set()
            raise
        return response

    async def _echo(self, request: web.BaseRequest) -> web.StreamResponse:
        socket = web.WebSocketResponse(protocols=["v5.channel.k8s.io"])
        await socket.prepare(request)
        await socket.send_json({name: request.headers.get(name) for name in ("X-Remote-User", "Authorization")})
        async for message in socket:
            await socket.send_bytes(message.data[::-1])
        return socket


def listening(handle: object, context: ssl.SSLContext | None) -> contextlib.AbstractAsyncContextManager[int]:
    runner = web.ServerRunner(
        web.Server(handle, handler_cancellation=True, **http_server.OPTIONS), shutdown_timeout=0.1
    )
    return http_server.running(runner, "127.0.0.1", 0, context)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def stage(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[tuple[Zoo, aiohttp.ClientSession]]:
    folder: Path = tmp_path_factory.mktemp("aggregated")
    issued, context, zoo = Authority(folder, "zoo").issue("zoo"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), Zoo()
    context.load_cert_chain(issued.cert, issued.key)
    async with (
        api_in_process.serving(folder) as api,
        listening(zoo.handle, context) as zoo_port,
        listening(api.app.server.handle, None) as port,
    ):
        service = {"metadata": {"name": "zoo"}, "spec": {"type": "ExternalName", "externalName": "localhost"}}
        await admission_policies.create(api, "/api/v1/namespaces/default/services", service)
        way = {"service": {"namespace": "default", "name": "zoo", "port": zoo_port}, "insecureSkipTLSVerify": True}
        spec = {"group": "zoo.example", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1, **way}
        await admission_policies.create(
            api, API_SERVICE.rpartition("/")[0], {"metadata": {"name": "v1.zoo.example"}, "spec": spec}
        )
        following = asyncio.create_task(api.app.aggregator.run())
        try:
            await eventually_async(lambda: api("GET", API_SERVICE), lambda answer: "Passed" in str(answer.body))
            async with aiohttp.ClientSession(
                f"http://127.0.0.1:{port}", headers={"Authorization": f"Bearer {api_in_process.TOKEN}"}
            ) as client:
                yield zoo, client
        finally:
            following.cancel()
            await asyncio.gather(following, return_exceptions=True)


async def test_each_event_of_a_watch_arrives_before_the_next_exists_and_the_end_is_passed_on(
    stage: tuple[Zoo, aiohttp.ClientSession],
) -> None:
    zoo, client = stage
    async with client.get(CATS, params={"watch": "true", **NO_TIME}) as watch:
        for kind in ("ADDED", "DELETED"):
            zoo.events.put_nowait(kind)
            assert json.loads(await watch.content.readline()) == {"type": kind, "object": {"for": "admin"}}
        zoo.events.put_nowait("")
        assert await watch.read() == b""


async def test_the_other_server_learns_that_a_watcher_has_left(stage: tuple[Zoo, aiohttp.ClientSession]) -> None:
    zoo, client = stage
    (await client.get(CATS, params={"watch": "true"})).close()
    await asyncio.wait_for(zoo.left.wait(), 60)


async def test_an_upgraded_connection_carries_both_ways_in_the_users_name_without_his_token(
    stage: tuple[Zoo, aiohttp.ClientSession],
) -> None:
    _, client = stage
    async with client.ws_connect(
        f"{CATS}/tom/exec", params=NO_TIME, protocols=["v5.channel.k8s.io"], headers={"X-Remote-User": "another"}
    ) as socket:
        assert socket.protocol == "v5.channel.k8s.io"
        assert await socket.receive_json() == {"X-Remote-User": "admin", "Authorization": None}
        sent = bytes(range(256)) * 1024
        await socket.send_bytes(sent)
        assert await socket.receive_bytes() == sent[::-1]


async def test_a_refused_upgrade_is_a_status(stage: tuple[Zoo, aiohttp.ClientSession]) -> None:
    _, client = stage
    async with client.get(f"{CATS}/shy/exec", headers={"Connection": "Upgrade", "Upgrade": "SPDY/3.1"}) as answer:
        assert (answer.status, (await answer.json())["message"]) == (403, "go away")
