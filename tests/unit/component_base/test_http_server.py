"""What a server logs when a handler fails."""

import logging

import aiohttp
import pytest
from aiohttp import web

from kubette.component_base.http import http_server


@pytest.mark.parametrize(("error", "is_logged"), [(aiohttp.ClientConnectionResetError, False), (KeyError, True)])
async def test_a_bug_is_logged_and_a_client_that_hung_up_is_not(error, is_logged, caplog, monkeypatch):
    async def handle(_request):
        raise error

    monkeypatch.setattr(http_server.LOGGER, "handlers", [caplog.handler])
    app = web.Application()
    app.router.add_get("/", handle)
    async with http_server.serving(app, "127.0.0.1", 0) as port, aiohttp.ClientSession() as session:
        async with session.get(f"http://127.0.0.1:{port}/") as response:
            assert response.status == 500

    assert any(record.levelno == logging.ERROR for record in caplog.records) is is_logged
