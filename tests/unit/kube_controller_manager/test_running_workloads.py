"""StatefulSets, DaemonSets and Deployments, through their real controllers and the API server."""

from pathlib import Path
from typing import Any

import pytest

from harness.kube_api.controllers_in_process import Cluster, running
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.client.resources import (
    CONTROLLERREVISIONS,
    DAEMONSETS,
    DEPLOYMENTS,
    NODES,
    PODS,
    REPLICASETS,
    STATEFULSETS,
    Resource,
)

pytestmark = pytest.mark.slow


def template(image: str) -> Object:
    return {"metadata": {"labels": {"app": "w"}}, "spec": {"containers": [{"name": "c", "image": image}]}}


def workload(**spec: Any) -> Object:
    return {
        "metadata": {"name": "w"},
        "spec": {"selector": {"matchLabels": {"app": "w"}}, "template": template("one"), **spec},
    }


def images(cluster: Cluster) -> list[str]:
    return [pod["spec"]["containers"][0]["image"] for pod in cluster.all(PODS)]


async def change(cluster: Cluster, resource: Resource, **spec: Any) -> None:
    """Patch the spec, and wait until the controller has acted on it."""
    generation = meta.generation(await cluster.patch(resource, "w", {"spec": spec}))
    await cluster.until(lambda: cluster.status(resource, "w").get("observedGeneration") == generation)


async def start_pods(cluster: Cluster, count: int) -> None:
    """Report this many pods as ready, each as soon as it exists."""
    for _ in range(count):
        pending = await cluster.until(lambda: [pod for pod in cluster.all(PODS) if pod["status"]["phase"] == "Pending"])
        await cluster.report(pending[0])
        await cluster.until(lambda seen=pending[0]: seen not in cluster.all(PODS))


async def replaced_image(cluster: Cluster, name: str) -> str:
    """Delete a pod of a StatefulSet, and return the image of its successor."""
    old = meta.uid(cluster.get(PODS, name))
    await cluster.delete(PODS, name)
    await cluster.until(lambda: meta.uid(cluster.get(PODS, name)) not in ("", old))
    return str(cluster.get(PODS, name)["spec"]["containers"][0]["image"])


async def test_on_delete_updates_the_pod_that_is_deleted_and_no_other(tmp_path: Path) -> None:
    async with running(tmp_path, "statefulset") as cluster:
        await cluster.create(STATEFULSETS, workload(replicas=2, updateStrategy={"type": "OnDelete"}))
        await start_pods(cluster, 2)
        await change(cluster, STATEFULSETS, template=template("two"))
        assert await replaced_image(cluster, "w-0") == "two"
        assert images(cluster) == ["two", "one"]


async def test_only_the_partition_keeps_a_recreated_pod_at_the_old_revision(tmp_path: Path) -> None:
    async with running(tmp_path, "statefulset") as cluster:
        strategy = {"rollingUpdate": {"partition": 1}}
        await cluster.create(
            STATEFULSETS, workload(replicas=4, podManagementPolicy="Parallel", updateStrategy=strategy)
        )
        await start_pods(cluster, 4)
        await change(cluster, STATEFULSETS, template=template("two"))
        # The update stops here, because the new pod never gets ready.
        await cluster.until(lambda: images(cluster) == ["one", "one", "one", "two"])
        assert await replaced_image(cluster, "w-1") == "two"
        assert await replaced_image(cluster, "w-0") == "one"


async def test_a_stateful_pod_gets_its_name_label_back(tmp_path: Path) -> None:
    label = "statefulset.kubernetes.io/pod-name"
    async with running(tmp_path, "statefulset") as cluster:
        await cluster.create(STATEFULSETS, workload(replicas=1))
        await start_pods(cluster, 1)
        await cluster.patch(PODS, "w-0", {"metadata": {"labels": {label: None}}})
        assert await cluster.until(lambda: cluster.messages("SuccessfulUpdate")) == [
            "Update Pod w-0 in StatefulSet w successful"
        ]
        assert meta.labels(await cluster.client.get(PODS, "default", "w-0"))[label] == "w-0"


@pytest.mark.parametrize("resource", [STATEFULSETS, DAEMONSETS], ids=lambda resource: resource.kind)
async def test_a_set_that_is_made_again_adopts_its_orphaned_pods_and_revisions(
    tmp_path: Path, resource: Resource
) -> None:
    async with running(tmp_path, resource.kind.lower(), "garbagecollector") as cluster:
        await cluster.create(NODES, {"metadata": {"name": "a"}})
        await cluster.patch(NODES, "a", {"spec": {"taints": None}})
        await cluster.create(resource, workload())
        await start_pods(cluster, 1)
        await cluster.until(lambda: cluster.all(CONTROLLERREVISIONS) and cluster.get(resource, "w"))
        before = [meta.uid(one) for one in [*cluster.all(PODS), *cluster.all(CONTROLLERREVISIONS)]]
        await cluster.delete(resource, "w", propagation_policy="Orphan")
        await cluster.until(lambda: not cluster.get(resource, "w"))
        successor = await cluster.create(resource, workload())

        def adopted() -> list[str]:
            children = [*cluster.all(PODS), *cluster.all(CONTROLLERREVISIONS)]
            return [meta.uid(one) for one in children if meta.is_controlled_by(one, successor)]

        await cluster.until(lambda: adopted() == before and cluster.status(resource, "w").get("observedGeneration"))


async def test_during_a_surge_the_old_daemon_pod_stands_for_its_node(tmp_path: Path) -> None:
    async with running(tmp_path, "daemonset") as cluster:
        await cluster.create(NODES, {"metadata": {"name": "a"}})
        await cluster.patch(NODES, "a", {"spec": {"taints": None}})
        strategy = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
        await cluster.create(DAEMONSETS, workload(updateStrategy=strategy))
        await start_pods(cluster, 1)
        # Both pods may be created within one second. A bound pod counts as the older one.
        binding = {
            "apiVersion": "v1",
            "kind": "Binding",
            "metadata": {"name": meta.name(cluster.all(PODS)[0])},
            "target": {"name": "a"},
        }
        await cluster.client.create(PODS, "default", binding, name=meta.name(binding), subresource="binding")
        await change(cluster, DAEMONSETS, template=template("two"))
        await cluster.until(lambda: len(images(cluster)) == 2)
        await change(cluster, DAEMONSETS, revisionHistoryLimit=5)
        status = cluster.status(DAEMONSETS, "w")
        assert (status["numberReady"], status.get("updatedNumberScheduled")) == (1, None)


async def test_a_daemon_revision_in_use_counts_against_the_history_limit(tmp_path: Path) -> None:
    async with running(tmp_path, "daemonset") as cluster:
        await cluster.create(NODES, {"metadata": {"name": "a"}})
        await cluster.patch(NODES, "a", {"spec": {"taints": None}})
        await cluster.create(DAEMONSETS, workload(revisionHistoryLimit=1, updateStrategy={"type": "OnDelete"}))
        await start_pods(cluster, 1)
        await change(cluster, DAEMONSETS, template=template("two"))
        await change(cluster, DAEMONSETS, template=template("three"))
        await cluster.until(lambda: sorted(one["revision"] for one in cluster.all(CONTROLLERREVISIONS)) == [1, 3])


async def test_the_rollback_annotation_restores_the_revision_before(tmp_path: Path) -> None:
    async with running(tmp_path, "deployment") as cluster:
        await cluster.create(DEPLOYMENTS, workload())
        await cluster.until(lambda: cluster.all(REPLICASETS))
        await change(cluster, DEPLOYMENTS, template=template("two"))
        await cluster.patch(DEPLOYMENTS, "w", {"metadata": {"annotations": {"deprecated.deployment.rollback.to": "0"}}})
        assert await cluster.until(lambda: cluster.messages("DeploymentRollback")) == [
            'Rolled back deployment "w" to revision 1'
        ]
        await cluster.until(
            lambda: meta.annotations(cluster.get(DEPLOYMENTS, "w")) == {"deployment.kubernetes.io/revision": "3"}
        )
        await change(cluster, DEPLOYMENTS, progressDeadlineSeconds=2**31 - 1)
        assert meta.condition(cluster.get(DEPLOYMENTS, "w"), "Progressing") is None
