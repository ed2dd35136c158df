"""What changes for the server's clients and for its stored objects when a cluster moves to a newer release."""

import contextlib

import pytest

from harness.kube_api import api_in_process, custom_resources
from harness.kube_api.custom_resources import APPLY, MERGE
from harness.kube_api.memory_etcd import MemoryEtcd
from harness.processes.eventually import eventually_async
from kubette.api import default_roles, releases
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.run import StartupError
from kubette.kube_apiserver.admission import configuration as admission_configuration
from kubette.kube_apiserver.bootstrap import hooks
from unit.kube_apiserver.test_post_start import started

pytestmark = pytest.mark.slow

CORE = "/api/v1/namespaces/default"
FLOW_CONTROL = "flowcontrol.apiserver.k8s.io"
ZERO_SHARES = "flowcontrol.k8s.io/v1beta3-preserve-zero-concurrency-shares"
POD = {"containers": [{"name": "c", "image": "a"}]}


@pytest.fixture
def server(tmp_path, monkeypatch):
    """Starts a server of a release. All servers of a test have the same etcd."""
    monkeypatch.setattr(hooks, "HOLD_S_MAX", 600.0)
    etcd = MemoryEtcd()

    @contextlib.asynccontextmanager
    async def of_release(release, *flags):
        monkeypatch.setenv("KUBETTE_KUBERNETES_VERSION", release)
        async with api_in_process.serving(tmp_path, flags, etcd) as api:
            yield api

    return of_release


async def apply(api, path, manager, obj):
    return await api("PATCH", path, obj, content_type=APPLY, query={"fieldManager": manager})


async def apply_level(api, version, manager, shares, name="a", **annotations):
    limited = {"nominalConcurrencyShares": shares, "limitResponse": {"type": "Reject"}}
    level = {
        "apiVersion": f"{FLOW_CONTROL}/{version}",
        "kind": "PriorityLevelConfiguration",
        "metadata": {"name": name, "annotations": annotations},
        "spec": {"type": "Limited", "limited": limited},
    }
    return await apply(api, f"/apis/{FLOW_CONTROL}/{version}/prioritylevelconfigurations/{name}", manager, level)


async def try_create(api, path, **fields):
    return await api("POST", path, {"metadata": {"name": "a"}, **fields}, query={"dryRun": "All"})


async def names(api, path):
    return {item["metadata"]["name"] for item in (await api("GET", path)).body["items"]}


@pytest.mark.parametrize(("release", "status"), [("v1.35.0", 200), ("v1.36.2", 422), ("v1.36.3", 200)])
async def test_an_apply_removes_a_struct_with_null_except_in_early_1_36(server, release, status):
    def deployment(strategy):
        template = {"metadata": {"labels": {"a": "b"}}, "spec": POD}
        spec = {"strategy": strategy, "selector": {"matchLabels": {"a": "b"}}, "template": template}
        return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "a"}, "spec": spec}

    path = "/apis/apps/v1/namespaces/default/deployments/a"
    async with server(release) as api:
        await apply(api, path, "one", deployment({"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}))
        answer = await apply(api, path, "one", deployment({"type": "Recreate", "rollingUpdate": None}))
    assert answer.status == status


async def test_v1beta3_of_flow_control_needs_an_annotation_for_zero_shares(server):
    async with server("v1.31.0") as api:
        defaulted = await apply_level(api, "v1beta3", "one", 0, "defaulted")
        kept = await apply_level(api, "v1beta3", "one", 0, "kept", **{ZERO_SHARES: ""})
        in_v1 = await api("GET", f"/apis/{FLOW_CONTROL}/v1/prioritylevelconfigurations/kept")
    shares = [one.body["spec"]["limited"]["nominalConcurrencyShares"] for one in (defaulted, kept, in_v1)]
    assert shares == [30, 0, 0]
    assert kept.body["metadata"]["annotations"] == {ZERO_SHARES: ""}
    assert "annotations" not in in_v1.body["metadata"]


async def test_an_object_of_v1beta3_outlives_that_version_but_its_managers_do_not(server):
    async with server("v1.31.0") as api, started(api):
        made = await apply_level(api, "v1beta3", "old", 5)
        assert "deprecated in v1.29+, unavailable in v1.32+; use" in made.warnings[0]
        assert 'removed_release="1.32",resource="prioritylevelconfigurations"' in (await api("GET", "/metrics")).body
        assert (await apply_level(api, "v1", "new", 6)).status == 409
        assert f"v1beta3.{FLOW_CONTROL}" in await names(api, "/apis/apiregistration.k8s.io/v1/apiservices")
    async with server("v1.32.0") as api, started(api):
        assert (await apply_level(api, "v1beta3", "old", 5)).body["reason"] == "NotFound"
        assert f"v1beta3.{FLOW_CONTROL}" not in await names(api, "/apis/apiregistration.k8s.io/v1/apiservices")
        stored = await api("GET", f"/apis/{FLOW_CONTROL}/v1/prioritylevelconfigurations/a")
        assert stored.body["metadata"]["managedFields"] == made.body["metadata"]["managedFields"]
        changed = await apply_level(api, "v1", "new", 6)
        assert [entry["manager"] for entry in changed.body["metadata"]["managedFields"]] == ["new"]


async def test_1_34_deletes_its_former_flow_schemas_unless_they_are_pinned(server):
    schemas = f"/apis/{FLOW_CONTROL}/v1/flowschemas"
    pinned = {"metadata": {"annotations": {"apf.kubernetes.io/autoupdate-spec": "false"}}}
    async with server("v1.33.0") as api, started(api):
        before = await names(api, schemas)
        assert (await api("PATCH", f"{schemas}/endpoint-controller", pinned, content_type=MERGE)).status == 200
    async with server("v1.34.0") as api, started(api):
        assert before - await names(api, schemas) == {"workload-leader-election"}


def role_of(release, name, **gates):
    found = default_roles.of_release(releases.parse(release), FeatureGates(release, gates))
    return next((one for one in found if (one["kind"], one["metadata"]["name"]) == ("ClusterRole", name)), None)


def test_a_role_comes_with_its_feature():
    name = "system:controller:resource-claim-controller"
    assert role_of("v1.33.0", name) is None
    assert role_of("v1.33.0", name, DynamicResourceAllocation=True) == role_of("v1.34.0", name)


def test_an_upgrade_adds_only_the_missing_rights_to_a_role():
    old, new = (role_of(release, "system:controller:cronjob-controller") for release in ("v1.32.2", "v1.32.3"))
    watching = {"verbs": ["watch"], "apiGroups": [""], "resources": ["pods"]}
    assert default_roles.reconciled(new, old)["rules"] == [*old["rules"], watching]


JOB = {"completionMode": "Indexed", "completions": 1, "template": {"spec": POD | {"restartPolicy": "Never"}}}
JOBS = "/apis/batch/v1/namespaces/default/jobs"
# The first minor release that keeps a field of a spec, where to create the object, its other fields, and that field.
KEPT_SINCE = [
    (31, JOBS, JOB, "successPolicy", {"rules": [{"succeededCount": 1}]}),
    (31, f"{CORE}/services", {"ports": [{"port": 80}]}, "trafficDistribution", "PreferClose"),
    (32, JOBS, JOB, "managedBy", "example.com/queue"),
    (34, f"{CORE}/pods", POD, "resourceClaims", [{"name": "gpu", "resourceClaimName": "a"}]),
]


@pytest.mark.parametrize("minor", [30, 31, 33, 34])
async def test_fields_are_dropped_refused_and_copied_as_in_their_release(server, minor):
    async with server(f"v1.{minor}.0") as api:
        for since, path, spec, name, value in KEPT_SINCE:
            answer = await try_create(api, path, spec=spec | {name: value})
            assert (name in answer.body["spec"]) == (minor >= since), name

        own_policy = {"containers": [POD["containers"][0] | {"restartPolicy": "Never"}]}
        assert (await try_create(api, f"{CORE}/pods", spec=own_policy)).status == (201 if minor >= 34 else 422)

        near = {"ports": [{"port": 80}], "trafficDistribution": "PreferSameNode"}
        assert (await try_create(api, f"{CORE}/services", spec=near)).status == (422 if minor in (31, 33) else 201)

        confined = POD | {"securityContext": {"appArmorProfile": {"type": "RuntimeDefault"}}}
        answer = await try_create(api, f"{CORE}/pods", spec=confined)
        copied = {"container.apparmor.security.beta.kubernetes.io/c": "runtime/default"}
        assert answer.body["metadata"].get("annotations") == (copied if minor < 34 else None)
        assert answer.warnings == []

        guarded = {"name": "a", "annotations": {"kubernetes.io/enforce-mountable-secrets": "true"}}
        answer = await try_create(api, f"{CORE}/serviceaccounts", metadata=guarded)
        assert len(answer.warnings) == (minor >= 32)

        assert ("emulationMinor" in (await api("GET", "/version")).body) == (minor >= 33)
        beta = "application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList,application/json"
        assert ("items" in (await api("GET", "/apis", Accept=beta)).body) == (minor < 33)


@pytest.mark.parametrize("minor", [33, 34, 37])
async def test_the_metrics_of_storage_have_the_names_of_their_release(server, minor):
    async with server(f"v1.{minor}.0") as api:
        text = (await api("GET", "/metrics")).body
    assert ('etcd_requests_total{operation="create",type="namespaces"}' in text) == (minor < 34)
    assert ("apiserver_resource_objects{" in text) == (minor >= 34)
    assert ("apiserver_storage_objects{" in text) == (minor < 37)


@pytest.mark.parametrize("minor", [36, 37])
async def test_an_update_that_cannot_be_tracked_keeps_the_managers_from_1_37_on(server, minor):
    narrow = custom_resources.version("v2", "{type: object, properties: {a: {type: integer}}}")
    definition = custom_resources.definition("a.example", custom_resources.version("v1"), narrow)
    first, second = (custom_resources.widgets(f"a.example/{version}") for version in ("v1", "v2"))
    async with server(f"v1.{minor}.1") as api:
        await api("POST", custom_resources.CRDS, definition)
        await eventually_async(lambda: api("GET", second), lambda answer: answer.status == 200)
        made = await apply(api, f"{second}/a", "operator", custom_resources.widget("a.example/v2", spec={"a": 1}))
        changed = await api("PATCH", f"{first}/a", {"spec": {"b": 1}}, content_type=MERGE)
    expected = made.body["metadata"]["managedFields"] if minor >= 37 else None
    assert changed.body["metadata"].get("managedFields") == expected


@pytest.mark.parametrize("minor", [36, 37])
async def test_webhooks_are_not_asked_about_reviews_from_1_37_on(server, minor):
    rule = {"operations": ["*"], "apiGroups": ["", "authentication.k8s.io"], "apiVersions": ["v1"]}
    hook = {
        "name": "unreachable.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"service": {"namespace": "default", "name": "gone"}},
        "rules": [rule | {"resources": ["configmaps", "selfsubjectreviews"]}],
    }
    hooks = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
    async with server(f"v1.{minor}.0") as api:
        made = await api("POST", hooks, {"metadata": {"name": "a"}, "webhooks": [hook]})
        await eventually_async(lambda: try_create(api, f"{CORE}/configmaps"), lambda answer: answer.status == 500)
        review = await api("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", {"metadata": {}})
    assert (review.status, len(made.warnings)) == ((201, 1) if minor >= 37 else (500, 0))


@pytest.mark.parametrize(
    ("release", "statuses"), [("v1.36.0", [201, 201]), ("v1.37.2", [422, 201]), ("v1.37.3", [422, 422])]
)
async def test_a_binding_is_validated_further_in_1_37(server, release, statuses):
    bindings = [
        {"metadata": {"name": "a"}, "target": {"name": "Node_1"}},
        {"metadata": {"name": "a", "annotations": {"no key": "a"}}, "target": {"name": "node1"}},
    ]
    async with server(release) as api:
        await api("POST", f"{CORE}/pods", {"metadata": {"name": "a"}, "spec": POD})
        answers = [await api("POST", f"{CORE}/pods/a/binding", one, query={"dryRun": "All"}) for one in bindings]
    assert [answer.status for answer in answers] == statuses


def test_a_typo_in_the_admission_file_stops_the_server_from_1_32_on(tmp_path, monkeypatch):
    path = tmp_path / "admission.yaml"
    path.write_text("{apiVersion: apiserver.config.k8s.io/v1, kind: AdmissionConfiguration, plugin: []}")
    monkeypatch.setenv("KUBETTE_KUBERNETES_VERSION", "v1.31.0")
    assert admission_configuration.read(str(path)) == {}
    monkeypatch.setenv("KUBETTE_KUBERNETES_VERSION", "v1.32.0")
    with pytest.raises(StartupError, match='unknown field "plugin"'):
        admission_configuration.read(str(path))


async def test_the_plugin_for_cloud_volumes_stops_the_server_from_1_31_on(server):
    flag = "--enable-admission-plugins=PersistentVolumeLabel"
    async with server("v1.30.0", flag):
        pass
    with pytest.raises(StartupError, match='"PersistentVolumeLabel" is unknown'):
        async with server("v1.31.0", flag):
            pass
