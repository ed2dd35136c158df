"""An object that was stored before a rule existed takes updates, has children and can be deleted."""

from unittest.mock import patch

import pytest

from harness.kube_api import api_in_process
from harness.kube_api.custom_resources import MERGE
from harness.kube_api.memory_etcd import MemoryEtcd
from kubette.kube_apiserver.kinds.strategy import Strategy

pytestmark = pytest.mark.slow

CORE = "/api/v1/namespaces/default"
APPS = "/apis/apps/v1/namespaces/default"
COST = "controller.kubernetes.io/pod-deletion-cost"
CONTAINER = {"name": "a", "image": "a", "resources": {"limits": {"hugepages-2Mi": "3Mi"}}}
TERM = {"matchExpressions": [{"key": "zone", "operator": "NotIn", "values": ["east, west"]}]}
AFFINITY = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [TERM]}}}
POD = {
    "metadata": {"labels": {"a": "b"}, "annotations": {COST: "0.5"}},
    "spec": {"containers": [CONTAINER], "affinity": AFFINITY},
}
WORKLOAD = {"spec": {"selector": {"matchLabels": {"a": "b"}}, "template": POD}}
STORED = {
    f"{APPS}/deployments": WORKLOAD,
    f"{CORE}/pods": POD,
    f"{CORE}/services": {"spec": {"ports": [{"port": 80}], "externalIPs": ["224.0.0.5"]}},
    f"{CORE}/resourcequotas": {"spec": {"hard": {"secrets": "500m"}}},
    "/api/v1/nodes": {"spec": {"podCIDRs": ["10.0.0.0/24", "10.0.1.0/24"]}},
}


def named(obj, name, **metadata):
    return obj | {"metadata": obj.get("metadata", {}) | {"name": name, **metadata}}


def child(obj, owner, **changes):
    reference = {"apiVersion": "apps/v1", "kind": owner["kind"], "controller": True}
    reference |= {"name": owner["metadata"]["name"], "uid": owner["metadata"]["uid"], **changes}
    return named(obj, "child", ownerReferences=[reference])


@pytest.fixture
async def api(tmp_path):
    etcd = MemoryEtcd()
    with patch.object(Strategy, "validate", lambda *_: []):
        async with api_in_process.serving(tmp_path, etcd=etcd) as earlier:
            for path, obj in STORED.items():
                assert (await earlier("POST", path, named(obj, "old", finalizers=["a.example/hold"]))).status == 201
    async with api_in_process.serving(tmp_path, etcd=etcd) as restarted:
        yield restarted


async def test_a_stored_object_takes_unrelated_updates_and_can_be_deleted(api):
    for path, obj in STORED.items():
        assert (await api("POST", path, named(obj, "new"))).status == 422
        for part in ("", "/status"):
            change = {"metadata": {"annotations": {"written": part}}}
            answer = await api("PATCH", f"{path}/old{part}", change, content_type=MERGE)
            assert answer.status == 200, answer.body
        await api("DELETE", f"{path}/old")
        await api("PATCH", f"{path}/old", {"metadata": {"finalizers": None}}, content_type=MERGE)
        assert (await api("GET", f"{path}/old")).status == 404


async def test_an_update_may_move_an_error_but_not_add_one(api):
    async def change(template):
        return (
            await api("PATCH", f"{APPS}/deployments/old", {"spec": {"template": template}}, content_type=MERGE)
        ).status

    assert await change({"spec": {"containers": [{"name": "b", "image": "b"}, CONTAINER | {"image": "b"}]}}) == 200
    assert await change({"spec": {"containers": [CONTAINER, CONTAINER | {"name": "b"}]}}) == 422
    assert await change({"metadata": {"annotations": {COST: "1.5"}}}) == 422


async def test_children_may_have_only_the_errors_of_their_real_owner(api):
    deployment = (await api("GET", f"{APPS}/deployments/old")).body
    assert (await api("POST", f"{APPS}/replicasets", child(WORKLOAD, deployment, uid="other"))).status == 422
    replica_set = await api("POST", f"{APPS}/replicasets", child(WORKLOAD, deployment))
    assert replica_set.status == 201, replica_set.body
    worse = POD | {"spec": POD["spec"] | {"hostname": "A"}}
    refused = await api("POST", f"{CORE}/pods", child(worse, replica_set.body))
    assert [cause["field"] for cause in refused.body["details"]["causes"]] == ["spec.hostname"]
    assert (await api("POST", f"{CORE}/pods", child(POD, replica_set.body))).status == 201
