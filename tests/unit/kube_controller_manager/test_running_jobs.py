"""Jobs and CronJobs, through their real controllers and the API server."""

import time
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api.controllers_in_process import Cluster, running
from kubette.apimachinery import meta, timestamps
from kubette.apimachinery.objects import Object
from kubette.client.resources import CRONJOBS, JOBS, PODS
from kubette.component_base import version
from kubette.kube_controller_manager.job.tracking import FINALIZER

pytestmark = pytest.mark.slow


def job(**spec: Any) -> Object:
    pod = {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}
    return {"metadata": {"name": "j"}, "spec": {"template": {"spec": pod}, **spec}}


async def started(cluster: Cluster, count: int = 1, **spec: Any) -> list[Object]:
    await cluster.create(JOBS, job(**spec))
    await cluster.until(lambda: len(cluster.all(PODS)) == count and cluster.status(JOBS, "j").get("active") == count)
    return cluster.all(PODS)


async def test_a_job_adopts_an_orphan_and_releases_a_pod_that_no_longer_matches(tmp_path: Path) -> None:
    async with running(tmp_path, "job") as cluster:
        (pod,) = await started(cluster)
        name = meta.name(pod)
        orphaned = await cluster.patch(PODS, name, {"metadata": {"ownerReferences": None}})

        def is_adopted() -> bool:
            seen = cluster.get(PODS, name)
            is_newer = int(meta.resource_version(seen)) > int(meta.resource_version(orphaned))
            return is_newer and meta.controller_of(seen) is not None

        await cluster.until(is_adopted)
        assert meta.finalizers(cluster.get(PODS, name)) == [FINALIZER]
        await cluster.patch(PODS, name, {"metadata": {"labels": None}})
        await cluster.until(lambda: len(cluster.all(PODS)) == 2 and meta.controller_of(cluster.get(PODS, name)) is None)
        assert meta.finalizers(cluster.get(PODS, name)) == []


async def test_a_pod_that_no_job_will_count_loses_its_finalizer(tmp_path: Path) -> None:
    async with running(tmp_path, "job") as cluster:
        await started(cluster)
        earlier_job = {"apiVersion": "batch/v1", "kind": "Job", "name": "j", "uid": "earlier", "controller": True}
        for name, owners in (("ownerless", []), ("of-an-earlier-job", [earlier_job])):
            metadata = {"name": name, "finalizers": [FINALIZER], "ownerReferences": owners}
            await cluster.create(PODS, {"metadata": metadata, "spec": job()["spec"]["template"]["spec"]})
        await cluster.until(lambda: [bool(meta.finalizers(pod)) for pod in cluster.all(PODS)] == [True, False, False])
        await cluster.delete(JOBS, "j", propagation_policy="Background")
        await cluster.until(lambda: not any(map(meta.finalizers, cluster.all(PODS))))


@pytest.mark.parametrize(("release", "keeps_start_time"), [("v1.34.3", True), ("v1.36.2", False)])
async def test_suspending_clears_the_start_time_from_1_36_on(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, release: str, keeps_start_time: bool
) -> None:
    monkeypatch.setenv(version.VARIABLE, release)
    async with running(tmp_path, "job") as cluster:
        await started(cluster)
        await cluster.patch(JOBS, "j", {"spec": {"suspend": True}})
        await cluster.until(lambda: meta.is_condition_true(cluster.get(JOBS, "j"), "Suspended"))
        assert ("startTime" in cluster.status(JOBS, "j")) == keeps_start_time
        await cluster.patch(JOBS, "j", {"spec": {"suspend": False}})
        await cluster.until(lambda: cluster.status(JOBS, "j").get("active") == 1)
        assert "startTime" in cluster.status(JOBS, "j")
        assert "failed" not in cluster.status(JOBS, "j")


async def test_a_deleted_pod_is_a_failure_whose_back_off_outlives_it(tmp_path: Path) -> None:
    async with running(tmp_path, "job") as cluster:
        (pod,) = await started(cluster)
        await cluster.delete(PODS, meta.name(pod))
        await cluster.until(lambda: cluster.status(JOBS, "j").get("failed") == 1)
        assert "active" not in cluster.status(JOBS, "j")


async def test_the_pods_that_a_failing_job_stops_count_as_failed(tmp_path: Path) -> None:
    async with running(tmp_path, "job") as cluster:
        first, second, _ = await started(
            cluster, 3, completionMode="Indexed", completions=3, parallelism=3, backoffLimit=0
        )
        await cluster.report(first, "Succeeded")
        await cluster.report(second, "Failed")
        await cluster.until(lambda: meta.is_condition_true(cluster.get(JOBS, "j"), "Failed"))
        status = cluster.status(JOBS, "j")
        assert (status["succeeded"], status["completedIndexes"], status["failed"]) == (1, "0", 2)
        await cluster.until(lambda: cluster.messages("BackoffLimitExceeded"))
        finished = (
            'job_controller_jobs_finished_total{completion_mode="Indexed",reason="BackoffLimitExceeded",'
            'result="failed"} 1'
        )
        assert finished in cluster.metrics.render()


async def test_a_pod_that_is_refused_is_not_active(tmp_path: Path) -> None:
    async with running(tmp_path, "job") as cluster:
        refused = job()
        refused["spec"]["template"]["spec"]["serviceAccountName"] = "missing"
        await cluster.create(JOBS, refused)
        await cluster.until(lambda: cluster.messages("FailedCreate") and cluster.status(JOBS, "j").get("startTime"))
        assert "active" not in cluster.status(JOBS, "j")


async def test_a_cron_job_tells_of_a_missing_job_and_of_one_that_it_did_not_start(tmp_path: Path) -> None:
    async with running(tmp_path, "cronjob") as cluster:
        spec = {"schedule": "@every 1h30m", "jobTemplate": {"spec": job()["spec"]}}
        cron_job = await cluster.create(CRONJOBS, {"metadata": {"name": "c"}, "spec": spec})
        overdue = {"lastScheduleTime": timestamps.format_time(time.time() - 6000)}
        await cluster.patch(CRONJOBS, "c", {"status": overdue}, "status")
        (active,) = await cluster.until(lambda: cluster.status(CRONJOBS, "c").get("active"))
        await cluster.delete(JOBS, active["name"], propagation_policy="Background")
        assert await cluster.until(lambda: cluster.messages("MissingJob")) == [
            f"Active job went missing: {active['name']}"
        ]
        assert cluster.messages("UnexpectedJob") == []
        by_hand = job()
        by_hand["metadata"]["ownerReferences"] = [meta.controller_reference(cron_job, "batch/v1", "CronJob")]
        await cluster.create(JOBS, by_hand)
        await cluster.until(lambda: cluster.messages("UnexpectedJob") and "active" not in cluster.status(CRONJOBS, "c"))


@pytest.mark.parametrize(
    ("release", "reasons"),
    [
        ("v1.30.3", {"Complete": None}),
        ("v1.31.4", {"SuccessCriteriaMet": "CompletionsReached", "Complete": "CompletionsReached"}),
    ],
)
async def test_a_job_announces_its_success_from_1_31_on(tmp_path, monkeypatch, release, reasons):
    monkeypatch.setenv(version.VARIABLE, release)
    async with running(tmp_path, "job") as cluster:
        (pod,) = await started(cluster)
        await cluster.report(pod, "Succeeded")
        await cluster.until(lambda: meta.is_condition_true(cluster.get(JOBS, "j"), "Complete"))
        assert {one["type"]: one.get("reason") for one in cluster.status(JOBS, "j")["conditions"]} == reasons


@pytest.mark.parametrize(("release", "condition"), [("v1.30.3", "Failed"), ("v1.31.4", "FailureTarget")])
async def test_a_job_fails_only_after_its_pods_have_ended_from_1_31_on(tmp_path, monkeypatch, release, condition):
    monkeypatch.setenv(version.VARIABLE, release)
    async with running(tmp_path, "job") as cluster:
        _, lasting = pair = await started(cluster, 2, parallelism=2, backoffLimit=0)
        await cluster.patch(PODS, meta.name(lasting), {"metadata": {"finalizers": [FINALIZER, "a.test/hold"]}})
        await cluster.report(pair[0], "Failed")
        await cluster.until(lambda: cluster.status(JOBS, "j").get("failed") == 2)
        assert [one["type"] for one in cluster.status(JOBS, "j")["conditions"]] == [condition]
