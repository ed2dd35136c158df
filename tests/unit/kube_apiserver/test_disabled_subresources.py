"""`--disable-pod-subresources`, with the words of kube-apiserver 1.38.0."""

import pytest

from harness.kube_api import api_in_process
from kubette.component_base import run, version

POD = "/api/v1/namespaces/default/pods/web"


@pytest.fixture(autouse=True)
def _release(monkeypatch):
    monkeypatch.setenv(version.VARIABLE, "v1.38.0")


async def test_what_is_disabled_is_neither_served_nor_discovered(tmp_path):
    async with api_in_process.serving(tmp_path, ["--disable-pod-subresources=eviction,exec"]) as api:
        pod = {"metadata": {"name": "web"}, "spec": {"containers": [{"name": "web", "image": "nginx"}]}}
        await api("POST", POD.removesuffix("/web"), pod)
        eviction = await api("POST", f"{POD}/eviction", {"metadata": {"name": "web"}})
        assert (eviction.status, (await api("GET", f"{POD}/exec")).status) == (404, 404)
        assert (await api("GET", f"{POD}/status")).status == 200
        names = {one["name"] for one in (await api("GET", "/api/v1")).body["resources"]}
        assert names & {"pods/eviction", "pods/exec", "pods/log", "pods/attach"} == {"pods/log", "pods/attach"}


async def test_only_the_optional_ones_can_be_disabled(tmp_path):
    with pytest.raises(run.StartupError, match=r'"status" is required for core .* unknown pod subresource "logs"'):
        async with api_in_process.serving(tmp_path, ["--disable-pod-subresources=status,logs"]):
            pass
