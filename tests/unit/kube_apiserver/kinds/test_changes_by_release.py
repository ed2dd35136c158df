"""A change of upstream's API server holds from its release on, and not in the release before.

The expected responses of the table are those of upstream's 1.35 to 1.38.
"""

import contextlib
import json
from collections.abc import AsyncIterator, Awaitable, Callable
from importlib import resources
from pathlib import Path

import pytest
import pytest_asyncio

from harness.kube_api import api_in_process, specimens
from harness.kube_api.api_in_process import Api
from harness.kube_api.custom_resources import read
from harness.kube_api.memory_etcd import MemoryEtcd
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.merge_patch import merge_patch
from kubette.apimachinery.validation import copy
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_apiserver.extensions.webhooks.metrics import Metrics
from unit.kube_apiserver.kinds.test_newest_kinds import MERGE, OF, create

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

Servers = Callable[[int], Awaitable[Api]]
# Each row has a release, a way and a kind, a change of its smallest object, and a part of the response that is new in
# that release. The response is written as JSON without its quotation marks.
ROWS = """
35 merge DeviceClass | metadata: {generateName: "-1"} | generateName: -1
36 create Node | status: {declaredFeatures: [A]} | declaredFeatures
36 status Pod | status: {allocatedResources: {cpu: "1"}} | allocatedResources: {cpu: 1}
36 merge NetworkPolicy | metadata: {generateName: "-"} | policyTypes
36 create PriorityLevelConfiguration | spec: {type: ""} | spec.type: Required value
37 create PriorityLevelConfiguration | spec: {type: a} | spec.limited: Forbidden
37 create HorizontalPodAutoscaler | spec: {maxReplicas: 0} | `minReplicas`, spec.maxReplicas: Required value]
37 create ConfigMap | metadata: {ownerReferences: [{apiVersion: v1}]} | ownerReferences[0].kind: Required value
37 create ResourceClaim | spec: {devices: {requests: [{name: a}, {name: a}]}} | requests[1]: Duplicate value: {name:a}
37 merge StatefulSet | spec: {serviceName: b} | spec.serviceName: Invalid value: b: field is immutable
37 merge RoleBinding | roleRef: {name: b} | Name:b}: field is immutable
37 merge Pod | spec: {serviceAccountName: b} | DeprecatedServiceAccount
37 merge IPAddress | spec: {parentRef: {name: b}} | spec.parentRef: Invalid value: null: field is immutable
37 status Pod | status: {podIPs: [{}]} | must either both be set or both be unset
37 status CSINode | status: {} | kind: CSINode,
38 create Pod | spec: {podNetwork: Isolated} | the NetworkIsolatedPods feature gate is disabled
38 create Pod | spec: {securityContext: {seccompProfile: {type: RuntimeDefault, oci: {}}}} | oci.ref: Required value
38 create Pod | spec: {volumes: [{name: a, emptyDir: {mode: 448}}]} | emptyDir: {mode: 448}
38 create Pod | spec: {volumes: [{name: a, emptyDir: {mode: -1}}]} | emptyDir.mode: Invalid value
38 create Pod | spec: {volumes: [{name: a, secret: {secretName: a, defaultUser: -1}}]} | defaultUser: Invalid value
38 create Pod | spec: {containers: [{name: a, image: a, startupProbe: {httpGet: {port: 1}}}]} | protocol: HTTP1
38 create Pod | spec: {containers: [{name: a, image: a, startupProbe: {grpc: {port: 1, mode: a}}}]} | mode: Unsupported
38 create StatefulSet | spec: {updateStrategy: {type: Recreate}} | type: Recreate
38 create Job | metadata: {annotations: {scheduling.k8s.io/workload-name: a}} | must be set to a non-empty value
38 create ClusterTrustBundle | {} | generation: 1
38 create PodCertificateRequest | {} | generation: 1
38 merge ConfigMap | metadata: {uid: b} | is invalid: metadata.uid: Invalid value: null: field is immutable
38 merge APIService | metadata: {uid: b} | b: field is immutable, metadata.uid: Invalid value: null
38 merge StatefulSet | spec: {serviceName: b} | spec.serviceName: Invalid value: null: field is immutable
38 merge RoleBinding | roleRef: {name: b} | roleRef: Invalid value: null: field is immutable
38 merge Secret | type: b | type: Invalid value: null: field is immutable
38 merge Pod | spec: {schedulerName: b} | `spec.schedulingGates` (only deletions of existing scheduling gates)
38 status PodDisruptionBudget | status: {conditions: [{type: a}, {type: a}]} | Duplicate value: {type:a,status:,
"""


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def of_release(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Servers]:
    started: dict[int, Api] = {}
    async with contextlib.AsyncExitStack() as stack:

        async def server(minor: int) -> Api:
            if minor not in started:
                with pytest.MonkeyPatch.context() as patched:
                    patched.setenv("KUBETTE_KUBERNETES_VERSION", f"v1.{minor}.0")
                    serving = api_in_process.serving(tmp_path_factory.mktemp("api"))
                    started[minor] = await stack.enter_async_context(serving)
            return started[minor]

        yield server


async def is_answered(server: specimens.Server, row: str) -> bool:
    """Return whether the server's response to a row's request has the row's text."""
    head, change, expected = row.split(" | ")
    _, way, kind = head.split()
    specimen = OF[kind]
    if way == "create":
        answer = await specimen.ask(server, way, merge_patch(copy(specimen.obj), read(change)))
    else:
        await server("POST", specimen.collection, specimen.obj)
        answer = await specimen.ask(server, way, read(change))
        await specimen.remove(server)
    return expected in json.dumps(answer.body).replace('\\"', "").replace('"', "")


@pytest.mark.parametrize("row", ROWS.strip().splitlines())
async def test_a_response_changes_with_its_release(of_release: Servers, row: str) -> None:
    since = int(row.split(maxsplit=1)[0])
    assert [await is_answered(await of_release(minor), row) for minor in (since - 1, since)] == [False, True]


async def test_errors_print_the_structs_of_the_newest_release() -> None:
    """If this fails, run `scripts/judge-api --write-structs` with that release's program."""
    table = resources.files("kubette.apimachinery").joinpath("newer_go_structs.json").read_text()
    assert f'"{NEWEST_MINOR} ' in table


@pytest.mark.parametrize("minor", [37, 38])
async def test_webhooks_have_counters_named_total_from_1_38_on(minor: int) -> None:
    registry = Registry()
    Metrics(registry, minor).failed_open("a", "admit")
    text = registry.render()
    assert ("fail_open_count{" in text, "fail_open_total{" in text) == (True, minor == 38)


@pytest.mark.parametrize("minor", [37, 38])
async def test_alpha_fields_are_dropped(of_release: Servers, minor: int) -> None:
    container = {"name": "a", "image": "a", "hostCgroupNamespace": True}
    spec = {"containers": [container], "evictionResponders": [{"name": "example.com/a"}], "podNetwork": "Default"}
    answer = await OF["Pod"].ask(await of_release(minor), "create", OF["Pod"].obj | {"spec": spec})
    assert answer.status == 201
    assert not answer.body["spec"].keys() & {"evictionResponders", "podNetwork"}
    assert "hostCgroupNamespace" not in answer.body["spec"]["containers"][0]


@pytest.mark.parametrize("minor", [37, 38])
async def test_a_deletion_tells_its_resource_version_from_1_38_on(of_release: Servers, minor: int) -> None:
    api = await of_release(minor)
    await OF["ConfigMap"].store(api)
    assert ("resourceVersion" in (await api("DELETE", OF["ConfigMap"].path)).body["metadata"]) is (minor == 38)


@pytest.mark.parametrize("minor", [37, 38])
async def test_an_unknown_path_gets_a_status_from_1_38_on(of_release: Servers, minor: int) -> None:
    answer = await (await of_release(minor))("GET", "/foo")
    assert (answer.body == "404 page not found\n") is (minor == 37)


async def test_includes_may_be_stored_from_1_38_on(of_release: Servers) -> None:
    policy = OF["ValidatingAdmissionPolicy"]
    sent = merge_patch(copy(policy.obj), {"spec": {"validations": [{"expression": "[1].includes(1)"}]}})
    assert [(await policy.ask(await of_release(minor), "create", sent)).status for minor in (37, 38)] == [422, 201]


async def in_own_namespace(api: Api, name: str) -> str:
    await api("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
    await api("POST", f"/api/v1/namespaces/{name}/serviceaccounts", {"metadata": {"name": "default"}})
    return f"/api/v1/namespaces/{name}"


@pytest.mark.parametrize("minor", [37, 38])
async def test_a_newer_limit_spares_an_unchanged_claim_from_1_38_on(of_release: Servers, minor: int) -> None:
    api = await of_release(minor)
    namespace = await in_own_namespace(api, "limited")
    await api("POST", f"{namespace}/persistentvolumeclaims", OF["PersistentVolumeClaim"].obj)
    limits = [{"type": "PersistentVolumeClaim", "max": {"storage": "1"}}]
    await api("POST", f"{namespace}/limitranges", {"metadata": {"name": "a"}, "spec": {"limits": limits}})
    await api("GET", f"{namespace}/limitranges")
    patch = {"metadata": {"labels": {"a": "b"}}}
    answer = await api("PATCH", f"{namespace}/persistentvolumeclaims/a", patch, content_type=MERGE)
    assert answer.status == (200 if minor == 38 else 403)


@pytest.mark.parametrize("minor", [37, 38])
async def test_the_pods_cpu_does_not_excuse_its_memory_from_1_38_on(of_release: Servers, minor: int) -> None:
    api = await of_release(minor)
    namespace = await in_own_namespace(api, "rationed")
    hard = {"hard": {"requests.memory": "1Gi"}}
    await api("POST", f"{namespace}/resourcequotas", {"metadata": {"name": "a"}, "spec": hard})
    status = {"status": hard | {"used": {"requests.memory": "0"}}}
    await api("PATCH", f"{namespace}/resourcequotas/a/status", status, content_type=MERGE)
    await api("GET", f"{namespace}/resourcequotas")
    pod = merge_patch(copy(OF["Pod"].obj), {"spec": {"resources": {"requests": {"cpu": "1"}}}})
    answer = await api("POST", f"{namespace}/pods", pod)
    assert ("must specify requests.memory" in answer.body.get("message", "")) is (minor == 38)


@pytest.mark.parametrize("minor", [36, 37])
async def test_the_proxy_reads_slices_from_1_37_on(of_release: Servers, minor: int) -> None:
    api = await of_release(minor)
    await create(api, "Service", {})
    answer = await api("GET", f"{OF['Service'].path}/proxy/")
    assert answer.status == (503 if minor == 37 else 404)  # There are neither Endpoints nor slices.


async def test_a_pod_that_1_37_has_stored_stays_updatable(tmp_path: Path) -> None:
    """Its probe lacks the protocol that 1.38 fills in."""
    etcd = MemoryEtcd()
    container = {"name": "a", "image": "a", "readinessProbe": {"httpGet": {"port": 80}}}
    for minor in (37, 38):
        with pytest.MonkeyPatch.context() as patched:
            patched.setenv("KUBETTE_KUBERNETES_VERSION", f"v1.{minor}.0")
            async with api_in_process.serving(tmp_path, etcd=etcd) as api:
                await create(api, "Pod", {"spec": {"containers": [container]}})
                pod = (await api("GET", OF["Pod"].path)).body
                pod["metadata"]["labels"] = {"release": str(minor)}
                assert (await api("PUT", OF["Pod"].path, pod)).status == 200


@pytest.mark.parametrize(
    "row",
    [
        '37 create DeviceClass | spec: {config: [{opaque: {driver: a, parameters: ""}}]} | must be a valid JSON object',
        "37 merge CSIStorageCapacity | storageClassName: null | storageClassName: Invalid value: : field is immutable",
    ],
)
async def test_an_empty_value_is_refused_in_upstreams_words(of_release: Servers, row: str) -> None:
    assert await is_answered(await of_release(37), row)
