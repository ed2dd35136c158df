"""The API server writes unset fields as Go does. Controllers neither write again nor replace pods because of them."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api.controllers_in_process import Cluster, running
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.client.resources import (
    CONTROLLERREVISIONS,
    CRONJOBS,
    DAEMONSETS,
    DEPLOYMENTS,
    HORIZONTALPODAUTOSCALERS,
    JOBS,
    NAMESPACES,
    NODES,
    PODDISRUPTIONBUDGETS,
    PODS,
    RESOURCEQUOTAS,
    SERVICEACCOUNTS,
    SERVICES,
    STATEFULSETS,
    Resource,
)

pytestmark = pytest.mark.slow


def named(name: str, **fields: Any) -> Object:
    return {"metadata": {"name": name}, **fields}


def pod(name: str, cpu: str = "1", **spec: Any) -> Object:
    return named(
        name, spec={"containers": [{"name": "c", "image": "x", "resources": {"requests": {"cpu": cpu}}}], **spec}
    )


CONTROLLERS = (
    *(
        "serviceaccount",
        "deployment",
        "replicaset",
        "statefulset",
        "daemonset",
        "job",
        "cronjob",
        "disruption",
        "resourcequota",
    ),
    *(
        "endpoint",
        "endpointslice",
        "endpointslicemirroring",
        "horizontalpodautoscaling",
        "persistentvolume-binder",
        "clusterrole-aggregation",
    ),
)
QUEUES = (
    "deployment",
    "replicaset",
    "statefulset",
    "daemonset",
    "job",
    "cronjob",
    "disruption",
    "endpoint",
    "endpoint_slice",
    "horizontalpodautoscaler",
)
ANY_NODE = [{"operator": "Exists"}]


def workload(name: str, **spec: Any) -> Object:
    """Its template has each kind of field that the API server fills in."""
    limit = {"name": "LIMIT", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}}
    probe = {"httpGet": {"port": 80, "httpHeaders": [{"name": "Empty"}]}}
    container = {
        "name": "c",
        "image": "x",
        "env": [limit],
        "readinessProbe": probe,
        "lifecycle": {"preStop": {"sleep": {}}},
    }
    volumes = [{"name": "nothing", "projected": {}}]
    template = {
        "metadata": {"labels": {"app": name}},
        "spec": {"containers": [container], "volumes": volumes, "tolerations": ANY_NODE},
    }
    return named(name, spec={"selector": {"matchLabels": {"app": name}}, "template": template, **spec})


def without_zero_fields(value: Any) -> Any:
    if isinstance(value, list):
        return [without_zero_fields(item) for item in value]
    if not isinstance(value, dict):
        return value
    zeros = {"resources": {}, "divisor": "0", "sources": None, "seconds": 0, "value": ""}
    return {name: without_zero_fields(item) for name, item in value.items() if name not in zeros or item != zeros[name]}


async def until_synced(cluster: Cluster, *queues: str) -> None:
    """Wait until each work queue has been used and is idle."""

    def is_idle(queue: str) -> bool:
        shown = dict(line.rsplit(" ", 1) for line in cluster.metrics.render().splitlines() if line)
        added = shown.get(f'workqueue_adds_total{{name="{queue}"}}', "0")
        return added != "0" and added == shown.get(f'workqueue_work_duration_seconds_count{{name="{queue}"}}')

    async with asyncio.timeout(20):
        while not all(map(is_idle, queues)):
            await cluster.client.get(NAMESPACES, "", "default")


@pytest.mark.parametrize("resource", [STATEFULSETS, DAEMONSETS], ids=lambda resource: resource.kind)
async def test_a_revision_that_was_stored_without_unset_fields_still_matches(
    tmp_path: Path, resource: Resource
) -> None:
    queue = resource.kind.lower()
    async with running(tmp_path, "serviceaccount", queue) as cluster:
        await cluster.create(NODES, named("n"))
        await cluster.create(resource, workload("w"))
        [first] = await cluster.until(lambda: cluster.all(PODS))
        await cluster.report(first)
        [revision] = await cluster.until(lambda: cluster.all(CONTROLLERREVISIONS))

        await cluster.start_controllers("serviceaccount")
        stored = without_zero_fields(revision)
        assert stored != revision
        del stored["metadata"]["resourceVersion"]
        await cluster.delete(CONTROLLERREVISIONS, meta.name(revision))
        await cluster.create(CONTROLLERREVISIONS, stored)
        cluster.writes.clear()
        await cluster.start_controllers(queue)
        await until_synced(cluster, queue)
        assert [write for write in cluster.writes if not write.endswith("/status")] == []


async def test_restarted_controllers_write_nothing(tmp_path: Path) -> None:
    async with running(tmp_path, *CONTROLLERS) as cluster:
        await cluster.create(NODES, named("n"))
        await cluster.until(lambda: cluster.get(SERVICEACCOUNTS, "default"))
        for resource in (DEPLOYMENTS, STATEFULSETS, DAEMONSETS):
            await cluster.create(resource, workload(resource.resource))
        await cluster.create(DEPLOYMENTS, workload("idle", replicas=0))
        job = {"template": pod("p", restartPolicy="Never")}
        await cluster.create(JOBS, named("running", spec=job))
        await cluster.create(JOBS, named("suspended", spec={**job, "suspend": True}))
        await cluster.create(CRONJOBS, named("yearly", spec={"schedule": "@yearly", "jobTemplate": {"spec": job}}))
        for app in ("deployments", "idle"):
            await cluster.create(SERVICES, named(app, spec={"selector": {"app": app}, "ports": [{"port": 80}]}))
            await cluster.create(
                PODDISRUPTIONBUDGETS, named(app, spec={"selector": {"matchLabels": {"app": app}}, "minAvailable": 1})
            )
        await cluster.create(
            SERVICES, named("portless", spec={"selector": {"app": "deployments"}, "clusterIP": "None"})
        )
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "idle"}
        await cluster.create(HORIZONTALPODAUTOSCALERS, named("idle", spec={"scaleTargetRef": target, "maxReplicas": 2}))
        await cluster.create(RESOURCEQUOTAS, named("q", spec={"hard": {"services": "9"}}))
        for one in await cluster.until(lambda: len(cluster.all(PODS)) == 4 and cluster.all(PODS)):
            await cluster.report(one)

        # A restart finishes what was still to do. After a few, there must be nothing left.
        for _ in range(5):
            cluster.writes.clear()
            await cluster.start_controllers(*CONTROLLERS)
            await until_synced(cluster, *QUEUES)
            writes = [write for write in cluster.writes if "/events" not in write]
            if not writes:
                break
        assert writes == []


async def test_editing_the_schedule_of_a_cron_job_starts_no_run_at_once(tmp_path: Path) -> None:
    async with running(tmp_path, "cronjob") as cluster:
        job = {"template": pod("p", restartPolicy="Never")}
        for name in ("edited", "witness"):
            await cluster.create(CRONJOBS, named(name, spec={"schedule": "0 0 31 2 *", "jobTemplate": {"spec": job}}))
        await cluster.patch(CRONJOBS, "edited", {"status": {"lastScheduleTime": "2020-01-01T00:00:00Z"}}, "status")
        await cluster.patch(CRONJOBS, "witness", {"status": {"lastScheduleTime": "2020-01-01T00:00:00Z"}}, "status")
        await cluster.start_controllers("cronjob")
        await until_synced(cluster, "cronjob")
        for name in ("edited", "witness"):
            await cluster.patch(CRONJOBS, name, {"spec": {"schedule": "@yearly"}})
        await cluster.patch(CRONJOBS, "witness", {"metadata": {"labels": {"touched": "yes"}}})
        await cluster.until(lambda: cluster.status(CRONJOBS, "witness").get("active"))
        assert not cluster.status(CRONJOBS, "edited").get("active")
