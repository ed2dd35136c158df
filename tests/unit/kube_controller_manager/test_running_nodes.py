"""Nodes, taints, preemption and the controllers that clean up, through the real controllers, the scheduler and the API
server.
"""

from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from harness.kube_api.controllers_in_process import Cluster, running
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.client.resources import CONFIGMAPS, NAMESPACES, NODES, PODS, SECRETS, SERVICEACCOUNTS, Resource
from kubette.client.transport import TransportError

pytestmark = pytest.mark.slow

PRIORITY_CLASSES = Resource("scheduling.k8s.io", "v1", "priorityclasses", "PriorityClass", namespaced=False)


def named(name: str, **fields: Any) -> Object:
    return {"metadata": {"name": name}, **fields}


def pod(name: str, cpu: str = "1", **spec: Any) -> Object:
    return named(
        name, spec={"containers": [{"name": "c", "image": "x", "resources": {"requests": {"cpu": cpu}}}], **spec}
    )


def node(name: str, ready: str = "True", **status: Any) -> Object:
    room = {"cpu": "2", "pods": "9"}
    return named(name, status={"capacity": room, "conditions": [{"type": "Ready", "status": ready}], **status})


def taints(cluster: Cluster, name: str) -> list[str]:
    return [taint["effect"] for taint in cluster.get(NODES, name).get("spec", {}).get("taints", ())]


async def condition(cluster: Cluster, name: str, kind: str) -> Object:
    found: Object = await cluster.until(lambda: meta.condition(cluster.get(PODS, name), kind))
    return found


async def test_the_first_matching_toleration_decides_and_finished_pods_are_evicted_too(tmp_path: Path) -> None:
    async with running(tmp_path, "serviceaccount", "taint-eviction-controller") as cluster:
        await cluster.until(lambda: cluster.get(SERVICEACCOUNTS, "default"))
        await cluster.create(NODES, node("n"))
        always = {"key": "repair", "operator": "Exists", "effect": "NoExecute"}
        await cluster.create(
            PODS, pod("tolerant", nodeName="n", tolerations=[always, {**always, "tolerationSeconds": 0}])
        )
        await cluster.report(await cluster.create(PODS, pod("finished", nodeName="n")), "Succeeded")
        await cluster.create(PODS, pod("running", nodeName="n"))
        await cluster.patch(NODES, "n", {"spec": {"taints": [{"key": "repair", "effect": "NoExecute"}]}})
        assert (await condition(cluster, "running", "DisruptionTarget"))["observedGeneration"] == 1
        await cluster.until(lambda: not cluster.get(PODS, "finished"))
        assert not meta.is_being_deleted(cluster.get(PODS, "tolerant"))


async def test_a_kubelet_that_reports_not_ready_keeps_its_pods_ready_and_a_new_node_has_grace(tmp_path: Path) -> None:
    async with running(tmp_path, "serviceaccount", "nodelifecycle", flags=["--node-eviction-rate=1000"]) as cluster:
        await cluster.until(lambda: cluster.get(SERVICEACCOUNTS, "default"))
        await cluster.create(NODES, node("steady"))
        await cluster.create(NODES, node("sick"))
        await cluster.create(NODES, {"metadata": {"name": "new", "labels": {"kubernetes.io/os": "linux"}}})
        await cluster.report(await cluster.create(PODS, pod("p", nodeName="sick")))
        await cluster.patch(NODES, "sick", {"status": {"conditions": [{"type": "Ready", "status": "False"}]}}, "status")
        await cluster.until(lambda: "NoExecute" in taints(cluster, "sick"))
        await cluster.until(lambda: meta.labels(cluster.get(NODES, "new")).get("beta.kubernetes.io/os") == "linux")
        assert "NoExecute" not in taints(cluster, "new")
        assert meta.is_condition_true(await cluster.client.get(PODS, "default", "p"), "Ready")


async def test_an_owner_in_another_namespace_is_reported(tmp_path: Path) -> None:
    async with running(tmp_path, "garbagecollector") as cluster:
        await cluster.create(NAMESPACES, named("other"))
        owner = await cluster.client.create(CONFIGMAPS, "other", named("owner"))
        reference = {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": meta.uid(owner)}
        await cluster.create(CONFIGMAPS, {"metadata": {"name": "dependent", "ownerReferences": [reference]}})
        [message] = await cluster.until(lambda: cluster.messages("OwnerRefInvalidNamespace"))
        assert message.endswith('does not exist in namespace "default"')


async def test_preemption_takes_the_youngest_victim_and_a_hopeless_pod_loses_its_nomination(tmp_path: Path) -> None:
    async with running(tmp_path, "serviceaccount", "nodelifecycle") as cluster:
        await cluster.until(lambda: cluster.get(SERVICEACCOUNTS, "default"))
        await cluster.create(PRIORITY_CLASSES, named("high", value=10))
        for name, year in (("a", 2020), ("b", 2024)):
            await cluster.create(NODES, node(name))
            await cluster.create(PODS, pod(f"on-{name}", "2", nodeName=name))
            await cluster.patch(PODS, f"on-{name}", {"status": {"startTime": f"{year}-01-01T00:00:00Z"}}, "status")
        await cluster.until(
            lambda: len(cluster.all(NODES)) == 2 and not taints(cluster, "a") and not taints(cluster, "b")
        )
        cluster.start_scheduler()
        await cluster.create(PODS, pod("urgent", "2", priorityClassName="high"))
        assert (await condition(cluster, "urgent", "PodScheduled"))["observedGeneration"] == 1
        assert cluster.status(PODS, "urgent")["nominatedNodeName"] == "b"
        assert (await condition(cluster, "on-b", "DisruptionTarget"))["observedGeneration"] == 1

        for name in "ab":
            await cluster.patch(NODES, name, {"spec": {"unschedulable": True}})
        await cluster.until(lambda: "nominatedNodeName" not in cluster.status(PODS, "urgent"))


async def test_a_preemption_that_fails_is_tried_again(tmp_path: Path, monkeypatch) -> None:
    async with running(tmp_path, "serviceaccount") as cluster:
        await cluster.create(PRIORITY_CLASSES, named("high", value=10))
        await cluster.create(NODES, node("n"))
        await cluster.patch(NODES, "n", {"spec": {"taints": None}})
        await cluster.create(PODS, pod("victim", "2", nodeName="n"))
        await cluster.create(PODS, pod("urgent", "2", priorityClassName="high"))
        delete = type(cluster.client).delete

        async def fail_once(*_: Any, **__: Any) -> None:
            monkeypatch.setattr(type(cluster.client), "delete", delete)
            raise TransportError("EOF", definite=False)

        monkeypatch.setattr(type(cluster.client), "delete", fail_once)
        cluster.start_scheduler()
        await cluster.until(lambda: meta.is_being_deleted(cluster.get(PODS, "victim")))


async def test_a_pod_waits_for_the_features_it_needs_and_for_room_that_a_resize_still_holds(tmp_path: Path) -> None:
    async with running(tmp_path, "serviceaccount", "nodelifecycle") as cluster:
        await cluster.until(lambda: cluster.get(SERVICEACCOUNTS, "default"))
        await cluster.create(NODES, node("n"))
        await cluster.create(PODS, pod("shrinking", "1", nodeName="n"))

        async def report_holding(cpu: str) -> None:
            container = {"name": "c", "image": "x", "resources": {"requests": {"cpu": cpu}}}
            await cluster.patch(PODS, "shrinking", {"status": {"containerStatuses": [container]}}, "status")

        def says(text: str) -> bool:
            return text in (meta.condition(cluster.get(PODS, "next"), "PodScheduled") or {}).get("message", "")

        await report_holding("2")
        cluster.start_scheduler()
        await cluster.create(
            PODS, pod("homeless", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}])
        )
        refusal = await condition(cluster, "homeless", "PodScheduled")
        assert refusal["message"] == '0/1 nodes are available: persistentvolumeclaim "data" not found. not found'
        restarting = pod("next")
        rule = {"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [1]}}
        restarting["spec"]["containers"][0] |= {"restartPolicy": "Never", "restartPolicyRules": [rule]}
        await cluster.create(PODS, restarting)
        await cluster.until(lambda: says("Insufficient cpu"))
        await report_holding("1")
        await cluster.until(lambda: says("didn't match Pod's required features"))


async def test_evicted_pods_are_collected_first_and_an_unscheduled_one_fails_at_its_generation(tmp_path: Path) -> None:
    async with running(tmp_path, "serviceaccount") as cluster:
        await cluster.until(lambda: cluster.get(SERVICEACCOUNTS, "default"))
        for name, reason in (("a-older", "Error"), ("b-evicted", "Evicted")):
            await cluster.create(PODS, pod(name))
            await cluster.patch(PODS, name, {"status": {"phase": "Failed", "reason": reason}}, "status")
        await cluster.create(PODS, pod("held") | {"metadata": {"name": "held", "finalizers": ["example.com/hold"]}})
        await cluster.delete(PODS, "held")
        await cluster.start_controllers("podgc", flags=["--terminated-pod-gc-threshold=1"])
        await cluster.until(lambda: cluster.status(PODS, "held").get("phase") == "Failed")
        assert cluster.status(PODS, "held")["observedGeneration"] == meta.generation(cluster.get(PODS, "held"))
        assert list(map(meta.name, cluster.all(PODS))) == ["a-older", "held"]


async def test_a_deleted_token_leaves_the_secrets_of_its_account(tmp_path: Path) -> None:
    key = tmp_path / "signing.key"
    pem = (serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    key.write_bytes(ec.generate_private_key(ec.SECP256R1()).private_bytes(*pem))
    async with running(
        tmp_path, "serviceaccount-token", flags=[f"--service-account-private-key-file={key}"]
    ) as cluster:
        await cluster.create(SERVICEACCOUNTS, named("robot", secrets=[{"name": "token"}, {"name": "other"}]))
        metadata = {"name": "token", "annotations": {"kubernetes.io/service-account.name": "robot"}}
        await cluster.create(SECRETS, {"metadata": metadata, "type": "kubernetes.io/service-account-token"})
        await cluster.until(lambda: cluster.get(SECRETS, "token").get("data"))
        await cluster.delete(SECRETS, "token")
        await cluster.until(lambda: cluster.get(SERVICEACCOUNTS, "robot").get("secrets") == [{"name": "other"}])
