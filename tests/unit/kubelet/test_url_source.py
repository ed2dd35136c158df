"""Static pods from a web server."""

import asyncio
import contextlib
from typing import Any

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from kubette.kubelet.pods import pod_spec
from kubette.kubelet.sources import static_pods
from kubette.kubelet.sources.url_source import ANSWER_S, UrlSource
from kubette.stdx.clock import SYSTEM_CLOCK

POD = "apiVersion: v1\nkind: Pod\nmetadata: {name: NAME}\nspec: {containers: [{name: c, image: nginx}]}\n"


class Kubelet:
    """Notes what it is told."""

    def __init__(self) -> None:
        self.told: asyncio.Queue[str] = asyncio.Queue()

    def source(self, url: str = "http://web/pods", headers: Any = None) -> UrlSource:
        return UrlSource(
            url,
            headers or {},
            "node01",
            SYSTEM_CLOCK,
            0.01,
            lambda pod: self.note("+", pod),
            lambda pod: self.note("-", pod),
        )

    def note(self, sign: str, pod: Any) -> None:
        assert pod_spec.annotations(pod)[pod_spec.CONFIG_SOURCE] == "http"
        self.told.put_nowait(sign + pod["metadata"]["name"])

    def heard(self) -> list[str]:
        return [self.told.get_nowait() for _ in range(self.told.qsize())]


async def test_a_pod_or_a_list_of_them_is_followed() -> None:
    kubelet = Kubelet()
    source = kubelet.source()
    with pytest.raises(static_pods.InvalidManifest, match="http://web/pods"):
        source.take(b"<html>")
    assert not source.has_synced
    source.take(POD.replace("NAME", "a").encode())
    source.take(POD.replace("NAME", "a").encode())
    assert kubelet.heard() == ["+a-node01"]
    spec = '"spec": {"containers": [{"name": "c", "image": "nginx"}]}'
    source.take(
        f'{{"apiVersion": "v1", "kind": "PodList", "items": [{{"metadata": {{"name": "b"}}, {spec}}}]}}'.encode()
    )
    assert kubelet.heard() == ["-a-node01", "+b-node01"]
    source.take(b'{"apiVersion": "v1", "kind": "PodList", "items": []}')
    assert kubelet.heard() == ["-b-node01"]


async def test_a_server_that_fails_changes_nothing() -> None:
    asked = []

    async def answer(request: web.Request) -> web.Response:
        asked.append(request.headers.getall("Team"))
        if len(asked) in (1, 3):
            return web.Response(status=503)
        return web.Response(text=POD.replace("NAME", "a" if len(asked) < 4 else "b"))

    app = web.Application()
    app.router.add_get("/pods", answer)
    async with TestServer(app) as server:
        kubelet = Kubelet()
        running = asyncio.create_task(kubelet.source(str(server.make_url("/pods")), {"Team": ["x", "y"]}).run())
        assert [await kubelet.told.get() for _ in range(3)] == ["+a-node01", "-a-node01", "+b-node01"]
        running.cancel()
    assert asked[0] == ["x", "y"]
    assert len(asked) >= 4


async def test_a_response_without_an_end_is_given_up() -> None:
    asked = []

    async def answer(request: web.Request) -> web.StreamResponse:
        asked.append(request)
        if len(asked) > 1:
            return web.Response(text=POD.replace("NAME", "a"))
        endless = web.StreamResponse()
        await endless.prepare(request)
        with contextlib.suppress(ConnectionError):
            while True:
                await endless.write(b"#" * (1 << 20))
        return endless

    app = web.Application()
    app.router.add_get("/pods", answer)
    async with TestServer(app) as server, asyncio.timeout(ANSWER_S / 2):
        kubelet = Kubelet()
        running = asyncio.create_task(kubelet.source(str(server.make_url("/pods"))).run())
        assert await kubelet.told.get() == "+a-node01"
        running.cancel()
