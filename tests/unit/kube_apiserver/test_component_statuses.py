"""The health of the scheduler, the controller manager and etcd, as `kubectl get componentstatuses` shows it."""

from harness.kube_api import api_in_process, extension_server
from harness.kube_api.extension_server import Raw
from kubette.etcd_api.errors import Code
from kubette.etcd_client import EtcdError
from kubette.kube_apiserver.subresources import component_statuses

PATH = "/api/v1/componentstatuses"


def health(answer):
    assert answer.warnings == ["v1 ComponentStatus is deprecated in v1.19+"]
    conditions = [one["conditions"][0] for one in answer.body.get("items", [answer.body])]
    return [(one["status"], one.get("error", "").rpartition(": ")[2]) for one in conditions]


async def test_a_component_is_healthy_only_while_it_says_so(tmp_path, monkeypatch):
    monkeypatch.setattr(component_statuses, "TIMEOUT_S", 60)
    with extension_server.running(tmp_path) as scheduler:
        ports = {"scheduler": scheduler.server_port, "controller-manager": scheduler.deaf.getsockname()[1]}
        monkeypatch.setattr(component_statuses, "PORTS", ports)
        scheduler.paths["/healthz"] = lambda _: Raw(200, b"ok")
        async with api_in_process.serving(tmp_path) as api:
            assert health(await api("GET", PATH)) == [("True", ""), ("False", "connection refused"), ("True", "")]
            scheduler.paths["/healthz"] = lambda _: Raw(500, b"ill")
            assert health(await api("GET", f"{PATH}/scheduler")) == [("False", "ill")]
            api.app.client.failure = EtcdError(Code.UNAVAILABLE, "down", definite=True)
            assert health(await api("GET", f"{PATH}/etcd-0")) == [("False", "down")]
            assert (await api("GET", f"{PATH}/other")).status == 404
