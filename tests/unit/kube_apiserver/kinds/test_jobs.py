"""Jobs and cron jobs: what their policies, indexes and schedules may say."""

import zoneinfo
from typing import Any

import pytest

from harness.kube_api.strategies import complaints, created
from kubette.kube_apiserver.kinds.batch import cron_schedule, indexes

JOB = {"template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "busybox"}]}}}
INDEXED = {"completionMode": "Indexed", "completions": 5}


def job_with(**spec: Any) -> dict[str, Any]:
    return {"spec": JOB | spec}


def test_policies_decide_defaults() -> None:
    plain, per_index = (
        created("jobs", job_with(**spec))["spec"] for spec in ({}, INDEXED | {"backoffLimitPerIndex": 1})
    )
    assert (plain["backoffLimit"], plain["podReplacementPolicy"]) == (6, "TerminatingOrFailed")
    assert per_index["backoffLimit"] == 2**31 - 1
    rule = {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}
    policy = created("jobs", job_with(podFailurePolicy={"rules": [rule]}))["spec"]
    assert policy["podReplacementPolicy"] == "Failed"
    assert policy["podFailurePolicy"]["rules"][0]["onPodConditions"] == [{"type": "DisruptionTarget", "status": "True"}]


@pytest.mark.parametrize(
    ("spec", "complaint"),
    [
        ({"backoffLimitPerIndex": 1}, "spec.backoffLimitPerIndex: Invalid value: 1: requires indexed completion mode"),
        (
            INDEXED | {"maxFailedIndexes": 2},
            "spec.backoffLimitPerIndex: Required value: when maxFailedIndexes is specified",
        ),
        (
            INDEXED | {"backoffLimitPerIndex": 1, "maxFailedIndexes": 6},
            "spec.maxFailedIndexes: Invalid value: 6: must be less than or equal to completions",
        ),
        (
            {"managedBy": "me"},
            'spec.managedBy: Invalid value: "me": must be a domain-prefixed path (such as "acme.io/foo")',
        ),
        (
            {"podFailurePolicy": {"rules": [{"action": "Count"}]}},
            (
                "spec.podFailurePolicy.rules[0]: Invalid value: specifying one of OnExitCodes and "
                "OnPodConditions is required"
            ),
        ),
        (
            {
                "podFailurePolicy": {
                    "rules": [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [2, 1]}}]
                }
            },
            "spec.podFailurePolicy.rules[0].onExitCodes.values: Invalid value: [2,1]: must be ordered",
        ),
        (
            INDEXED | {"successPolicy": {"rules": [{"succeededIndexes": "1-3", "succeededCount": 4}]}},
            "spec.successPolicy.rules[0].succeededCount: Invalid value: 4: "
            "must be less than or equal to 3 (the number of indexes in the specified succeededIndexes field)",
        ),
        (
            {"podReplacementPolicy": "Never"},
            'spec.podReplacementPolicy: Unsupported value: "Never": supported values: "Failed", "TerminatingOrFailed"',
        ),
    ],
)
def test_a_policy_that_makes_no_sense_is_named(spec: dict[str, Any], complaint: str) -> None:
    assert complaints("jobs", job_with(**spec)) == [complaint]


def test_indexes_are_counted() -> None:
    assert indexes.count("0,2-4,9", 10) == 5
    with pytest.raises(ValueError, match="too large index"):
        indexes.count("0-10", 10)


@pytest.mark.parametrize(
    "schedule", ["*/5 * * * *", "0 0 * * sun", "30 4 1,15 jan-mar ?", "@hourly", "@every 1h30m", "5/10 * * * *"]
)
def test_a_schedule_of_cron_is_taken(schedule: str) -> None:
    assert cron_schedule.problems(schedule) == []


@pytest.mark.parametrize(
    ("schedule", "problem"),
    [
        ("0 0 * * 7", "end of range (7) above maximum (6): 7"),
        ("0 0 * *", "expected exactly 5 fields, found 4: [0 0 * *]"),
        ("*/0 * * * *", "step of range should be a positive number: */0"),
        ("sun * * * *", 'failed to parse int from sun: strconv.Atoi: parsing "sun": invalid syntax'),
        ("TZ=UTC 0 0 * * *", "cannot use TZ or CRON_TZ in schedule, use timeZone field instead"),
        ("@reboot", "unrecognized descriptor: @reboot"),
    ],
)
def test_a_schedule_that_never_comes_is_refused(schedule: str, problem: str) -> None:
    assert cron_schedule.problems(schedule) == [problem]


def test_a_zone_must_exist() -> None:
    assert cron_schedule.zone_problems("Europe/Berlin") == []
    assert cron_schedule.zone_problems("Europe/Atlantis") == ["unknown time zone Europe/Atlantis"]
    assert cron_schedule.zone_problems("") == ["timeZone must be nil or non-empty string"]


def test_an_old_name_of_a_zone_is_known_on_a_host_without_zones() -> None:
    zoneinfo.reset_tzpath([])
    zoneinfo.ZoneInfo.clear_cache()
    try:
        assert cron_schedule.zone_problems("US/Eastern") == []
        assert cron_schedule.zone_problems("US") == ["unknown time zone US"]
    finally:
        zoneinfo.reset_tzpath()
