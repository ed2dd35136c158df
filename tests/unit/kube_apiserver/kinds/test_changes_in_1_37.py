"""What Kubernetes 1.37 has changed in the API holds in that release, and not in 1.36."""

from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from harness.kube_api import api_in_process
from harness.kube_api.api_in_process import Api
from kubette.api import qos
from unit.kube_apiserver.kinds.test_newest_kinds import MERGE, OF, create

pytestmark = pytest.mark.asyncio(loop_scope="module")

TABLE = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}


@pytest.fixture(scope="module", params=[False, True], ids=["1.36", "1.37"])
def is_new(request: pytest.FixtureRequest) -> bool:
    return request.param


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def api(tmp_path_factory: pytest.TempPathFactory, is_new: bool) -> AsyncIterator[Api]:
    with pytest.MonkeyPatch.context() as patched:
        patched.setenv("KUBETTE_KUBERNETES_VERSION", "v1.37.0" if is_new else "v1.36.0")
        async with api_in_process.serving(tmp_path_factory.mktemp("api")) as server:
            yield server


async def test_slices_are_selected_by_their_pool(api: Api, is_new: bool) -> None:
    pool = (await create(api, "ResourceSlice", {})).body["spec"]["pool"]["name"]
    answer = await api("GET", f"{OF['ResourceSlice'].collection}?fieldSelector=spec.pool.name={pool}")
    assert (answer.status, len(answer.body.get("items", ()))) == ((200, 1) if is_new else (400, 0))


async def test_definitions_have_more_columns(api: Api, is_new: bool) -> None:
    table = (await api("GET", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", **TABLE)).body
    shown = [one["name"] for one in table["columnDefinitions"] if not one["priority"]]
    assert shown == (["Name", "Scope", "Versions", "Created At"] if is_new else ["Name", "Created At"])


async def test_only_the_effective_default_class_is_marked(api: Api, is_new: bool) -> None:
    annotations = {"storageclass.kubernetes.io/is-default-class": "true"}
    for name in ("b", "a"):
        await create(api, "StorageClass", {"metadata": {"name": name, "annotations": annotations}})
    rows = (await api("GET", OF["StorageClass"].collection, **TABLE)).body["rows"]
    assert [row["cells"][0] for row in rows] == ["a (default)", "b" if is_new else "b (default)"]


async def test_an_autoscaler_has_a_generation_and_may_scale_to_zero(api: Api, is_new: bool) -> None:
    kind = "HorizontalPodAutoscaler"
    assert ("generation" in (await create(api, kind, {})).body["metadata"]) is is_new
    source = {"metric": {"name": "jobs"}, "target": {"type": "Value", "value": "1"}}
    patch = {"spec": {"minReplicas": 0, "metrics": [{"type": "External", "external": source}]}}
    path = OF[kind].path.replace("/v1/", "/v2/")
    assert (await api("PATCH", path, patch, content_type=MERGE)).status == (200 if is_new else 422)


async def test_empty_resources_of_a_pod_do_not_decide_its_class(api: Api, is_new: bool) -> None:
    containers = [{"name": "a", "image": "a", "resources": {"requests": {"cpu": "1"}}}]
    change = {"metadata": {"name": "empty"}, "spec": {"resources": {}, "containers": containers}}
    pod = (await create(api, "Pod", change)).body
    assert pod["status"]["qosClass"] == qos.qos_class(pod) == ("Burstable" if is_new else "BestEffort")


async def test_a_status_without_the_pods_claims_keeps_them(api: Api, is_new: bool) -> None:
    await create(api, "Pod", {"spec": {"resourceClaims": [{"name": "a", "resourceClaimTemplateName": "a"}]}})
    for claims in ([{"name": "a", "resourceClaimName": "a"}], None):
        patch = {"status": {"resourceClaimStatuses": claims}}
        pod = (await api("PATCH", f"{OF['Pod'].path}/status", patch, content_type=MERGE)).body
    assert ("resourceClaimStatuses" in pod["status"]) is is_new


async def test_an_image_volume_of_a_template_needs_a_reference(api: Api, is_new: bool) -> None:
    template = {"spec": {"volumes": [{"name": "a", "image": {}}]}}
    assert (await create(api, "Deployment", {"spec": {"template": template}})).status == (422 if is_new else 201)


async def test_a_pod_certificate_is_validated_where_it_is_kept(api: Api, is_new: bool) -> None:
    wrong = {"signerName": "a", "keyType": "DSA", "maxExpirationSeconds": 60}
    clashing = {"signerName": "example.com/a", "keyType": "ED25519", "keyPath": "../a", "certificateChainPath": "../a"}
    volume = {"name": "a", "projected": {"sources": [{"podCertificate": wrong}, {"podCertificate": clashing}]}}
    answer = await create(api, "Pod", {"metadata": {"name": "wrong"}, "spec": {"volumes": [volume]}})
    for words in ("signerName: Invalid", '"DSA"', ">= 3600", "at least one of", "keyPath: Invalid", "duplicate paths"):
        assert (words in answer.body.get("message", "")) is is_new
