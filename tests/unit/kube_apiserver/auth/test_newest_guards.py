"""Guards that the comparison with upstream's 1.34 cannot judge. The expectations come from the source of 1.36."""

from collections.abc import AsyncIterator

import pytest
import pytest_asyncio

from harness.kube_api import api_in_process
from harness.kube_api.api_in_process import Api
from unit.kube_apiserver.kinds.test_newest_kinds import MERGE, OF, create, user_who_may

pytestmark = pytest.mark.asyncio(loop_scope="module")

NODE = {"Impersonate-User": "system:node:a", "Impersonate-Group": "system:nodes"}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def api(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Api]:
    flags = ["--authorization-mode=Node,RBAC", "--enable-admission-plugins=NodeRestriction"]
    async with api_in_process.serving(tmp_path_factory.mktemp("api"), flags) as server:
        yield server


@pytest.mark.parametrize("stream", ["exec", "attach", "portforward"])
async def test_a_websocket_to_a_pod_needs_the_verb_create(api: Api, stream: str) -> None:
    path = f"/api/v1/namespaces/default/pods/gone/{stream}"
    reader = await user_who_may(api, "reader", ("get", "*"))
    operator = await user_who_may(api, "operator", ("get", "*"), ("create", "*"))
    assert (await api("GET", path, **reader)).body["message"] == 'pods "gone" is forbidden: '
    assert (await api("GET", path, **operator)).body["message"] == 'pods "gone" not found'


async def test_a_node_reads_trust_bundles_and_writes_events_of_the_newer_group(api: Api) -> None:
    assert (await api("GET", OF["ClusterTrustBundle"].collection, **NODE)).status == 200
    event = "/apis/events.k8s.io/v1/namespaces/default/events/gone"
    assert (await api("PATCH", event, {}, content_type=MERGE, **NODE)).status == 404


async def test_a_node_requests_certificates_only_for_its_own_pods_as_they_are(api: Api) -> None:
    async def uid_of_new(kind: str, name: str, **fields: object) -> str:
        return (await create(api, kind, {"metadata": {"name": name}, **fields})).body["metadata"]["uid"]

    source = {"podCertificate": {"signerName": "example.com/a", "keyType": "ED25519", "keyPath": "key"}}
    volumes = [{"name": "identity", "projected": {"sources": [source]}}]
    true = {
        "nodeName": "a",
        "nodeUID": await uid_of_new("Node", "a"),
        "serviceAccountName": "web",
        "serviceAccountUID": await uid_of_new("ServiceAccount", "web"),
        "podName": "web",
        "podUID": await uid_of_new(
            "Pod", "web", spec={"nodeName": "a", "serviceAccountName": "web", "volumes": volumes}
        ),
    }
    foreign = {"podName": "foreign", "podUID": await uid_of_new("Pod", "foreign", spec={"nodeName": "b"})}
    for untrue, status, words in (
        ({"nodeName": "b"}, 403, "not the requesting node"),
        ({"nodeUID": "1"}, 500, "inconsistent with the running node"),
        ({"podName": "gone"}, 500, 'pod "gone" not found'),
        ({"podUID": "1"}, 500, "differs from running pod"),
        ({"signerName": "example.com/b"}, 403, "does not mount a podCertificate"),
        (foreign, 403, "is not running on node"),
        ({"serviceAccountName": "default"}, 403, "contains serviceAccountName"),
        ({"serviceAccountUID": "1"}, 500, "differs from the running service account"),
    ):
        refused = await create(api, "PodCertificateRequest", {"spec": true | untrue}, **NODE)
        assert refused.status == status
        assert words in refused.body["message"]
    assert (await create(api, "PodCertificateRequest", {"spec": true}, **NODE)).status == 201
    await user_who_may(api, "system:node:a", ("request-serviceaccounts-podcertificate-signer", "example.com:b"))
    permitted = {"metadata": {"name": "permitted"}, "spec": true | {"signerName": "example.com/b"}}
    assert (await create(api, "PodCertificateRequest", permitted, **NODE)).status == 201
