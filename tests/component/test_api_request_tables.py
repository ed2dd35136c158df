"""The real kube-apiserver gives the responses that the request tables record. With --rewrite they are written down."""

import aiohttp
import pytest

from harness.kube_api import api_in_process, apiserver, request_tables
from harness.kube_api.api_in_process import Answer
from harness.session import isolation

pytestmark = [pytest.mark.slow, pytest.mark.long, pytest.mark.needs("kube-apiserver", "etcd")]


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    directory = tmp_path_factory.mktemp("real")
    with isolation.sealed(), apiserver.running(directory, request_tables.FLAGS, program=apiserver.real()) as running:
        yield running
        running.process.kill()  # It takes long to stop.


@pytest.fixture
async def upstream(server):
    async with aiohttp.ClientSession(server.url, headers={"Authorization": f"Bearer {server.token}"}) as session:

        async def send(method, path, body=None, *, content_type="application/json", query=None, **headers):
            headers["Content-Type"] = content_type
            async with session.request(method, path, json=body, params=query, headers=headers, ssl=False) as response:
                content = await (response.json() if response.content_type == "application/json" else response.text())
                return Answer(response.status, content, response.headers)

        await send("POST", "/api/v1/namespaces", {"metadata": {"name": "default"}})
        await send("POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}})
        yield send


@pytest.mark.parametrize("file", request_tables.files(), ids=lambda file: file.stem)
async def test_the_recorded_responses_are_upstreams(upstream, file, request, tmp_path, monkeypatch):
    if request.config.getoption("--rewrite"):
        monkeypatch.setenv("KUBETTE_KUBERNETES_VERSION", apiserver.REAL_RELEASE)
        async with api_in_process.serving(tmp_path, request_tables.FLAGS) as kubette:
            await request_tables.rewrite(upstream, kubette, file)
    elif found := await request_tables.differences(upstream, file):
        pytest.fail(found, pytrace=False)
