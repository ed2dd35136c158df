"""What becomes of what people write: typed decoding, the four kinds of patches, who owns which field.

The words are upstream's.
"""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api import api_in_process
from harness.kube_api.api_in_process import Answer, Api
from kubette.apimachinery import timestamps
from kubette.apimachinery.objects import Object

MAPS = "/api/v1/namespaces/default/configmaps"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
APPLY, MERGE, STRATEGIC, JSON_PATCH = (
    f"application/{name}"
    for name in ("apply-patch+yaml", "merge-patch+json", "strategic-merge-patch+json", "json-patch+json")
)


@pytest.fixture
async def api(tmp_path: Path) -> AsyncIterator[Api]:
    async with api_in_process.serving(tmp_path) as server:
        yield server


def config_map(name: str = "a", **fields: Any) -> Object:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, **fields}


def deployment(*env: tuple[str, str], **container: Any) -> Object:
    one = {"name": "c", "image": "i", "env": [{"name": name, "value": value} for name, value in env], **container}
    template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [one]}}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web"},
        "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": template},
    }


def container(answer: Answer) -> Object:
    assert answer.status in (200, 201), answer.body
    found: Object = answer.body["spec"]["template"]["spec"]["containers"][0]
    return found


def environment(answer: Answer) -> list[tuple[str, str]]:
    return [(one["name"], one["value"]) for one in container(answer).get("env", [])]


async def apply(api: Api, path: str, obj: Object, manager: str = "x", **query: str) -> Answer:
    return await api("PATCH", path, obj, content_type=APPLY, query={"fieldManager": manager, **query})


async def test_null_in_a_map_or_list_is_the_zero_value_of_its_type(api: Api) -> None:
    made = await api(
        "POST", DEPLOYMENTS, deployment(resources={"limits": {"cpu": None}}, command=[None], livenessProbe=None)
    )
    assert container(made)["resources"] == {"limits": {"cpu": "0"}}
    assert container(made)["command"] == [""]
    assert "livenessProbe" not in container(made)


async def test_a_wrong_type_under_apply_names_object_and_field(api: Api) -> None:
    for obj, path, text in (
        (config_map(data={"port": 80}), f"{MAPS}/a", (
            "(/a; /v1, Kind=ConfigMap): .data.port: expected string, got &value.valueUnstructured{Value:80}"
        )),
        (config_map(data=["x"]), f"{MAPS}/a", "(/a; /v1, Kind=ConfigMap): .data: expected map, got &{[x]}"),
        (config_map(foo=1), f"{MAPS}/a", "(/a; /v1, Kind=ConfigMap): .foo: field not declared in schema"),
        (deployment(tty="yes"), f"{DEPLOYMENTS}/web", (
            '(/web; apps/v1, Kind=Deployment): .spec.template.spec.containers[name="c"].tty: expected '
            'boolean, got &{yes}'
        )),
        (deployment(("a", "1"), ("a", "2")), f"{DEPLOYMENTS}/web", (
            '(/web; apps/v1, Kind=Deployment): .spec.template.spec.containers[name="c"].env: duplicate entries '
            'for key [name="a"]'
        )),
    ):  # fmt: skip
        answer = await apply(api, path, obj, fieldValidation="Ignore")
        assert (answer.status, answer.body["message"]) == (400, f"failed to create typed patch object {text}")
    answer = await apply(api, f"{DEPLOYMENTS}/web", deployment(resources={"limits": {"cpu": "much"}}))
    assert answer.status == 400
    assert "failed to convert new object (/web; apps/v1, Kind=Deployment) to proper version" in answer.body["message"]


async def test_a_wrong_type_in_a_patch_is_told_by_the_patch(api: Api) -> None:
    await api("POST", MAPS, config_map())
    for content_type, body, text in (
        (STRATEGIC, {"data": {"a": 1}}, (
            ' "" is invalid: patch: Invalid value: "map[data:map[a:1]]": cannot convert int64 to string'
        )),
        (STRATEGIC, {"data": 7}, ' "" is invalid: patch: Invalid value: "map[data:7]": cannot restore map from int64'),
        (MERGE, {"data": {"a": 1}}, "json: cannot unmarshal number into Go struct field ConfigMap.data of type string"),
        (JSON_PATCH, [{"op": "add", "path": "/data", "value": 7}], (
            "json: cannot unmarshal number into Go struct field ConfigMap.data of type map[string]string"
        )),
        (JSON_PATCH, [{"op": "remove", "path": "/data/x"}], (
            "the server rejected our request due to an error in our request"
        )),
    ):  # fmt: skip
        answer = await api("PATCH", f"{MAPS}/a", body, content_type=content_type)
        assert (answer.status, answer.body["message"].endswith(text)) == (422, True), answer.body


async def test_unknown_and_repeated_fields_of_patches_are_refused_told_or_ignored(api: Api) -> None:
    await api("POST", MAPS, config_map())
    body = b'{"data":{"z":"1","z":"2"},"foo":1}'
    for content_type in (MERGE, STRATEGIC):
        answers = [
            await api("PATCH", f"{MAPS}/a", body, content_type=content_type, query={"fieldValidation": how})
            for how in ("Strict", "Warn", "Ignore")
        ]
        assert [answer.status for answer in answers] == [422, 200, 200]
        assert (
            answers[0].body["message"].endswith('strict decoding error: duplicate field "data.z", unknown field "foo"')
        )
        assert [answer.warnings for answer in answers[1:]] == [['duplicate field "data.z"', 'unknown field "foo"'], []]
    repeated = b"apiVersion: v1\nkind: ConfigMap\ndata:\n  a: '1'\n  a: '2'\n"
    answer = await api("PATCH", f"{MAPS}/a", repeated, content_type=APPLY, query={"fieldManager": "x"})
    assert (answer.status, answer.body["data"]["a"], answer.warnings) == (
        200,
        "2",
        ['line 5: key "a" already set in map'],
    )


async def test_apply_replaces_items_that_a_list_has_twice(api: Api) -> None:
    """`create` takes an environment that names a variable twice.

    Nobody can own one of the two; who applies the variable replaces both.
    """
    await api(
        "POST",
        DEPLOYMENTS,
        deployment(("a", "1"), ("b", "1"), ("a", "2"), ("c", "3")),
        query={"fieldManager": "creator"},
    )
    path = f"{DEPLOYMENTS}/web"
    assert environment(await apply(api, path, deployment(("c", "3")))) == [
        ("a", "1"),
        ("b", "1"),
        ("a", "2"),
        ("c", "3"),
    ]
    conflict = await apply(api, path, deployment(("c", "3"), ("a", "7")))
    assert conflict.body["message"].endswith(
        'conflict with "creator" using apps/v1: .spec.template.spec.containers[name="c"].env[name="a"]'
    )
    assert environment(await apply(api, path, deployment(("c", "3"), ("a", "7")), force="true")) == [
        ("b", "1"),
        ("c", "3"),
        ("a", "7"),
    ]


async def test_a_strategic_merge_keeps_items_of_one_key_together(api: Api) -> None:
    await api("POST", DEPLOYMENTS, deployment(("a", "1"), ("d", "1"), ("a", "2"), ("c", "3")))
    change = {
        "spec": {
            "template": {
                "spec": {
                    "containers": [{"name": "c", "env": [{"name": "e", "value": "1"}, {"name": "c", "value": "4"}]}]
                }
            }
        }
    }
    answer = await api("PATCH", f"{DEPLOYMENTS}/web", change, content_type=STRATEGIC)
    assert environment(answer) == [("e", "1"), ("a", "1"), ("a", "2"), ("d", "1"), ("c", "4")]


async def test_who_applies_an_object_does_not_own_its_status(api: Api) -> None:
    answer = await apply(api, f"{DEPLOYMENTS}/web", {**deployment(), "status": {"replicas": 3}})
    (entry,) = answer.body["metadata"]["managedFields"]
    assert answer.body["status"] == {}
    assert set(entry["fieldsV1"]) == {"f:spec"}
    answer = await apply(
        api,
        f"{DEPLOYMENTS}/web/status",
        {"apiVersion": "apps/v1", "kind": "Deployment", "status": {"replicas": 3}},
        "y",
    )
    assert [
        set(entry["fieldsV1"]) for entry in answer.body["metadata"]["managedFields"] if entry["manager"] == "y"
    ] == [{"f:status"}]


async def test_a_body_that_is_no_object_is_quoted(api: Api) -> None:
    unrecognized = "the object provided is unrecognized (must be of type ConfigMap): "
    for body, text in (
        (b"{", f"{unrecognized}couldn't get version/kind; json parse error: unexpected end of JSON input ({{)"),
        (b'{"a":nul}', (
            f"{unrecognized}couldn't get version/kind; json parse error: invalid character '}}' in literal null "
            "(expecting 'l') ({\"a\":nul})"
        )),
        (b'{"apiVersion":"v1","kind":"Secret"}', (
            'Secret in version "v1" cannot be handled as a ConfigMap: converting (v1.Secret) to (core.ConfigMap): '
            'unknown conversion'
        )),
        (b'{"apiVersion":"v2"}', (
            'ConfigMap in version "v2" cannot be handled as a ConfigMap: no kind "ConfigMap" is registered for version '
            '"v2" in scheme "pkg/api/legacyscheme/scheme.go:30"'
        )),
    ):  # fmt: skip
        answer = await api("POST", MAPS, body)
        assert (answer.status, answer.body["message"]) == (400, text)


async def test_what_cannot_be_read_can_be_deleted(api: Api) -> None:
    """An object whose key is lost spoils every list; upstream's way out is an option of its deletion."""
    await api("POST", MAPS, config_map("good"))
    etcd = api.app.client
    await etcd.put(b"/registry/configmaps/default/torn", b"k8s:enc:aescbc:v1:lost:x")
    query = {"ignoreStoreReadErrorWithClusterBreakingPotential": "true"}
    assert (await api("DELETE", f"{MAPS}/torn")).status == 500
    refused = await api("DELETE", f"{MAPS}/good", query=query)
    assert (refused.status, "is exclusively used to delete corrupt object(s)" in refused.body["message"]) == (422, True)
    assert (await api("DELETE", f"{MAPS}/torn", query=query)).body["status"] == "Success"
    assert [one["metadata"]["name"] for one in (await api("GET", MAPS)).body["items"]] == ["good"]
    assert (await api("DELETE", f"{MAPS}/torn", query=query)).status == 404


async def test_a_job_that_is_deleted_without_a_policy_leaves_its_pods(api: Api) -> None:
    template = {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}
    jobs = "/apis/batch/v1/namespaces/default/jobs"
    await api("POST", jobs, {"metadata": {"name": "a"}, "spec": {"template": template}})
    answer = await api("DELETE", f"{jobs}/a")
    assert "orphan" in answer.body["metadata"]["finalizers"]
    assert answer.warnings[0].startswith("child pods are preserved by default when jobs are deleted")
    assert (await api("DELETE", f"{jobs}/a", {"propagationPolicy": "Background"})).warnings == []


async def test_a_name_that_a_deleted_object_still_holds_is_told_so(api: Api) -> None:
    maps, held = (
        "/api/v1/namespaces/default/configmaps",
        {"metadata": {"name": "held", "finalizers": ["example.com/a"]}},
    )
    await api("POST", maps, held)
    assert (await api("POST", maps, held)).body["message"] == 'configmaps "held" already exists'
    await api("DELETE", f"{maps}/held")
    for query in ({}, {"dryRun": "All"}):
        refused = (await api("POST", maps, held, query=query)).body
        assert (refused["reason"], refused["message"]) == (
            "AlreadyExists",
            'object is being deleted: configmaps "held" already exists',
        )


async def test_the_resource_version_of_an_update_is_a_number_and_zero_is_none(api: Api) -> None:
    async def put(path: str, version: str) -> int:
        obj = (await api("GET", path)).body
        obj["metadata"]["resourceVersion"] = version.format(obj["metadata"]["resourceVersion"])
        return (await api("PUT", path, obj)).status

    await api("POST", DEPLOYMENTS, deployment())
    for subresource in ("", "/status", "/scale"):
        path = f"{DEPLOYMENTS}/web{subresource}"
        for version, code in {"0": 200, "0{}": 200, "{}0": 409, "x": 409}.items():
            assert await put(path, version) == code, (path, version)
        assert (await api("PATCH", path, {"metadata": {"resourceVersion": "0"}}, content_type=MERGE)).status == 200
    leases = "/apis/coordination.k8s.io/v1/namespaces/default/leases"
    for version, code in {"7": 500, "00": 201}.items():
        assert (await api("POST", leases, {"metadata": {"name": "a", "resourceVersion": version}})).status == code
    assert await put(f"{leases}/a", "0") == 422


@pytest.mark.parametrize("is_terminating", [False, True])
async def test_a_forced_deletion_stores_its_grace_period_before_the_pod_goes(api: Api, is_terminating: bool) -> None:
    pods = "/api/v1/namespaces/default/pods"
    spec = {"nodeName": "a", "containers": [{"name": "c", "image": "i"}]}
    before = await api("POST", pods, {"metadata": {"name": "a"}, "spec": spec})
    if is_terminating:
        before = await api("DELETE", f"{pods}/a")
    version = before.body["metadata"]["resourceVersion"]
    force = {"gracePeriodSeconds": 0, "preconditions": {"resourceVersion": version}}
    assert (await api("DELETE", f"{pods}/a", force | {"dryRun": ["All"]})).status == 200
    last = (await api("DELETE", f"{pods}/a", force)).body["metadata"]
    assert last["deletionGracePeriodSeconds"] == 0
    assert int(last["resourceVersion"]) == int(version) + 2  # Watchers see the mark and then the removal.
    assert (await api("GET", f"{pods}/a")).status == 404


async def test_a_shorter_grace_period_never_ends_in_the_past(api: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    pods = "/api/v1/namespaces/default/pods"
    spec = {"nodeName": "a", "containers": [{"name": "c", "image": "i"}]}
    await api("POST", pods, {"metadata": {"name": "a"}, "spec": spec})
    first = (await api("DELETE", f"{pods}/a", {"gracePeriodSeconds": 600})).body["metadata"]
    began = timestamps.parse_time(first["deletionTimestamp"]) - 600
    monkeypatch.setattr(type(api.app.core.clock), "wall", lambda _: began + 100)
    for asked_s, stored_s, end_s in ((300, 300, 300), (30, 1, 100)):
        marked = (await api("DELETE", f"{pods}/a", {"gracePeriodSeconds": asked_s})).body["metadata"]
        assert marked["deletionGracePeriodSeconds"] == stored_s
        assert timestamps.parse_time(marked["deletionTimestamp"]) == began + end_s


async def test_a_service_port_without_a_number_gets_the_target_port_zero(api: Api) -> None:
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "a"}, "spec": {"ports": [{"name": "web"}]}}
    refused = await api("POST", "/api/v1/namespaces/default/services", service)
    assert "spec.ports[0].targetPort: Invalid value: 0:" in refused.body["message"]
    api.app.core.resources.find("", "v1", "services").strategy.default(service)
    assert service["spec"]["ports"][0]["targetPort"] == 0


async def test_a_port_in_the_host_network_without_a_number_gets_the_host_port_zero(api: Api) -> None:
    """Validation refuses such a pod, but mutating webhooks see its defaults first."""
    pod = {"spec": {"hostNetwork": True, "containers": [{"name": "c", "image": "i", "ports": [{"name": "web"}]}]}}
    api.app.core.resources.find("", "v1", "pods").strategy.default(pod)
    assert pod["spec"]["containers"][0]["ports"][0]["hostPort"] == 0


async def test_another_uid_is_invalid_in_a_patch_and_a_conflict_in_an_update(api: Api) -> None:
    await apply(api, f"{MAPS}/a", config_map())
    other = config_map() | {"metadata": {"name": "a", "uid": "other"}}
    refusal = 'ConfigMap "a" is invalid: metadata.uid: Invalid value: null: field is immutable'
    for answer in (await api("PATCH", f"{MAPS}/a", other, content_type=MERGE), await apply(api, f"{MAPS}/a", other)):
        assert (answer.status, answer.body["message"]) == (422, refusal)
    assert (await api("PUT", f"{MAPS}/a", other)).status == 409


async def test_an_apply_to_a_list_whose_stored_item_lacks_its_key_is_refused(api: Api) -> None:
    accounts = "/api/v1/namespaces/default/serviceaccounts"
    account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "a"}}
    await api("POST", accounts, account | {"secrets": [{}]})
    refused = await apply(api, f"{accounts}/a", account | {"secrets": [{"name": "a"}]})
    assert refused.status == 400
    assert "omits all key fields" in refused.body["message"]


async def test_a_conflict_lists_a_manager_of_a_subresource_first(api: Api) -> None:
    def annotated(**annotations: str) -> Object:
        return deployment() | {"metadata": {"name": "web", "annotations": annotations}}

    await apply(api, f"{DEPLOYMENTS}/web", annotated(a="a"))
    await apply(api, f"{DEPLOYMENTS}/web/status", annotated(b="b"))
    refused = await apply(api, f"{DEPLOYMENTS}/web", annotated(a="c", b="c"), "other")
    assert '2 conflicts: conflicts with "x" with subresource "status"' in refused.body["message"]
