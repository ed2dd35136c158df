"""The record of requests that the pytest plugin shows after a failure."""

from harness.kube_api import api_in_process
from kubette.kube_apiserver import recent_requests

MAPS = "/api/v1/namespaces/default/configmaps"


async def test_an_administrator_sees_the_latest_requests_of_foreign_clients(tmp_path, monkeypatch):
    monkeypatch.setattr(recent_requests, "ENTRIES_MAX", 3)
    async with api_in_process.serving(tmp_path) as api:
        for _ in range(2):
            await api("POST", MAPS, {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}})
        for agent in ("kubelet/v1", "kubectl/v1", "kubette-pytest", "kopf/1"):
            await api("GET", f"{MAPS}/b", **{"User-Agent": agent})
        assert (await api("GET", "/debug/requests", **{"Impersonate-User": "jane"})).status == 403
        recorded = (await api("GET", "/debug/requests")).body["requests"]
    assert [(one["verb"], one["name"], one["code"]) for one in recorded] == [
        ("create", "default/a", 201),
        ("create", "default/a", 409),
        ("get", "default/b", 404),
    ]
