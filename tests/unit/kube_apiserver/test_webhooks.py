"""Webhooks and aggregated APIs in the whole server. tests/component/apiserver/test_extensions_beside_upstream.py
compares much more, where the real one is installed.
"""

import asyncio
import functools
import json
import re
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api import api_in_process, custom_resources, extension_server
from harness.kube_api.api_in_process import Api
from harness.kube_api.extension_server import SERVICE, ExtensionServer, Raw, add, answering, patching, rule
from harness.processes.eventually import eventually_async
from kubette.component_base import version
from kubette.component_base.run import StartupError
from kubette.kube_apiserver.extensions.services import Address
from kubette.kube_apiserver.extensions.webhooks.credentials import Credentials
from kubette.stdx.tasks import Scope

CORE = "/api/v1/namespaces/default"
MUTATING = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
POD = {"containers": [{"name": "a", "image": "nginx"}]}


def named(name: str, **fields: Any) -> dict[str, Any]:
    return {"metadata": {"name": name}, **fields}


@pytest.fixture
def other(tmp_path: Path) -> Iterator[ExtensionServer]:
    with extension_server.running(tmp_path) as server:
        yield server


@pytest.fixture
async def api(tmp_path: Path) -> AsyncIterator[Api]:
    async with api_in_process.serving(tmp_path, ["--enable-admission-plugins=NodeRestriction"]) as served:
        yield served
        await served.app.webhooks.connections.close()


async def given(api: Api, path: str, obj: dict[str, Any]) -> Any:
    """Created, and in the watch cache."""
    made = await api("POST", path, obj)
    assert made.status == 201, made.body
    await api("GET", path)
    return made.body


async def test_a_configuration_is_told_what_is_wrong_with_it(api: Api, other: ExtensionServer) -> None:
    service = {"namespace": "a", "name": "a"}
    for change, text in (
        ({"name": "a.b"}, "should be a domain with at least three segments"),
        ({"sideEffects": "Some"}, 'supported values: "None", "NoneOnDryRun"'),
        ({"timeoutSeconds": 0}, "between 1 and 30 seconds"),
        ({"admissionReviewVersions": ["v2"]}, "must include at least one of v1, v1beta1"),
        ({"rules": [rule("pods/*", "pods/exec")]}, "if 'pods/*' is present, must not specify pods/exec"),
        ({"rules": [rule("pods", operation="PATCH")]}, 'operations[0]: Unsupported value: "PATCH"'),
        ({"clientConfig": {}}, "exactly one of url or service is required"),
        ({"clientConfig": {"url": "http://a"}}, "'https' is the only allowed URL scheme"),
        ({"clientConfig": {"url": "https://a:b"}}, 'invalid port ":b" after host'),
        ({"clientConfig": {"service": {**service, "path": "/a//b"}}}, "segment[1] may not be empty"),
    ):
        refused = await api("POST", MUTATING, named("a", webhooks=[other.webhook("a", answering()) | change]))
        assert (refused.status, text in refused.body["message"]) == (422, True), refused.body


async def test_the_path_of_a_url_is_normalized(api: Api, other: ExtensionServer) -> None:
    hook = other.webhook("clean", answering(), rule("configmaps"))
    hook["clientConfig"]["url"] = hook["clientConfig"]["url"].replace("/clean", "//a//../clean/")
    await given(api, MUTATING, named("a", webhooks=[hook]))
    await given(api, f"{CORE}/configmaps", named("a"))


async def test_an_undecodable_patch_is_ignored_only_from_1_34_on(
    api: Api, other: ExtensionServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    hook = other.webhook("odd", answering(patch="e30=", patchType="JSONPatch"), rule("configmaps"))  # The patch is {}.
    await given(api, MUTATING, named("a", webhooks=[hook | {"failurePolicy": "Ignore"}]))
    await given(api, f"{CORE}/configmaps", named("a"))
    monkeypatch.setenv(version.VARIABLE, "v1.33.4")
    refused = await api("POST", f"{CORE}/configmaps", named("b"))
    assert (refused.status, "cannot unmarshal object" in refused.body["message"]) == (500, True)


async def test_a_sidecar_gets_defaults_and_the_token_and_the_call_is_counted(api: Api, other: ExtensionServer) -> None:
    sidecar = other.webhook(
        "sidecar", patching(add("/spec/containers/-", {"name": "b", "image": "envoy"})), rule("pods")
    )
    await given(api, MUTATING, named("a", webhooks=[sidecar]))
    first, second = (await given(api, f"{CORE}/pods", named("a", spec=POD)))["spec"]["containers"]
    assert second == {**first, "name": "b", "image": "envoy"}
    counted = (
        'webhook_request_total{code="200",name="sidecar.example.com",operation="CREATE",rejected="false",type="admit"} '
        "1"
    )
    metrics = (await api("GET", "/metrics")).body
    assert counted in metrics
    assert re.search(r'rest_client_requests_total{code="200",.*method="POST"} 1', metrics)
    in_webhook, whole, own = map(
        float, re.findall(r'seconds_sum.*"(?:POST.*pods",subresource=""|sidecar).* (\S+)', metrics)
    )
    assert 0 < own <= whole - in_webhook


async def test_a_custom_object_is_shown_in_the_version_of_the_rule_and_pruned_afterwards(
    api: Api, other: ExtensionServer
) -> None:
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"size": {"type": "integer"}}}}
    versions = [{"name": name, "served": True, "storage": name == "v1", "schema": schema} for name in ("v1", "v2")]
    spec = {
        "group": "a.example",
        "scope": "Cluster",
        "names": {"kind": "Node", "plural": "nodes"},
        "versions": versions,
    }
    await given(api, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", named("nodes.a.example", spec=spec))
    sizing = other.webhook(
        "size", patching(add("/size", 1), add("/unknown", 1)), rule("nodes", group="a.example", version="v1")
    )
    await given(api, MUTATING, named("a", webhooks=[sizing]))
    async with asyncio.timeout(60):
        while (await api("GET", "/apis/a.example/v2/nodes")).status != 200:
            await api("GET", MUTATING)  # a read of etcd, during which the definition is established
    made = await given(api, "/apis/a.example/v2/nodes", named("a", apiVersion="a.example/v2", kind="Node"))
    assert made == {"apiVersion": "a.example/v2", "kind": "Node", "metadata": made["metadata"], "size": 1}
    (asked,) = (one.body["request"] for one in other.asked)
    assert (asked["requestKind"]["version"], asked["object"]["apiVersion"]) == ("v2", "a.example/v1")
    assert "spec" not in asked["object"]  # it is no Node to the plugin that taints new ones


async def test_a_service_without_endpoints_stops_all_but_the_repair(api: Api, other: ExtensionServer) -> None:
    address = (await given(api, f"{CORE}/services", named("a", spec={"ports": [{"port": 443}]})))["spec"]["clusterIP"]
    down = other.webhook(
        "down", answering(), rule("*/*", group="*"), clientConfig={"service": {"namespace": "default", "name": "a"}}
    )
    await given(api, MUTATING, named("a", webhooks=[down]))
    assert (await api("POST", f"{CORE}/configmaps", named("a"))).body["message"] == (
        'Internal error occurred: failed calling webhook "down.example.com": failed to call webhook: '
        f'Post "https://a.default.svc:443/?timeout=10s": dial tcp {address}:443: connect: connection refused'
    )
    assert (await api("DELETE", f"{MUTATING}/a")).status == 200


async def test_no_answer_of_a_webhook_makes_the_server_panic(api: Api, other: ExtensionServer) -> None:
    await given(api, f"{CORE}/pods", named("a", spec=POD))
    await given(api, MUTATING, named("a", webhooks=[other.webhook("odd", answering(), rule("pods/*"))]))
    values = (None, {}, [], [None], "x", 1)
    behaviours = [
        patching(add(path, value))
        for path in ("", "/kind", "/metadata", "/metadata/managedFields", "/spec", "/status")
        for value in values
    ]
    behaviours += [
        answering(**{field: value}) for field in ("patch", "warnings", "auditAnnotations") for value in values
    ]
    behaviours += [answering(allowed=False, status={"details": value}) for value in values]
    behaviours += [
        patching({}),
        patching({"op": 1, "path": 1}),
        lambda _: Raw(200, b"<html>"),
        lambda _: Raw(200, b"null"),
    ]
    requests = [
        ("POST", "", named("b", spec=POD)),
        ("PATCH", "/a", {"metadata": {"labels": {"a": "b"}}}),
        ("POST", "/a/eviction", named("a")),
    ]
    for index, behaviour in enumerate(behaviours):
        other.paths["/odd"] = behaviour
        for method, path, body in requests:
            media = "application/merge-patch+json" if method == "PATCH" else "application/json"
            answer = await api(method, f"{CORE}/pods{path}?dryRun=All", body, content_type=media)
            assert "panic" not in str(answer.body), (index, method, path)


async def test_a_node_gets_tokens_only_for_its_pods(api: Api) -> None:
    rbac, node = (
        "/apis/rbac.authorization.k8s.io/v1",
        {"Impersonate-User": "system:node:a", "Impersonate-Group": "system:nodes"},
    )
    await given(
        api, f"{rbac}/clusterroles", named("a", rules=[{"apiGroups": [""], "resources": ["*"], "verbs": ["*"]}])
    )
    subjects = [{"kind": "Group", "name": "system:nodes"}]
    await given(
        api, f"{rbac}/clusterrolebindings", named("a", roleRef={"kind": "ClusterRole", "name": "a"}, subjects=subjects)
    )
    api.app.identity.issuer = object()  # never reached
    refused = await api("POST", f"{CORE}/serviceaccounts/default/token", {"spec": {}}, **node)
    assert refused.body["message"].endswith("node requested token not bound to a pod")


def test_the_user_whose_name_fits_best_speaks_to_a_webhook(tmp_path: Path) -> None:
    users = [{"name": name, "user": {"token": name}} for name in ("a.b.svc", "*.b.svc:8443", "*")]
    (tmp_path / "users").write_text(
        json.dumps({"users": [*users, {"name": "old", "user": {"username": "a", "password": "b"}}]})
    )
    credentials = Credentials(str(tmp_path / "users"))
    assert [credentials.towards(Address("a.b.svc", port)).config.token for port in (443, 8443, 9443)] == [
        "a.b.svc",
        "*.b.svc:8443",
        "*",
    ]
    assert credentials.towards(Address("old", 443)).headers == {"Authorization": "Basic YTpi"}


async def test_an_image_policy_needs_a_configuration_and_fails_closed(tmp_path: Path, other: ExtensionServer) -> None:
    def serving(**policy: Any) -> Any:
        plugins = [{"name": "ImagePolicyWebhook", "configuration": {"imagePolicy": policy}}] if policy else []
        (tmp_path / "admission").write_text(
            json.dumps(
                {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration", "plugins": plugins}
            )
        )
        flags = [
            "--enable-admission-plugins=ImagePolicyWebhook",
            f"--admission-control-config-file={tmp_path / 'admission'}",
        ]
        return api_in_process.serving(tmp_path, flags)

    backend = tmp_path / "backend"
    for policy, text in (
        ({}, "no config specified"),
        ({"allowTTL": 1801}, "between 1s and 30m0s"),
        ({"kubeConfigFile": str(backend)}, "no such file"),
    ):
        with pytest.raises(StartupError, match=text):
            await serving(**policy).__aenter__()
    clusters = [{"name": "a", "cluster": {"server": other.nobody["url"]}}]
    backend.write_text(
        json.dumps(
            {"clusters": clusters, "contexts": [{"name": "a", "context": {"cluster": "a"}}], "current-context": "a"}
        )
    )
    async with serving(kubeConfigFile=str(backend)) as api:
        refused = await api("POST", f"{CORE}/pods", named("a", spec=POD))
        await api.app.webhooks.connections.close()
    assert (refused.status, refused.body["message"].rpartition(": ")[2]) == (403, "connection refused")


async def test_an_aggregated_server_that_talks_nonsense_spoils_no_document(api: Api, other: ExtensionServer) -> None:
    services = "/apis/apiregistration.k8s.io/v1/apiservices"
    other.paths["/apis/zoo.example/v1"] = lambda _: {"resources": 1}
    other.paths["/apis/zoo.example/v1beta1"] = lambda _: {"resources": [{"name": "cats", "kind": "Cat"}]}
    other.paths["/openapi/v2"] = lambda _: {"definitions": ["cat"]}
    await given(api, f"{CORE}/services", named(SERVICE, spec={"type": "ExternalName", "externalName": "localhost"}))
    way = {"service": {"namespace": "default", "name": SERVICE, "port": other.server_port}, "caBundle": other.ca_bundle}
    for served, priority in (("v1beta1", 100), ("v1", 50)):
        spec = {
            "group": "zoo.example",
            "version": served,
            "groupPriorityMinimum": 17750,
            "versionPriority": priority,
            **way,
        }
        await given(api, services, named(f"{served}.zoo.example", spec=spec))
    cacher = api.app.core.resources.by_group("apiregistration.k8s.io", "apiservices").store.cacher
    async with Scope() as scope, asyncio.timeout(60):
        scope.start(api.app.aggregator.run())
        while not all(b"Passed" in one.data for one in cacher.items.values()):
            await cacher.wait_changed(cacher.end, asyncio.get_running_loop().time() + 60)
    listed = (
        await api("GET", "/apis", Accept="application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList")
    ).body["items"]
    groups = {one["metadata"]["name"]: one["versions"] for one in listed}
    assert list(groups).index("apps") < list(groups).index("zoo.example") < list(groups).index("authentication.k8s.io")
    assert [(one["version"], one["freshness"]) for one in groups["zoo.example"]] == [
        ("v1beta1", "Current"),
        ("v1", "Stale"),
    ]
    assert (await api("GET", "/openapi/v2")).status == 200


async def test_a_webhook_neither_causes_a_second_write_nor_excuses_an_applied_null(
    api: Api, other: ExtensionServer
) -> None:
    hook = other.webhook("size", patching(add("/spec/size", 2)), rule("widgets", group="a.example"))
    await given(api, MUTATING, named("a", webhooks=[hook]))
    await given(api, custom_resources.CRDS, custom_resources.definition("a.example"))
    widgets = custom_resources.widgets("a.example/v1")
    await eventually_async(lambda: api("GET", widgets), lambda listed: listed.status == 200)
    apply = functools.partial(
        api, "PATCH", f"{widgets}/a", content_type=custom_resources.APPLY, query={"fieldManager": "a"}
    )
    widget = custom_resources.widget("a.example/v1", spec={"size": 1})
    await apply(widget)
    aging = [add("/metadata/managedFields/0/time", "2001-01-01T00:00:00Z"), add("/metadata/generateName", "a")]
    aged = await api("PATCH", f"{widgets}/a", aging, content_type="application/json-patch+json")
    assert (await apply(widget)).body == aged.body
    assert (await apply(widget | {"status": None})).status == 422
