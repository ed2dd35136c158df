"""What upstream's end-to-end suite expects of the API server beyond the recorded answers of each kind."""

import pytest

from harness.kube_api import api_in_process

CORE = "/api/v1/namespaces/default"
STRATEGIC = "application/strategic-merge-patch+json"
CONTAINER = {"name": "c", "image": "a", "resources": {"requests": {"cpu": "100m"}}}


@pytest.fixture
async def api(tmp_path, request, monkeypatch):
    if hasattr(request, "param"):
        monkeypatch.setenv("KUBETTE_KUBERNETES_VERSION", request.param)
    async with api_in_process.serving(tmp_path) as served:
        yield served


def pod(**spec):
    return {"metadata": {"name": "a"}, "spec": {"containers": [CONTAINER], **spec}}


async def test_a_review_has_no_table(api):
    review = {"spec": {"nonResourceAttributes": {"path": "/", "verb": "get"}}}
    path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
    table = "application/json;as=Table;v=v1;g=meta.k8s.io"
    assert (await api("POST", path, review, Accept=table)).status == 406
    assert (await api("POST", path, review, Accept=f"{table},application/json")).body[
        "kind"
    ] == "SelfSubjectAccessReview"


async def test_strict_decoding_errors_come_in_the_order_of_the_text(api):
    body = b'{"metadata": {"name": "a"}, "first": 1, "data": {"a": "1", "a": "2"}, "last": {"b": 1, "b": 2}}'
    got = await api("POST", f"{CORE}/configmaps", body, query={"fieldValidation": "Strict"})
    assert got.body["message"].endswith(
        'strict decoding error: unknown field "first", duplicate field "data.a", unknown field "last"'
    )


async def test_admission_refuses_before_the_resource_version_of_a_new_object_does(api):
    config_map = {"metadata": {"name": "a", "resourceVersion": "5"}}
    assert (await api("POST", "/api/v1/namespaces/missing/configmaps", config_map)).status == 404
    refusal = await api("POST", f"{CORE}/configmaps", config_map)
    assert refusal.status == 500
    assert "resourceVersion should not be set" in refusal.body["message"]
    assert (await api("POST", f"{CORE}/configmaps?dryRun=All", config_map)).status == 201


async def test_health_checks_have_upstreams_names_and_are_counted(api):
    checks = (await api("GET", "/readyz?verbose")).body
    for name in (
        "informer-sync",
        "autoregister-completion",
        "poststarthook/start-service-ip-repair-controllers",
        "poststarthook/storage-readiness",
    ):
        assert f"]{name} " in checks
    slis = (await api("GET", "/metrics/slis")).body
    assert 'kubernetes_healthcheck{name="ping",type="readyz"} 1' in slis
    assert 'kubernetes_healthchecks_total{name="informer-sync",status="error",type="readyz"} 1' in slis


@pytest.mark.parametrize(
    ("api", "affinity", "warns"),
    [
        ("v1.33.0", "ClientIP", False),
        ("v1.34.3", "None", False),
        ("v1.34.3", "ClientIP", True),
        ("v1.35.0", "None", False),
        ("v1.35.0", "ClientIP", True),
    ],
    indirect=["api"],
)
async def test_the_warning_about_a_headless_service_follows_the_release(api, affinity, warns):
    service = {"metadata": {"name": "a"}, "spec": {"clusterIP": "None", "sessionAffinity": affinity}}
    got = await api("POST", f"{CORE}/services", service)
    assert got.warnings == ["spec.SessionAffinity is ignored for headless services"] * warns


@pytest.mark.parametrize(("api", "code"), [("v1.35.0", 422), ("v1.36.0", 201)], indirect=["api"])
async def test_a_rule_may_restart_all_containers_from_1_36(api, code):
    rule = {"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [42]}}
    container = CONTAINER | {"restartPolicy": "Never", "restartPolicyRules": [rule]}
    assert (await api("POST", f"{CORE}/pods", pod(containers=[container]))).status == code


async def test_an_image_volume_may_be_mounted_by_a_sub_path(api):
    container = CONTAINER | {"volumeMounts": [{"name": "v", "mountPath": "/v", "subPath": "etc"}]}
    got = await api(
        "POST", f"{CORE}/pods", pod(containers=[container], volumes=[{"name": "v", "image": {"reference": "a"}}])
    )
    assert got.status == 201, got.body


async def test_a_pod_with_limits_of_its_own_gets_requests_and_can_be_resized(api):
    made = await api("POST", f"{CORE}/pods", pod(resources={"limits": {"cpu": "1", "memory": "1Gi"}}))
    assert made.body["spec"]["resources"]["requests"] == {"cpu": "100m", "memory": "1Gi"}
    resized = await api(
        "PATCH", f"{CORE}/pods/a/resize", {"spec": {"resources": {"limits": {"cpu": "2"}}}}, content_type=STRATEGIC
    )
    assert resized.body["spec"]["resources"]["limits"] == {"cpu": "2", "memory": "1Gi"}
    assert resized.body["metadata"]["generation"] == 2
    removed = await api(
        "PATCH", f"{CORE}/pods/a/resize", {"spec": {"resources": {"limits": {"cpu": None}}}}, content_type=STRATEGIC
    )
    assert "pod-level resource limits cannot be removed" in removed.body["message"]


async def test_a_resize_cannot_add_a_container(api):
    await api("POST", f"{CORE}/pods", pod())
    got = await api(
        "PATCH", f"{CORE}/pods/a/resize", {"spec": {"containers": [CONTAINER | {"name": "d"}]}}, content_type=STRATEGIC
    )
    assert "containers may not be added or removed on resize" in got.body["message"]


async def test_null_is_a_key_of_a_list_in_an_apply(api):
    account = {
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": {"name": "a"},
        "secrets": [{"name": None}],
        "imagePullSecrets": [{}],
    }
    got = await api(
        "PATCH",
        f"{CORE}/serviceaccounts/a",
        account,
        content_type="application/apply-patch+yaml",
        query={"fieldManager": "a"},
    )
    assert (got.status, got.body["secrets"], got.body["imagePullSecrets"]) == (201, [{}], [{}])


async def test_a_binding_clears_what_the_scheduler_wrote_before(api):
    await api("POST", f"{CORE}/pods", pod())
    status = {
        "nominatedNodeName": "n1",
        "conditions": [{"type": "PodScheduled", "status": "False", "observedGeneration": 1}],
    }
    await api("PATCH", f"{CORE}/pods/a/status", {"status": status}, content_type=STRATEGIC)
    await api("POST", f"{CORE}/pods/a/binding", {"metadata": {"name": "a"}, "target": {"name": "n1"}})
    bound = (await api("GET", f"{CORE}/pods/a")).body["status"]
    assert "nominatedNodeName" not in bound
    assert (bound["conditions"][0]["status"], bound["conditions"][0].get("observedGeneration")) == ("True", None)


async def test_a_scoped_quota_may_limit_extended_resources_and_counts(api):
    spec = {"scopes": ["NotBestEffort"], "hard": {"requests.example.com/gpu": "1", "count/pods": "1"}}
    assert (await api("POST", f"{CORE}/resourcequotas", {"metadata": {"name": "a"}, "spec": spec})).status == 201
    spec["hard"] = {"requests.ephemeral-storage": "1Gi"}
    assert (await api("POST", f"{CORE}/resourcequotas", {"metadata": {"name": "b"}, "spec": spec})).status == 422
