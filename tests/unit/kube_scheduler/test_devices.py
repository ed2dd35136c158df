"""The scheduler and the two device controllers against an API server, without kubelets."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api.controllers_in_process import Cluster, running
from kubette.api import device_claims
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError
from kubette.client import resources
from kubette.client.resources import PODS, RESOURCECLAIMS, RESOURCEQUOTAS

DRIVER = "gpu.test"
CONTROLLERS = ("serviceaccount", "resourcequota", "resourceclaim-controller", "device-taint-eviction-controller")


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[Cluster]:
    async with running(tmp_path, *CONTROLLERS) as made:
        for name in ("a", "b"):
            await made.create(resources.NODES, {"metadata": {"name": name}, "status": {"allocatable": {"pods": "9"}}})
            await made.patch(resources.NODES, name, {"spec": {"taints": None}})
        spec = {"extendedResourceName": "example.com/gpu"}
        await made.create(resources.DEVICECLASSES, {"metadata": {"name": "gpu"}, "spec": spec})
        await made.until(lambda: made.get(resources.SERVICEACCOUNTS, "default"))
        made.start_scheduler()
        yield made


async def publish(cluster: Cluster, node: str, name: str = "gpus", slices: int = 1, **spec: Any) -> None:
    pool = {"name": node, "generation": 1, "resourceSliceCount": slices}
    spec = {"driver": DRIVER, "nodeName": node, "pool": pool, **spec}
    await cluster.create(resources.RESOURCESLICES, {"metadata": {"name": f"{node}-{name}"}, "spec": spec})


def claim_spec(**exactly: Any) -> Object:
    return {"devices": {"requests": [{"name": "r", "exactly": {"deviceClassName": "gpu", **exactly}}]}}


async def create_pod(cluster: Cluster, name: str, container: Object | None = None, **spec: Any) -> None:
    containers = [{"name": "main", "image": "i", **(container or {})}]
    await cluster.create(PODS, {"metadata": {"name": name}, "spec": {"containers": containers, **spec}})


async def create_claiming(cluster: Cluster, name: str, spec: Object) -> None:
    """A pod and its own claim, of the same name."""
    await create_pod(cluster, name, resourceClaims=[{"name": "c", "resourceClaimName": name}])
    await cluster.create(RESOURCECLAIMS, {"metadata": {"name": name}, "spec": spec})


async def node_of(cluster: Cluster, name: str) -> Any:
    return await cluster.until(lambda: cluster.get(PODS, name).get("spec", {}).get("nodeName"))


async def results_of(cluster: Cluster, name: str) -> Any:
    return await cluster.until(lambda: device_claims.results(cluster.get(RESOURCECLAIMS, name)))


async def wait_refused(cluster: Cluster, name: str, text: str = "cannot allocate all claims") -> None:
    await cluster.until(lambda: text in str(cluster.status(PODS, name).get("conditions")))


async def test_the_claim_of_a_template_is_freed_when_its_pod_ends(cluster: Cluster) -> None:
    await publish(cluster, "b", devices=[{"name": "only"}])
    entries = [{"name": "c", "resourceClaimTemplateName": "t"}]
    await create_pod(cluster, "first", resourceClaims=entries)
    await cluster.until(lambda: cluster.messages("FailedResourceClaimCreation"))
    await cluster.create(resources.RESOURCECLAIMTEMPLATES, {"metadata": {"name": "t"}, "spec": {"spec": claim_spec()}})
    assert await node_of(cluster, "first") == "b"
    await create_pod(cluster, "second", resourceClaims=entries)
    await wait_refused(cluster, "second")
    await cluster.report(cluster.get(PODS, "first"), "Succeeded")
    assert await node_of(cluster, "second") == "b"
    await cluster.until(lambda: [meta.name(one)[:9] for one in cluster.all(RESOURCECLAIMS)] == ["second-c-"])
    metrics = cluster.metrics.render()
    labels = 'admin_access="false",owner_api_group="",owner_api_kind="Pod",status="success"'
    assert f"dynamic_resource_allocation_resourceclaim_creates_total{{{labels}}} 2" in metrics
    assert 'resource_claims{admin_access="false",allocated="true",source="resource_claim_template"}' in metrics


async def test_a_device_that_fails_to_bind_is_given_back(cluster: Cluster) -> None:
    conditions = {"bindingConditions": ["Attached"], "bindingFailureConditions": ["Broken"]}
    await publish(cluster, "a", devices=[{"name": "slow", **conditions}])
    await create_claiming(cluster, "p", claim_spec())
    await results_of(cluster, "p")
    await publish(cluster, "b", devices=[{"name": "plain"}])
    await cluster.delete(resources.RESOURCESLICES, "a-gpus")
    broken = {"type": "Broken", "status": "True", "reason": "Test", "message": ""}
    broken["lastTransitionTime"] = "2030-01-01T00:00:00Z"
    devices = [{"driver": DRIVER, "pool": "a", "device": "slow", "conditions": [broken]}]
    await cluster.patch(RESOURCECLAIMS, "p", {"status": {"devices": devices}}, "status")
    assert await node_of(cluster, "p") == "b"
    failures = f'allocations_total{{driver="{DRIVER}",profile="default-scheduler",status="failure"}} 1'
    assert failures in cluster.scheduler_metrics.render()


async def test_partitions_share_counters_and_claims_share_capacity(cluster: Cluster) -> None:
    def partition(name: str, memory: str) -> Object:
        return {"name": name, "consumesCounters": [{"counterSet": "card", "counters": {"memory": {"value": memory}}}]}

    counters = [{"name": "card", "counters": {"memory": {"value": "8Gi"}}}]
    await publish(cluster, "a", "counters", 2, sharedCounters=counters)
    partitions = [partition("whole", "8Gi"), partition("left", "4Gi"), partition("right", "4Gi")]
    await publish(cluster, "a", "gpus", 2, devices=partitions)
    await create_claiming(cluster, "halves", claim_spec(count=2))
    assert [one["device"] for one in await results_of(cluster, "halves")] == ["left", "right"]

    policy = {"default": "2Gi", "validRange": {"min": "2Gi", "step": "2Gi"}}
    capacity = {"memory": {"value": "8Gi", "requestPolicy": policy}}
    await publish(cluster, "b", devices=[{"name": "shared", "allowMultipleAllocations": True, "capacity": capacity}])
    for name in ("one", "two"):
        await create_claiming(cluster, name, claim_spec(capacity={"requests": {"memory": "3Gi"}}))
        assert [one["consumedCapacity"] for one in await results_of(cluster, name)] == [{"memory": "4Gi"}]
    await create_claiming(cluster, "late", claim_spec())
    await wait_refused(cluster, "late")


async def test_an_extended_resource_is_claimed_and_a_taint_evicts_its_pod(cluster: Cluster) -> None:
    await publish(cluster, "b", devices=[{"name": "one"}, {"name": "two"}])
    limits = {"example.com/gpu": "1", "deviceclass.resource.kubernetes.io/gpu": "1"}
    await create_pod(cluster, "p", {"resources": {"limits": limits}})
    assert await node_of(cluster, "p") == "b"
    assert len(await results_of(cluster, device_claims.known_names(cluster.get(PODS, "p"))[0])) == 2
    rule = {"deviceSelector": {"device": "two"}, "taint": {"key": "example.com/hot", "effect": "NoExecute"}}
    await cluster.create(resources.DEVICETAINTRULES, {"metadata": {"name": "hot"}, "spec": rule})
    await cluster.until(lambda: meta.is_being_deleted(cluster.get(PODS, "p")))


async def test_a_quota_on_an_extended_resource_counts_each_device_of_its_class_once(cluster: Cluster) -> None:
    hard = {"requests.example.com/gpu": "3", "requests.deviceclass.resource.kubernetes.io/gpu": "9"}

    async def wait_used(count: str) -> None:
        await cluster.until(lambda: cluster.status(RESOURCEQUOTAS, "q").get("used") == dict.fromkeys(hard, count))

    await cluster.create(RESOURCEQUOTAS, {"metadata": {"name": "q"}, "spec": {"hard": hard}})
    await wait_used("0")
    await publish(cluster, "b", devices=[{"name": "one"}, {"name": "two"}])
    await create_pod(cluster, "p", {"resources": {"limits": {"example.com/gpu": "2"}}})
    await node_of(cluster, "p")
    await wait_used("2")

    # The pod has paid for the claim that the scheduler made, and not for a copy of it.
    (made,) = await cluster.until(lambda: cluster.all(RESOURCECLAIMS))
    copied = {name: made["metadata"][name] for name in ("annotations", "ownerReferences")}
    with pytest.raises(ApiError, match=r"exceeded quota: q, requested: requests\.example\.com/gpu=2"):
        await cluster.create(RESOURCECLAIMS, {"metadata": {"name": "copy", **copied}, "spec": made["spec"]})
    await cluster.create(RESOURCECLAIMS, {"metadata": {"name": "own"}, "spec": claim_spec()})
    await wait_used("3")
    await cluster.delete(RESOURCECLAIMS, "own")
    await wait_used("2")


async def test_a_quota_counts_devices_and_a_failing_selector_is_named(cluster: Cluster) -> None:
    name = "gpu.deviceclass.resource.k8s.io/devices"
    await cluster.create(resources.RESOURCEQUOTAS, {"metadata": {"name": "q"}, "spec": {"hard": {name: "2"}}})
    await cluster.until(lambda: cluster.status(resources.RESOURCEQUOTAS, "q").get("used") == {name: "0"})
    with pytest.raises(ApiError, match="exceeded quota"):
        await cluster.create(RESOURCECLAIMS, {"metadata": {"name": "greedy"}, "spec": claim_spec(count=3)})
    await publish(cluster, "a", devices=[{"name": "one"}])
    selectors = [{"cel": {"expression": f"device.attributes['{DRIVER}'].missing"}}]
    await create_claiming(cluster, "p", claim_spec(selectors=selectors))
    await wait_refused(cluster, "p", "/one: CEL runtime error: no such key: missing. consider using CEL optional")


async def test_a_scheduler_reads_no_objects_of_plugins_until_a_pod_needs_them(tmp_path: Path) -> None:
    async with running(tmp_path, "serviceaccount") as cluster:
        await cluster.until(lambda: cluster.get(resources.SERVICEACCOUNTS, "default"))
        cluster.start_scheduler()
        await create_pod(cluster, "plain")
        await wait_refused(cluster, "plain", "Unschedulable")
        assert not [path for path in cluster.read_paths if "resource.k8s.io" in path or "/csi" in path]
        await create_pod(cluster, "stored", volumes=[{"name": "v", "csi": {"driver": "disk.test"}}])
        await wait_refused(cluster, "stored", "Unschedulable")
        assert "/apis/storage.k8s.io/v1/csinodes" in cluster.read_paths
