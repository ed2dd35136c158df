"""Indexed jobs whose indexes fail each for itself, and those that are done before all are."""

import pytest

from kubette.apimachinery import timestamps
from kubette.apimachinery.objects import Object
from kubette.kube_controller_manager.job import controller, per_index, plan
from unit.kube_controller_manager.test_workloads import NOW, job, worker


def indexed(**spec: object) -> Object:
    return job(completionMode="Indexed", backoffLimit=2**31 - 1, **spec)


def failed(uid: str, index: int, count: int = 0, code: int = 1) -> Object:
    pod = worker(uid, "Failed", index=index)
    pod["metadata"]["annotations"][per_index.FAILURES] = str(count)
    terminated = {"exitCode": code, "finishedAt": timestamps.format_time(NOW)}
    pod["status"]["containerStatuses"] = [{"name": "c", "state": {"terminated": terminated}}]
    return pod


def decided(obj: Object, *pods: Object, after_s: float = 0) -> plan.Plan:
    return plan.plan_job(obj, pods, True, NOW + after_s)


def condition(found: plan.Plan) -> tuple[str, str, str]:
    assert found.status is not None
    last = found.status["conditions"][-1]
    return last["type"], last["reason"], last["message"]


def test_an_index_out_of_tries_ends_the_job_only_when_the_others_are_done() -> None:
    obj = indexed(backoffLimitPerIndex=0)
    found = decided(obj, failed("a", 1), worker("b", "Running", index=0))
    assert found.status is not None
    assert (found.status["failedIndexes"], found.create) == ("1", [2])
    assert [p["metadata"]["uid"] for p in found.release] == ["a"]
    last = decided(obj, failed("a", 1), worker("b", "Succeeded", index=0), worker("c", "Succeeded", index=2))
    assert condition(last) == ("FailureTarget", "FailedIndexes", "Job has failed indexes")
    assert last.status is not None
    assert (last.status["completedIndexes"], last.status["failedIndexes"]) == ("0,2", "1")


def test_the_next_try_waits_and_carries_the_count_on() -> None:
    obj = indexed(backoffLimitPerIndex=2, completions=1, parallelism=1)
    early = decided(obj, failed("a", 0, count=1), after_s=5)
    assert (early.create, early.release) == ([], [])  # the pod that knows the count is kept
    assert early.check_after_s == pytest.approx(15)
    late = decided(obj, failed("a", 0, count=1), after_s=21)
    assert (late.create, late.failures) == ([0], {0: (2, 0)})
    obj["spec"]["template"] = {"metadata": {}, "spec": {"containers": [{"name": "c"}]}}
    assert controller.new_pod(obj, 0, late.failures)["metadata"]["annotations"][per_index.FAILURES] == "2"
    replaced = decided(obj, failed("a", 0, count=1), worker("b", "Running", index=0))
    assert [p["metadata"]["uid"] for p in replaced.release] == ["a"]


def test_too_many_failed_indexes_end_the_job_at_once() -> None:
    obj = indexed(backoffLimitPerIndex=0, maxFailedIndexes=0)
    found = decided(obj, failed("a", 1), worker("b", "Running", index=0))
    assert condition(found)[1] == "MaxFailedIndexesExceeded"
    assert [p["metadata"]["uid"] for p in found.delete] == ["b"]


def test_a_rule_fails_an_index_before_its_limit_or_spares_it() -> None:
    rules = [
        {"action": "FailIndex", "onExitCodes": {"operator": "In", "values": [42]}},
        {"action": "Ignore", "onExitCodes": {"operator": "In", "values": [7]}},
    ]
    obj = indexed(backoffLimitPerIndex=5, podFailurePolicy={"rules": rules})
    found = decided(obj, failed("a", 0, code=42), failed("b", 1, code=7), after_s=11)
    assert found.status is not None
    assert found.status["failedIndexes"] == "0"
    assert found.failures == {1: (0, 1), 2: (0, 0)}


@pytest.mark.parametrize(
    ("rule", "is_met"),
    [
        ({"succeededIndexes": "0"}, True),
        ({"succeededIndexes": "0-1"}, False),
        ({"succeededIndexes": "0-1", "succeededCount": 1}, True),
        ({"succeededCount": 1}, True),
        ({"succeededCount": 2}, False),
    ],
)
def test_a_success_policy_says_when_it_is_enough(rule: Object, is_met: bool) -> None:
    obj = indexed(successPolicy={"rules": [{"succeededIndexes": "2"}, rule]})
    found = decided(obj, worker("a", "Succeeded", index=0), worker("b", "Running", index=1))
    assert [p["metadata"]["uid"] for p in found.delete] == (["b"] if is_met else [])
    if is_met:
        assert condition(found) == ("SuccessCriteriaMet", "SuccessPolicy", "Matched rules at index 1")


def test_a_pod_that_is_not_needed_is_no_failure() -> None:
    found = decided(job(suspend=True), worker("a", "Running"))
    assert ([p["metadata"]["uid"] for p in found.discard], found.delete) == (["a"], [])


def test_a_replacement_waits_for_the_end_only_where_the_job_says_so() -> None:
    leaving = worker("a", "Running")
    leaving["metadata"]["deletionTimestamp"] = timestamps.format_time(NOW)
    assert len(decided(job(parallelism=1, completions=1), leaving, after_s=60).create) == 1
    assert decided(job(parallelism=1, completions=1, podReplacementPolicy="Failed"), leaving, after_s=60).create == []
