"""Admission as a part of the API server: what its plugins make of requests,
together and with the kinds that they read.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api import api_in_process
from harness.kube_api.api_in_process import Api
from kubette.apimachinery.objects import Object

pytestmark = pytest.mark.slow  # each builds a server

PODS = "/api/v1/namespaces/default/pods"


def pod(name: str, **spec: Any) -> Object:
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name},
        "spec": {"containers": [{"name": "c", "image": "x"}], **spec},
    }


async def made(api: Api, path: str, body: Object) -> Object:
    answer = await api("POST", path, body)
    assert answer.status == 201, answer.body
    return dict(answer.body)


async def test_classes_nodes_and_quotas_shape_a_pod(tmp_path: Path) -> None:
    async with api_in_process.serving(tmp_path) as api:
        overhead = {"podFixed": {"cpu": "100m"}}
        await made(
            api,
            "/apis/node.k8s.io/v1/runtimeclasses",
            {"metadata": {"name": "vm"}, "handler": "vm", "overhead": overhead},
        )
        await made(api, "/api/v1/nodes", {"metadata": {"name": "n", "labels": {"topology.kubernetes.io/zone": "a"}}})
        hard = {"pods": "1", "requests.cpu": "1"}
        quota = await made(
            api, "/api/v1/namespaces/default/resourcequotas", {"metadata": {"name": "q"}, "spec": {"hard": hard}}
        )
        quota["status"] = {"hard": hard, "used": {"pods": "0", "requests.cpu": "0"}}  # as its controller does
        assert (await api("PUT", "/api/v1/namespaces/default/resourcequotas/q/status", quota)).status == 200

        resources = {"requests": {"cpu": "200m"}}
        web = await made(
            api,
            PODS,
            pod("web", runtimeClassName="vm", containers=[{"name": "c", "image": "x", "resources": resources}]),
        )
        assert web["spec"]["overhead"] == {"cpu": "100m"}
        assert (await api("GET", "/api/v1/namespaces/default/resourcequotas/q")).body["status"]["used"] == {
            "pods": "1",
            "requests.cpu": "300m",
        }
        binding = {"metadata": {"name": "web"}, "target": {"kind": "Node", "name": "n"}}
        await made(api, f"{PODS}/web/binding", binding)
        assert (await api("GET", f"{PODS}/web")).body["metadata"]["labels"] == {"topology.kubernetes.io/zone": "a"}
        refused = await api("POST", PODS, pod("two", containers=[{"name": "c", "image": "x", "resources": resources}]))
        assert (
            refused.body["message"]
            == 'pods "two" is forbidden: exceeded quota: q, requested: pods=1, used: pods=1, limited: pods=1'
        )


async def test_the_configuration_file_says_what_holds_without_labels(tmp_path: Path) -> None:
    security = {
        "apiVersion": "pod-security.admission.config.k8s.io/v1",
        "kind": "PodSecurityConfiguration",
        "defaults": {"enforce": "baseline", "warn": "restricted"},
        "exemptions": {"namespaces": ["free"]},
    }
    plugins = [{"name": "PodSecurity", "configuration": security}]
    file = tmp_path / "admission.json"
    file.write_text(
        json.dumps({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration", "plugins": plugins})
    )
    async with api_in_process.serving(tmp_path, [f"--admission-control-config-file={file}"]) as api:
        refused = await api("POST", PODS, pod("web", hostPID=True))
        assert refused.status == 403
        assert (
            refused.body["message"]
            == 'pods "web" is forbidden: violates PodSecurity "baseline:latest": host namespaces (hostPID=true)'
        )
        allowed = await api("POST", PODS, pod("web"))
        assert allowed.status == 201
        assert [one.partition(": ")[0] for one in allowed.warnings] == ['would violate PodSecurity "restricted:latest"']
        await made(api, "/api/v1/namespaces", {"metadata": {"name": "free"}})
        await made(api, "/api/v1/namespaces/free/serviceaccounts", {"metadata": {"name": "default"}})
        assert (await api("POST", PODS.replace("default", "free"), pod("web", hostPID=True))).status == 201
