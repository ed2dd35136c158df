"""Waiting for an API server that is not there yet."""

import asyncio
import socket

import pytest
from aiohttp import web

from kubette.client import outage, reflector, resources
from kubette.client.informer import Informer
from kubette.client.kubeconfig import ClientConfig
from kubette.client.rest import Client
from kubette.component_base.http import http_server
from kubette.stdx.backoff import Backoff
from kubette.stdx.tasks import Scope

FOR_EVER_S = 3600.0


async def test_without_an_outage_the_whole_delay_passes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(outage, "TURN_S_MIN", 0.0)
    assert await outage.Outage().back_off(0.01)


async def test_one_waiter_tries_at_a_time_and_a_response_wakes_the_others(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(outage, "TURN_S_MIN", 0.0)
    current = outage.Outage()
    current.begin()

    async def first() -> None:
        await current.back_off(FOR_EVER_S)
        monkeypatch.setattr(outage, "TURN_S_MIN", FOR_EVER_S)

    async with asyncio.timeout(60), Scope() as scope:
        leading = scope.start(first())
        others = [scope.start(current.back_off(FOR_EVER_S)) for _ in range(3)]
        await leading
        assert await current.back_off(0.01)
        assert not any(other.done() for other in others)
        current.end()
        assert await asyncio.gather(*others) == [False] * 3


async def test_an_informer_does_not_sleep_past_the_servers_start(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reflector, "RETRY", Backoff(base_s=FOR_EVER_S, cap_s=FOR_EVER_S))
    monkeypatch.setattr(outage, "TURN_S_MIN", 0.01)
    has_failed = asyncio.Event()
    monkeypatch.setattr(reflector.Reflector, "_report", lambda *_: has_failed.set())

    async def respond(_: web.Request) -> web.Response:
        return web.json_response({"metadata": {"resourceVersion": "1"}, "items": []})

    server = web.Application()
    server.router.add_get("/api/v1/pods", respond)
    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]
    async with asyncio.timeout(60), Client(ClientConfig(f"http://127.0.0.1:{port}")) as client, Scope() as scope:
        informer = Informer(client, resources.PODS)
        scope.start(informer.run())
        await has_failed.wait()
        async with http_server.serving(server, "127.0.0.1", port):
            await informer.wait_synced()
