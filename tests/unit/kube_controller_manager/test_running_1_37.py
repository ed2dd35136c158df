"""What the controllers do from Kubernetes 1.37 on, through the real controllers and the API server."""

from pathlib import Path

import pytest

from harness.kube_api.controllers_in_process import Cluster, running
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.client.resources import PERSISTENTVOLUMECLAIMS, PODS, STATEFULSETS, STORAGEVERSIONMIGRATIONS, Resource
from kubette.kube_controller_manager.storage_migration import controller, plan

pytestmark = pytest.mark.slow

CONTAINERS = [{"name": "c", "image": "x"}]


async def condition(cluster: Cluster, resource: Resource, name: str, type: str, status: str = "True") -> Object:
    await cluster.until(lambda: (meta.condition(cluster.get(resource, name), type) or {}).get("status") == status)
    return meta.condition(cluster.get(resource, name), type)


async def test_migrations_take_turns_and_an_impossible_one_says_why(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(controller, "DISCOVERY_PATIENCE_S", 0)
    expected = {
        "first": ("namespaces", "Succeeded", "Migration completed"),
        "second": ("namespaces", "Succeeded", "Migration completed"),
        "unknown": ("nothings", "Failed", "does not exist in discovery"),
        "unstored": ("bindings", "Failed", "does not support discovery operations"),
    }
    async with running(tmp_path) as cluster:
        for name, (resource, _, _) in expected.items():
            await cluster.create(
                STORAGEVERSIONMIGRATIONS, {"metadata": {"name": name}, "spec": {"resource": {"resource": resource}}}
            )
        await cluster.start_controllers("svm")
        for name, (_, outcome, words) in expected.items():
            assert words in (await condition(cluster, STORAGEVERSIONMIGRATIONS, name, outcome))["message"]


@pytest.mark.parametrize(("generation", "failure", "stored"), [(1, "", ["v2"]), (2, "", None), (1, "refused", None)])
def test_stored_versions_shrink_only_after_a_sure_success(generation: int, failure: str, stored: object) -> None:
    crd = {"metadata": {"generation": 1}, "spec": {"versions": [{"name": "v1"}, {"name": "v2", "storage": True}]}}
    crd["status"] = plan.definition_at_start({**crd, "status": {}}, {"metadata": {"name": "m"}}, "")["status"]
    crd["metadata"]["generation"] = generation
    crd["status"] = plan.definition_at_end(crd, failure, "")["status"]
    assert crd["status"].get("storedVersions") == stored
    assert plan.definition_at_end(crd, "", "") is None


async def test_a_bound_claim_is_unused_unless_an_unfinished_pod_names_it(tmp_path: Path) -> None:
    async with running(tmp_path, "pvc-protection") as cluster:
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
        await cluster.create(PERSISTENTVOLUMECLAIMS, {"metadata": {"name": "data"}, "spec": spec})
        await cluster.patch(PERSISTENTVOLUMECLAIMS, "data", {"status": {"phase": "Bound"}}, "status")
        await condition(cluster, PERSISTENTVOLUMECLAIMS, "data", "Unused")
        spec = {"containers": CONTAINERS, "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]}
        pod = await cluster.create(PODS, {"metadata": {"name": "user"}, "spec": spec})
        await condition(cluster, PERSISTENTVOLUMECLAIMS, "data", "Unused", "False")
        await cluster.report(pod, "Succeeded")
        await condition(cluster, PERSISTENTVOLUMECLAIMS, "data", "Unused")


@pytest.mark.parametrize("strategy", ["RollingUpdate", "OnDelete"])
async def test_the_update_of_a_parallel_set_with_broken_pods_completes(tmp_path: Path, strategy: str) -> None:
    spec = {
        "replicas": 2,
        "podManagementPolicy": "Parallel",
        "updateStrategy": {"type": strategy},
        "selector": {"matchLabels": {"app": "db"}},
        "template": {"metadata": {"labels": {"app": "db"}}, "spec": {"containers": CONTAINERS}},
    }
    async with running(tmp_path, "statefulset") as cluster:
        await cluster.create(STATEFULSETS, {"metadata": {"name": "db"}, "spec": spec})
        await cluster.until(lambda: cluster.status(STATEFULSETS, "db").get("replicas") == 2)
        old = cluster.status(STATEFULSETS, "db")["currentRevision"]
        await cluster.patch(STATEFULSETS, "db", {"spec": {"template": {"metadata": {"labels": {"fixed": "yes"}}}}})
        if strategy == "OnDelete":
            await cluster.until(lambda: cluster.status(STATEFULSETS, "db")["updateRevision"] != old)
            for name in ("db-0", "db-1"):
                await cluster.delete(PODS, name)
        await cluster.until(lambda: sum("fixed" in meta.labels(pod) for pod in cluster.all(PODS)) == 2)
        for pod in cluster.all(PODS):
            await cluster.report(pod)
        await cluster.until(lambda: cluster.status(STATEFULSETS, "db")["currentRevision"] != old)
