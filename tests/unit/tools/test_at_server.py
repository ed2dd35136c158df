"""The server of the past passes some responses of the real API server on."""

import contextlib
from types import SimpleNamespace

import aiohttp
import pytest

from kubette.tools.at import server


async def half_a_body():
    yield b'{"major":'
    raise aiohttp.ClientPayloadError


async def open_broken_stream(*_, **__):
    return contextlib.nullcontext(SimpleNamespace(headers={}, content=SimpleNamespace(iter_any=half_a_body)))


async def test_a_response_that_breaks_off_does_not_look_whole(tmp_path):
    past = SimpleNamespace(api=SimpleNamespace(open_stream=open_broken_stream))
    async with server.serving(past, tmp_path) as kubeconfig, aiohttp.ClientSession() as session:
        url = kubeconfig["clusters"][0]["cluster"]["server"]
        headers = {"Authorization": f"Bearer {kubeconfig['users'][0]['user']['token']}"}
        async with session.get(f"{url}/version", headers=headers, ssl=False) as response:
            with pytest.raises(aiohttp.ClientPayloadError):
                await response.read()
