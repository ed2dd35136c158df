"""Who may say what in an event: little is asked in the core group, all of it in events.k8s.io."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api import api_in_process
from harness.kube_api.api_in_process import Api

OLD, NEW = "/api/v1/namespaces/default/events", "/apis/events.k8s.io/v1/namespaces/default/events"
WHOLE = {
    "metadata": {"name": "a"},
    "eventTime": "2026-01-01T00:00:00.000000Z",
    "reportingController": "example.com/robot",
    "reportingInstance": "robot-1",
    "action": "Moving",
    "reason": "Moved",
    "regarding": {"kind": "Pod", "name": "web", "namespace": "default"},
    "type": "Normal",
}


@pytest.fixture
async def api(tmp_path: Path) -> AsyncIterator[Api]:
    async with api_in_process.serving(tmp_path) as server:
        yield server


def fields(answer: Any) -> list[str]:
    assert answer.status == 422, answer.body
    return [f"{cause['field']}: {cause['message']}" for cause in answer.body["details"]["causes"]]


async def test_events_of_old_need_no_more_than_their_object(api: Api) -> None:
    event = {"metadata": {"name": "a"}, "involvedObject": {"kind": "Pod", "name": "web", "namespace": "default"}}
    assert (await api("POST", OLD, event)).status == 201
    with_time = event | {
        "eventTime": WHOLE["eventTime"],
        "action": "x" * 129,
        "reason": "Moved",
        "reportingInstance": "r",
    }
    assert [text.partition(":")[0] for text in fields(await api("POST", OLD, with_time))] == [
        "reportingComponent"
    ] * 3 + ["action"]


async def test_the_core_group_takes_any_name(api: Api) -> None:
    event = {
        "metadata": {"generateName": "Web_"},
        "involvedObject": {"kind": "Pod", "name": "web", "namespace": "default"},
    }
    assert (await api("POST", OLD, event)).status == 201
    answer = await api("POST", NEW, WHOLE | {"metadata": {"generateName": "Web_", "finalizers": ["mine"]}})
    assert [text.partition(":")[0] for text in fields(answer)] == [
        "metadata.generateName",
        "metadata.name",
        "metadata.finalizers[0]",
    ]
    assert answer.body["message"].startswith('Event "Web_')


async def test_new_events_are_whole(api: Api) -> None:
    assert (await api("POST", NEW, WHOLE)).status == 201
    event = {name: value for name, value in WHOLE.items() if name not in ("eventTime", "type")} | {
        "deprecatedCount": 1,
        "series": {"count": 1},
    }
    assert fields(await api("POST", NEW, event)) == [
        'series.count: Invalid value: "": should be at least 2',
        "series.lastObservedTime: Required value",
        "eventTime: Required value",
        'type: Invalid value: "": has invalid value: ',
        'count: Invalid value: "": needs to be unset',
    ]


async def test_of_a_new_event_only_the_series_changes(api: Api) -> None:
    assert (await api("POST", NEW, WHOLE)).status == 201
    kept = (await api("GET", f"{NEW}/a")).body
    series = {"count": 2, "lastObservedTime": WHOLE["eventTime"]}
    assert (await api("PUT", f"{NEW}/a", kept | {"series": series})).status == 200
    kept = (await api("GET", f"{NEW}/a")).body
    assert fields(await api("PUT", f"{NEW}/a", kept | {"note": "again"})) == [
        'message: Invalid value: "again": field is immutable'
    ]
