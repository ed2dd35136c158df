"""The OpenAPI documents promise the status, the kind and the media types that the server responds with."""

from collections.abc import AsyncIterator
from pathlib import Path

import orjson
import pytest
import yaml

from harness.kube_api import api_in_process, custom_resources
from harness.kube_api.api_in_process import Answer, Api
from harness.kube_api.specimens import Specimen
from harness.processes.eventually import eventually_async
from harness.tls import pki
from kubette.api.kinds import KindTable
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.objects import Object

pytestmark = pytest.mark.slow

SMALLEST: list[Object] = yaml.safe_load(Path(__file__).with_name("smallest_objects.yaml").read_text())
TABLE = KindTable(NEWEST_MINOR)
PODS = "/api/v1/namespaces/{namespace}/pods"
BINDING = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": "a"}, "target": {"name": "node"}}
ACCESS = {"user": "a", "resourceAttributes": {"namespace": "default", "verb": "get", "resource": "pods"}}
# The bodies of the requests that store no object, by their kind.
UNSTORED: dict[str, Object] = {
    "Binding": BINDING,
    "Eviction": {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "a"}},
    "TokenRequest": {"spec": {}},
    "TokenReview": {"spec": {"token": "a"}},
    "SelfSubjectReview": {},
    "SubjectAccessReview": {"spec": ACCESS},
    "LocalSubjectAccessReview": {"spec": ACCESS},
    "SelfSubjectAccessReview": {"spec": {"resourceAttributes": ACCESS["resourceAttributes"]}},
    "SelfSubjectRulesReview": {"spec": {"namespace": "default"}},
}
# Upstream's document is wrong about these too, and about each deletion of a collection. Ours says what upstream's says.
AS_UPSTREAM = {
    ("delete", "/api/v1/namespaces/{name}"): ("Status", "Namespace"),
    ("post", "/api/v1/namespaces/{namespace}/bindings"): ("Binding", "Status"),
    ("post", PODS + "/{name}/binding"): ("Binding", "Status"),
    ("post", PODS + "/{name}/eviction"): ("Eviction", "Status"),
}


@pytest.fixture
async def api(tmp_path: Path) -> AsyncIterator[Api]:
    key = pki.Authority(tmp_path, "tokens").issue("signer").key
    flags = ["--service-account-issuer=https://issuer.example", f"--service-account-signing-key-file={key}"]
    async with api_in_process.serving(tmp_path, flags) as server:
        yield server


async def promises(api: Api, prefix: str) -> dict[tuple[str, str], Object]:
    """Return the operations of /openapi/v2 below a path, after checking that v3 gives them the same responses."""
    v2 = (await api("GET", "/openapi/v2")).body["paths"]
    operations = {}
    for group_version in (await api("GET", "/openapi/v3")).body["paths"]:
        if not f"/{group_version}".startswith(prefix):
            continue
        for path, item in (await api("GET", f"/openapi/v3/{group_version}")).body["paths"].items():
            for method in item.keys() - {"parameters"}:
                operation = v2[path][method]
                assert as_v3(operation) == item[method]["responses"], (method, path)
                operations[method, path] = operation
    return operations


def as_v3(operation: Object) -> Object:
    responses = {}
    for code, response in operation["responses"].items():
        responses[code] = {"description": response["description"]}
        if "schema" in response:
            schema = {
                key: text.replace("definitions", "components/schemas") for key, text in response["schema"].items()
            }
            responses[code]["content"] = {media_type: {"schema": schema} for media_type in operation["produces"]}
    return responses


class Comparison:
    """Sends the requests of the document, and notes each response whose kind is not the promised one."""

    def __init__(self, api: Api, operations: dict[tuple[str, str], Object]) -> None:
        self.api = api
        self.untried = dict(operations)
        self.differences: dict[tuple[str, str], tuple[str, str]] = {}

    async def send(self, method: str, path: str, name: str, body: object = None, **query: str) -> None:
        """Do nothing if the document has no such operation."""
        operation = self.untried.pop((method, path), None)
        if operation is None:
            return
        url = path.format(namespace="default", name=name)
        # The server writes the status of some kinds by itself, so an update can meet a conflict.
        answer = await eventually_async(lambda: self.request(method, url, body, query), lambda one: one.status != 409)
        assert answer.status < 300, (method, path, answer.body)
        promised = operation["responses"][str(answer.status)]["schema"]["$ref"].rpartition(".")[2]
        if operation["x-kubernetes-action"] == "deletecollection":
            assert (promised, answer.body["kind"][-4:]) == ("Status", "List"), path
        elif promised != answer.body["kind"]:
            self.differences[method, path] = (promised, answer.body["kind"])
        if method == "get":
            await self.check_media_types(url, operation["produces"])

    async def request(self, method: str, url: str, body: object, query: dict[str, str]) -> Answer:
        """An update without a body sends back what is there."""
        if method == "put" and body is None:
            body = (await self.api("GET", url)).body
        content_type = custom_resources.MERGE if method == "patch" else "application/json"
        # White space in a ControllerRevision's data would make a later patch a change of that immutable field.
        compact = None if body is None else orjson.dumps(body)
        return await self.api(method.upper(), url, compact, content_type=content_type, query=query)

    async def check_media_types(self, url: str, promised: list[str]) -> None:
        for media_type in ("application/json", "application/yaml", "application/vnd.kubernetes.protobuf"):
            answer = await self.api("GET", url, Accept=media_type)
            is_served = answer.status == 200 and answer.headers["Content-Type"] == media_type
            assert is_served == (media_type in promised), (url, media_type)

    async def send_unstored(self, prefix: str, name: str) -> None:
        """Send the reviews, bindings and the like below a path."""
        for (method, path), operation in list(self.untried.items()):
            body = UNSTORED.get(operation["x-kubernetes-group-version-kind"]["kind"])
            if body is not None and path.startswith(prefix):
                await self.send(method, path, name, body, dryRun="All")

    async def try_kind(self, collection: str, obj: Object) -> None:
        """Take one object through all operations of its kind, and remove it."""
        name = obj["metadata"]["name"]
        one = collection + "/{name}"
        await self.send("post", collection, name, obj)
        for path in [path for method, path in self.untried if method == "get" and path.startswith(one)]:
            await self.send("get", path, name)
            await self.send("put", path, name, dryRun="All")
            await self.send("patch", path, name, {}, dryRun="All")
        await self.send("put", one + "/finalize", name, obj, dryRun="All")
        await self.send_unstored(one, name)
        if collection == PODS:
            await self.send("post", "/api/v1/namespaces/{namespace}/bindings", name, BINDING, dryRun="All")
        await self.send("get", collection, name)
        await self.send("get", collection.replace("/namespaces/{namespace}", ""), name)
        # A finalizer would make any kind return the object.
        unfinalized = {"metadata": {"finalizers": None}}
        url = one.format(namespace="default", name=name)
        await self.api("PATCH", url, unfinalized, content_type=custom_resources.MERGE)
        await self.send("delete", one, name, propagationPolicy="Background")
        await self.send("delete", collection, name, labelSelector="no=such")


async def test_the_built_in_kinds_respond_as_the_documents_say(api: Api) -> None:
    operations = await promises(api, "/")
    # These need a kubelet. They respond with a stream, which has no schema.
    streams = ("log", "exec", "attach", "portforward", "proxy")
    for method, path in [key for key in operations if key[1].rpartition("/")[2] in streams]:
        assert operations.pop((method, path))["responses"]["200"]["schema"] == {"type": "string"}, path
    comparison = Comparison(api, operations)
    served = {(kind.api_version, kind.kind) for kind in TABLE.kinds}
    for obj in SMALLEST:
        if (obj["apiVersion"], obj["kind"]) in served:
            specimen = Specimen(obj, TABLE)
            await comparison.try_kind(specimen.collection.replace("/default/", "/{namespace}/"), specimen.obj)
    await comparison.send_unstored("/", "a")
    # Reading a ComponentStatus would probe the ports of this computer.
    assert [path for _, path in comparison.untried if "componentstatuses" not in path] == []
    # A definition has a finalizer until its objects are gone, so it is never removed at once.
    definition = {("delete", custom_resources.CRDS + "/{name}"): ("Status", "CustomResourceDefinition")}
    assert comparison.differences == AS_UPSTREAM | definition


@pytest.mark.parametrize("scope", ["Namespaced", "Cluster"])
async def test_a_custom_kind_responds_as_the_documents_say(api: Api, scope: str) -> None:
    scale = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
    version = custom_resources.version(subresources={"status": {}, "scale": scale})
    await api("POST", custom_resources.CRDS, custom_resources.definition("a.example", version, scope=scope))
    await eventually_async(lambda: api("GET", "/openapi/v3/apis/a.example/v1"), lambda answer: answer.status == 200)
    comparison = Comparison(api, await promises(api, "/apis/a.example"))
    namespace = "/namespaces/{namespace}" if scope == "Namespaced" else ""
    widget = custom_resources.widget("a.example/v1", spec={"replicas": 1})
    await comparison.try_kind(f"/apis/a.example/v1{namespace}/widgets", widget)
    assert (comparison.untried, comparison.differences) == ({}, {})
