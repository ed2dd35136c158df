"""Responses have the unset fields that Go writes, and sending those fields back changes nothing."""

import pytest

from harness.kube_api import api_in_process

CORE = "/api/v1/namespaces/default"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
EVENTS = "/apis/events.k8s.io/v1/namespaces/default/events"
APPLY = "application/apply-patch+yaml"
CONTAINER = {"name": "c", "image": "a", "livenessProbe": {"grpc": {"port": 80}}}
TEMPLATE = {
    "metadata": {"labels": {"a": "b"}},
    "spec": {"containers": [CONTAINER], "volumes": [{"name": "v", "projected": {}}]},
}
DEPLOYMENT = {"metadata": {"name": "a"}, "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": TEMPLATE}}
EVENT = {
    "apiVersion": "events.k8s.io/v1",
    "kind": "Event",
    "metadata": {"name": "a"},
    "eventTime": "2026-01-01T00:00:00.000000Z",
    "regarding": {"kind": "Pod", "namespace": "default", "name": "a"},
    "reportingController": "a",
    "reportingInstance": "a",
    "action": "Binding",
    "reason": "Scheduled",
    "type": "Normal",
}


@pytest.fixture
async def api(tmp_path):
    async with api_in_process.serving(tmp_path) as served:
        yield served


async def test_an_event_has_all_its_times_in_both_groups(api):
    made = (await api("POST", EVENTS, EVENT)).body
    assert (made["deprecatedFirstTimestamp"], made["deprecatedSource"]) == (None, {})
    [listed] = (await api("GET", f"{CORE}/events")).body["items"]
    assert (listed["firstTimestamp"], listed["lastTimestamp"], listed["source"]) == (None, None, {})
    assert listed["eventTime"] == EVENT["eventTime"]


async def test_only_the_list_names_the_kind_of_its_items(api):
    listed = (await api("GET", f"{CORE}/serviceaccounts")).body
    assert listed["kind"] == "ServiceAccountList"
    assert list(listed["items"][0]) == ["metadata"]


async def test_a_status_has_the_counts_and_states_that_its_writer_left_out(api):
    await api("POST", f"{CORE}/pods", {"metadata": {"name": "a"}, "spec": {"containers": [CONTAINER]}})
    status = {"conditions": [{"type": "Ready", "status": "True"}], "containerStatuses": [{"name": "c"}]}
    got = await api("PATCH", f"{CORE}/pods/a/status", {"status": status}, content_type="application/merge-patch+json")
    assert got.body["status"]["conditions"] == [
        {"type": "Ready", "status": "True", "lastProbeTime": None, "lastTransitionTime": None}
    ]
    assert got.body["status"]["containerStatuses"] == [
        {"name": "c", "ready": False, "restartCount": 0, "image": "", "imageID": "", "state": {}, "lastState": {}}
    ]


async def test_an_empty_list_that_go_always_writes_is_null(api):
    role = {"metadata": {"name": "a"}, "rules": []}
    assert (await api("POST", "/apis/rbac.authorization.k8s.io/v1/clusterroles", role)).body["rules"] is None


async def test_sending_back_what_was_read_writes_nothing(api):
    spec = {"selector": {"matchLabels": {"a": "b"}}, "template": TEMPLATE, "volumeClaimTemplates": []}
    cron_job = {
        "schedule": "* * * * *",
        "jobTemplate": {"spec": {"template": {"spec": {**TEMPLATE["spec"], "restartPolicy": "Never"}}}},
    }
    for collection, wanted in (
        ("/apis/apps/v1/namespaces/default/statefulsets", spec),
        ("/apis/batch/v1/namespaces/default/cronjobs", cron_job),
    ):
        made = await api("POST", collection, {"metadata": {"name": "a"}, "spec": wanted})
        assert made.status == 201, made.body
        assert (await api("PUT", f"{collection}/a", made.body)).body == made.body
    assert made.body["spec"]["jobTemplate"]["metadata"] == {}


async def test_a_json_patch_sees_the_object_as_the_client_read_it(api):
    await api("POST", DEPLOYMENTS, DEPLOYMENT)
    patch = [{"op": "replace", "path": "/spec/template/spec/containers/0/livenessProbe/grpc/service", "value": "web"}]
    patch.append({"op": "test", "path": "/spec/template/spec/volumes/0/projected/sources", "value": None})
    got = await api("PATCH", f"{DEPLOYMENTS}/a", patch, content_type="application/json-patch+json")
    assert got.status == 200, got.body


async def test_templates_have_a_null_creation_timestamp_before_1_34(tmp_path, monkeypatch):
    monkeypatch.setenv("KUBETTE_KUBERNETES_VERSION", "v1.33.0")
    async with api_in_process.serving(tmp_path) as api:
        made = (await api("POST", DEPLOYMENTS, DEPLOYMENT)).body
    assert made["spec"]["template"]["metadata"] == {"labels": {"a": "b"}, "creationTimestamp": None}


async def test_an_apply_conflicts_with_the_author_of_an_event_only_in_the_authors_group(api):
    await api("POST", EVENTS, EVENT | {"note": "first"}, query={"fieldManager": "author"})
    applied = {"apiVersion": "events.k8s.io/v1", "kind": "Event", "metadata": {"name": "a"}, "note": "other"}
    got = await api("PATCH", f"{EVENTS}/a", applied, content_type=APPLY, query={"fieldManager": "other"})
    assert got.body["message"] == 'Apply failed with 1 conflict: conflict with "author" using events.k8s.io/v1: .note'
    applied = {"apiVersion": "v1", "kind": "Event", "metadata": {"name": "a"}, "type": "Normal", "count": 2}
    got = await api("PATCH", f"{CORE}/events/a", applied, content_type=APPLY, query={"fieldManager": "other"})
    assert [entry["manager"] for entry in got.body["metadata"]["managedFields"]] == ["other"]
