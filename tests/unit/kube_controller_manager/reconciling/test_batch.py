"""Jobs and CronJobs over time."""

import pytest

from harness.kube_api.control_plane_in_process import START, at, owned_by, template
from kubette.apimachinery import meta

BATCH_S = 0.5


def job(**fields):
    return {"template": template(restartPolicy="Never"), **fields}


def exited(code, name="main"):
    return {"phase": "Failed", "containerStatuses": [{"name": name, "state": {"terminated": {"exitCode": code}}}]}


def report_pending(plane, **status):
    [name] = [meta.name(pod) for pod in plane.all("po") if pod["status"]["phase"] == "Pending"]
    plane.report("po", name, **status)
    plane.advance(BATCH_S)
    return name


def test_a_refused_pod_is_tried_again_after_a_second_and_at_least_once_a_minute(plane):
    plane.start("job")
    plane.refused["POST /api/v1/pods"] = 403
    plane.create("jobs", spec=job())
    plane.advance(0.9)
    assert len(plane.reasons()) <= 2  # The Job's own new status causes a second sync.
    plane.advance(200)
    plane.recover(60)
    assert len(plane.names("po")) == 1


def test_a_completed_job_is_counted_and_deleted_after_its_time_to_live(plane):
    plane.start("job", "ttl-after-finished")
    plane.create("jobs", spec=job(ttlSecondsAfterFinished=10))
    report_pending(plane, phase="Succeeded")
    assert plane.reasons() == ["SuccessfulCreate", "Completed"]
    assert plane.counts("jobs") == {"succeeded": 1}
    assert plane.metrics("job_controller_jobs_finished_total") == {
        "{completion_mode=NonIndexed,reason=CompletionsReached,result=succeeded}": 1
    }
    assert plane.metrics("job_controller_job_pods_finished_total") == {
        "{completion_mode=NonIndexed,result=succeeded}": 1
    }
    for name in ("syncs_total", "sync_duration_seconds_count"):
        assert (
            plane.metrics(f"job_controller_job_{name}")[
                "{action=pods_created,completion_mode=NonIndexed,result=success}"
            ]
            == 1
        )
    plane.change("jobs", ttlSecondsAfterFinished=20)
    plane.advance_to(19.9)
    assert plane.terminating("jobs") == []
    plane.advance_to(20.1)
    assert meta.finalizers(plane.get("jobs")) == ["foregroundDeletion"]


def test_the_deadline_of_a_job_counts_from_its_resumption(plane):
    plane.start("job")
    plane.create("jobs", spec=job(activeDeadlineSeconds=10))
    plane.change("jobs", suspend=True)
    plane.advance_to(20)
    assert plane.reasons() == ["SuccessfulCreate", "SuccessfulDelete", "Suspended"]
    assert plane.names("po") == []
    plane.change("jobs", suspend=False)
    plane.advance_to(29.9)
    assert plane.reasons() == ["SuccessfulCreate", "Resumed"]
    assert plane.conditions("jobs") == {"Suspended": "False JobResumed"}
    plane.advance_to(31)
    assert plane.reasons() == ["SuccessfulDelete", "Warning DeadlineExceeded"]
    assert plane.counts("jobs") == {"failed": 1}


def test_restarts_of_containers_count_against_the_backoff_limit(plane):
    plane.start("job")
    plane.create("jobs", spec=job(backoffLimit=3, template=template(restartPolicy="OnFailure")))
    for restarts, failed in [(2, None), (3, "True BackoffLimitExceeded")]:
        report_pending(plane, containerStatuses=[{"name": "main", "restartCount": restarts}])
        assert plane.conditions("jobs").get("Failed") == failed


def test_a_failure_policy_names_the_rule_that_ends_a_job(plane):
    plane.start("job")
    rules = [
        {"action": "FailJob", "onExitCodes": {"containerName": "main", "operator": "NotIn", "values": [1]}},
        {"action": "FailJob", "onPodConditions": [{"type": "Bad", "status": "True"}]},
    ]
    for number, (status, message) in enumerate(
        [
            (
                exited(2),
                "True Container main for pod default/{} failed with exit code 2 matching FailJob rule at index 0",
            ),
            (
                exited(1) | {"conditions": [{"type": "Bad", "status": "True"}]},
                "True Pod default/{} has condition Bad matching FailJob rule at index 1",
            ),
            (exited(0) | {"conditions": [{"type": "Bad", "status": "False"}]}, ""),
            (exited(2, "other"), ""),
        ]
    ):
        plane.create("jobs", f"j{number}", spec=job(podFailurePolicy={"rules": rules}))
        name = report_pending(plane, **status)
        assert plane.conditions("jobs", f"j{number}", "message").get("Failed", "") == message.format(name)


def test_the_next_pod_of_an_index_waits_and_knows_its_index_and_its_failures(plane):
    plane.start("job")
    rules = [{"action": "Ignore", "onExitCodes": {"operator": "In", "values": [2]}}]
    plane.create(
        "jobs",
        spec=job(completionMode="Indexed", completions=1, backoffLimitPerIndex=1, podFailurePolicy={"rules": rules}),
    )
    for code, next_s, pods in [(2, 10, 1), (1, 30, 2)]:
        report_pending(plane, **exited(code))
        plane.advance_to(next_s - 0.1)
        assert len(plane.names("po")) == pods
        plane.advance(BATCH_S)
    pod = plane.get("po", report_pending(plane, **exited(1)))
    assert meta.annotations(pod) == {
        "batch.kubernetes.io/job-completion-index": "0",
        "batch.kubernetes.io/job-index-failure-count": "1",
        "batch.kubernetes.io/job-index-ignored-failure-count": "1",
    }
    assert (pod["metadata"]["generateName"], pod["spec"]["hostname"]) == ("web-0-", "web-0")
    assert [one["name"] for one in pod["spec"]["containers"][0]["env"]] == ["JOB_COMPLETION_INDEX"]
    assert plane.conditions("jobs")["Failed"] == "True FailedIndexes"
    assert plane.counts("jobs") == {"failed": 2}


def start_cron_job(plane, **fields):
    plane.start("cronjob")
    return plane.create("cj", spec={"schedule": "* * * * *", "jobTemplate": {"spec": job()}, **fields})


def runs(*minutes):
    return [f"web-{START // 60 + minute}" for minute in minutes]


def active(plane):
    return [one["name"] for one in plane.status("cj").get("active", ())]


@pytest.mark.parametrize(
    ("policy", "minutes", "reasons"),
    [
        ("Allow", [1, 2], ["SuccessfulCreate"]),
        ("Forbid", [1], ["JobAlreadyActive"]),
        ("Replace", [2], ["SuccessfulDelete", "SuccessfulCreate"]),
    ],
)
def test_the_concurrency_policy_decides_about_a_second_run(plane, policy, minutes, reasons):
    start_cron_job(plane, concurrencyPolicy=policy)
    plane.advance_to(119.9)
    assert plane.reasons() == ["SuccessfulCreate"]
    plane.advance_to(120.2)
    assert plane.names("jobs") == active(plane) == runs(*minutes)
    assert plane.reasons()[: len(reasons)] == reasons
    assert plane.status("cj")["lastScheduleTime"] == at(60 * minutes[-1])


def test_finished_runs_beyond_the_history_limit_are_deleted(plane):
    start_cron_job(plane, successfulJobsHistoryLimit=1)
    conditions = [{"type": kind, "status": "True"} for kind in ("SuccessCriteriaMet", "Complete")]
    for minute in (1, 2):
        plane.advance_to(60 * minute + 1)
        plane.report(
            "jobs", *runs(minute), conditions=conditions, startTime=at(60 * minute), completionTime=at(60 * minute + 1)
        )
    assert plane.reasons() == ["SuccessfulCreate", "SawCompletedJob"] * 2 + ["SuccessfulDelete"]
    assert plane.names("jobs") == runs(2)
    assert plane.status("cj") == {"lastScheduleTime": at(120), "lastSuccessfulTime": at(121)}
    plane.refused["DELETE"] = 403
    plane.change("cj", successfulJobsHistoryLimit=0)
    assert plane.reasons() == ["Warning FailedDelete"]
    plane.change("cj", schedule="*/5 * * * *")
    plane.advance_to(301)
    assert active(plane) == runs(5)


def test_a_resumed_cron_job_makes_up_for_the_last_run_within_its_deadline(plane):
    start_cron_job(plane, suspend=True)
    plane.skip(200 * 60 + 30)
    plane.change("cj", startingDeadlineSeconds=40)
    plane.change("cj", suspend=False, startingDeadlineSeconds=20)
    assert plane.events() == []
    plane.refused["POST"] = 403
    plane.change("cj", startingDeadlineSeconds=40)
    assert plane.events() == ["Warning FailedCreate: Error creating job: refused"]
    plane.recover()
    assert plane.reasons() == ["SuccessfulCreate"]
    plane.skip(200 * 60)
    plane.change("cj", startingDeadlineSeconds=None)
    assert plane.reasons() == ["Warning TooManyMissedTimes", "SuccessfulCreate"]
    assert active(plane) == runs(200, 400)


def test_an_existing_job_counts_as_a_run_only_if_the_cron_job_owns_it(plane):
    owner = owned_by(start_cron_job(plane))
    plane.create("jobs", *runs(1), spec=job())
    plane.create("jobs", *runs(2), owner, spec=job())
    plane.advance_to(121)
    assert active(plane) == runs(2)
    assert plane.reasons() == ["Warning UnexpectedJob"]
