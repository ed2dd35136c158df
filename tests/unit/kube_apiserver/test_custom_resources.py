"""Custom resources through the whole server.

Words and codes are compared with upstream's in component/apiserver/test_custom_resources_beside_real.py.
"""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api import api_in_process
from harness.kube_api.api_in_process import Api
from harness.kube_api.custom_resources import (
    APPLY,
    CRDS,
    MERGE,
    SPOILED,
    converting,
    definition,
    read,
    version,
    widget,
    widgets,
)
from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.catalogue import openapi_protobuf
from kubette.kube_apiserver.catalogue.remote import RemoteAPI
from kubette.kube_apiserver.kinds.apiextensions import v1beta1
from kubette.kube_apiserver.storage.store import Store

pytestmark = pytest.mark.slow

GROUP, NAME = "a.example", "widgets.a.example"
V1, V2 = f"{GROUP}/v1", f"{GROUP}/v2"
CRD = f"{CRDS}/{NAME}"


@pytest.fixture
async def api(tmp_path: Path) -> AsyncIterator[Api]:
    async with api_in_process.serving(tmp_path) as served:
        yield served


def store_of(api: Api, group: str = "apiextensions.k8s.io", resource: str = "customresourcedefinitions") -> Store:
    found = api.app.core.resources.by_group(group, resource)
    assert found is not None
    assert found.store is not None
    return found.store


async def until(store: Store, key: str, holds: Callable[[Object], object]) -> Object:
    """What is not there is given as an empty object."""
    await store.consistent()
    async with asyncio.timeout(60):
        while not holds(obj := found.object() if (found := store.cacher.items.get(key)) else {}):
            await store.cacher.wait_changed(store.cacher.end, asyncio.get_running_loop().time() + 60)
    return obj


async def done(api: Api, method: str, path: str, body: Any = None) -> Any:
    answer = await api(method, path, body, content_type=MERGE if method == "PATCH" else "application/json")
    assert answer.status < 300, answer.body
    return answer.body


async def define(api: Api, crd: Object) -> None:
    await done(api, "POST", CRDS, crd)
    await until(store_of(api), meta.name(crd), lambda found: meta.condition(found, "Established"))


async def redefine(api: Api, *versions: Object) -> None:
    await done(api, "PATCH", CRD, {"spec": {"versions": versions}})
    await api("GET", f"/apis/{GROUP}/v1/others")  # the server catches up before it denies a resource


async def test_a_stored_number_that_exceeds_its_format_blocks_only_its_own_change(api: Api) -> None:
    await define(api, definition(GROUP))
    stored = await done(api, "POST", widgets(V1), widget(V1, spec={"a": 2**31}))
    path = f"{widgets(V1)}/{meta.name(stored)}"
    await redefine(api, version(spec="{type: object, additionalProperties: {type: integer, format: int32}}"))
    await done(api, "PATCH", path, {"spec": {"b": 2**31 - 1}})
    refused = await api("PATCH", path, {"spec": {"a": 2**31 + 1}}, content_type=MERGE)
    assert refused.body["message"].endswith("Checked value must be of type integer with format int32 in spec.a")
    await done(api, "DELETE", path)


async def test_a_new_schema_prunes_and_defaults_old_objects_and_spares_what_does_not_change(api: Api) -> None:
    await define(api, definition(GROUP))
    await done(api, "POST", widgets(V1), widget(V1, spec={"size": 10, "odd": 1}))
    index = await done(api, "GET", "/openapi/v3")
    await done(api, "GET", widgets(V1))
    await redefine(
        api,
        version(
            spec="{type: object, properties: {size: {type: integer, maximum: 5}, colour: {type: string, default: red}}}"
        ),
    )
    assert (await done(api, "GET", widgets(V1)))["items"][0]["spec"] == {"size": 10, "colour": "red"}
    await done(api, "PATCH", f"{widgets(V1)}/a", {"spec": {"colour": "blue"}})
    refused = await api("PATCH", f"{widgets(V1)}/a", {"spec": {"size": 9}}, content_type=MERGE)
    assert refused.body["message"].endswith("spec.size in body should be less than or equal to 5")
    assert [
        path for path, url in (await done(api, "GET", "/openapi/v3"))["paths"].items() if index["paths"][path] != url
    ] == [f"apis/{V1}"]


async def test_the_storage_version_changes_as_objects_are_written(api: Api, tmp_path: Path) -> None:
    with converting(tmp_path) as converter:
        await define(api, definition(GROUP, version(), version("v2"), conversion=converter.conversion))
        for name in "ab":
            await done(api, "POST", widgets(V1), widget(V1, name, spec={"size": 1}))
        lists = await asyncio.gather(*(done(api, "GET", widgets(V2)) for _ in range(3)))
        assert [item["spec"] for one in lists for item in one["items"]] == [{"count": 1}] * 6
        assert [len(review["request"]["objects"]) for review in converter.reviews] == [2]
        await redefine(api, version(storage=False), version("v2", storage=True))
        await done(api, "PATCH", f"{widgets(V1)}/a", {})
    store = store_of(api, GROUP, "widgets")
    assert [(await store.get("default", name)).object()["spec"] for name in "ab"] == [{"count": 1}, {"size": 1}]
    assert (await done(api, "GET", CRD))["status"]["storedVersions"] == ["v1", "v2"]
    # The webhook is gone: that fails what needs it, and nothing else.
    assert (await done(api, "GET", f"{widgets(V2)}/a"))["spec"] == {"count": 1}
    assert (
        (await api("GET", f"{widgets(V2)}/b"))
        .body["message"]
        .startswith(f"conversion webhook for {V1}, Kind=Widget failed: Post ")
    )
    await done(api, "DELETE", CRD)
    await until(
        store_of(api), NAME, lambda crd: "could not issue all deletes: conversion webhook" in str(crd["status"])
    )


async def test_apply_removes_no_field_that_another_holds_under_another_name(api: Api, tmp_path: Path) -> None:
    async def applied(api_version: str, manager: str, **spec: int) -> Any:
        path = f"{widgets(api_version)}/a?fieldManager={manager}"
        return (await api("PATCH", path, widget(api_version, spec={"note": 1, **spec}), content_type=APPLY)).body

    with converting(tmp_path) as converter:
        await define(api, definition(GROUP, version(), version("v2"), conversion=converter.conversion))
        await applied(V1, "m", size=1)
        assert (await applied(V2, "n", count=2))["reason"] == "Conflict"
        await applied(V2, "n", count=1)
        assert (await applied(V1, "m"))["spec"] == {"note": 1, "size": 1}
        assert (await applied(V1, "n"))["spec"] == {"note": 1}


async def test_objects_go_before_their_definition_also_when_no_version_is_served(api: Api) -> None:
    await define(api, definition(GROUP))
    await done(api, "POST", widgets(V1), widget(V1))
    store = store_of(api, GROUP, "widgets")
    await redefine(api, version(served=False))
    assert (await api("GET", widgets(V1))).status == 404
    await done(api, "DELETE", CRD)
    await until(store_of(api), NAME, lambda crd: not crd)
    assert await store.find("default", "a") is None
    await define(api, definition(GROUP, scope="Cluster", names={"plural": "widgets", "kind": "Other"}))
    await done(api, "POST", f"/apis/{V1}/widgets", widget(V1, "b", kind="Other"))
    assert [(item["kind"], meta.key(item)) for item in (await done(api, "GET", f"/apis/{V1}/widgets"))["items"]] == [
        ("Other", "b")
    ]


async def test_a_definition_cannot_take_the_place_of_a_built_in_kind(api: Api) -> None:
    await define(api, definition(GROUP))
    twin = definition("apiextensions.k8s.io", names={"plural": "customresourcedefinitions", "kind": "Twin"})
    twin["metadata"]["annotations"] = {"api-approved.kubernetes.io": "unapproved"}
    await define(api, twin)
    await done(api, "DELETE", f"{CRDS}/{meta.name(twin)}")
    await until(store_of(api), meta.name(twin), lambda crd: not crd)
    assert [meta.name(crd) for crd in (await done(api, "GET", CRDS))["items"] if not meta.is_being_deleted(crd)] == [
        NAME
    ]


async def test_a_kind_with_the_name_of_a_built_in_one_gets_none_of_its_treatment(api: Api) -> None:
    for kind, plural in sorted({(one.kind.kind, one.kind.resource) for one in api.app.core.resources}):
        await define(api, definition(GROUP, names={"plural": plural, "kind": kind}))
        path = f"/apis/{V1}/namespaces/default/{plural}"
        await done(api, "POST", path, widget(V1, kind=kind, spec={"containers": 1}))
        changed = await done(api, "PATCH", f"{path}/a", {"spec": {"template": 2}})
        assert changed["spec"] == {"containers": 1, "template": 2}, kind
        assert (await done(api, "DELETE", f"{path}/a"))["status"] == "Success", kind


async def test_a_placeholder_for_authorities_keeps_a_definition_from_being_established(api: Api) -> None:
    webhook = {
        "clientConfig": {"service": {"namespace": "default", "name": "none"}, "caBundle": "b2Rk"},
        "conversionReviewVersions": ["v1"],
    }
    await define(api, definition(GROUP, conversion={"strategy": "Webhook", "webhook": webhook}))
    assert "InvalidCABundle" in str(await done(api, "GET", CRD))
    await done(api, "PATCH", CRD, {"spec": {"conversion": None}})
    await until(store_of(api), NAME, lambda crd: meta.is_condition_true(crd, "Established"))


async def test_a_definition_from_the_days_without_pruning_is_served_and_marked(api: Api) -> None:
    old = await done(api, "POST", f"{CRDS}?dryRun=All", definition(GROUP))
    old["spec"] |= {"preserveUnknownFields": True, "versions": [version(spec="{}")]}
    await store_of(api).create("", NAME, old)
    crd = await until(store_of(api), NAME, lambda crd: meta.is_condition_true(crd, "NonStructuralSchema"))
    assert "properties[spec].type: Required value" in str(meta.condition(crd, "NonStructuralSchema"))
    assert (await done(api, "POST", widgets(V1), widget(V1, odd=1)))["odd"] == 1
    await done(api, "PATCH", CRD, {"spec": {"preserveUnknownFields": False, "versions": [version()]}})
    await until(store_of(api), NAME, lambda crd: meta.condition(crd, "NonStructuralSchema") is None)


async def test_a_snapshot_stays_as_it_was_and_a_group_version_has_one_owner(api: Api) -> None:
    catalogue = api.app.core.catalogue
    first = catalogue.current
    await define(api, definition(GROUP))
    await done(api, "GET", widgets(V1))
    second = catalogue.current
    catalogue.replace_remote([RemoteAPI(GROUP, "v1", 1, 1), RemoteAPI("apps", "v1", 1, 1)])
    assert [one.find(GROUP, "v1", "widgets") is not None for one in (first, second, catalogue.current)] == [
        False,
        True,
        False,
    ]
    assert catalogue.current.remote("apps", "v1") is None


async def test_what_is_nested_too_deeply_is_refused_and_what_is_taken_can_be_changed_and_published(api: Api) -> None:
    def nested(depth: int) -> Any:
        return json.loads('{"a":' * depth + "1" + "}" * depth)

    await define(api, definition(GROUP, version(status="{type: array, items: " * 93 + "{type: string}" + "}" * 93)))
    assert api.app.core.resources.openapi.v2(openapi_protobuf.MEDIA_TYPE).body
    await done(api, "POST", widgets(V1), widget(V1, spec=nested(100)))
    await done(api, "PATCH", f"{widgets(V1)}/a", {"spec": {"b": 1}})
    for method, rest, media_type in (
        ("POST", "", "application/json"),
        ("PATCH", "/a", MERGE),
        ("PATCH", "/a?fieldManager=m", APPLY),
    ):
        refused = await api(method, widgets(V1) + rest, widget(V1, spec=nested(600)), content_type=media_type)
        assert (refused.status, "depth" in refused.body["message"]) == (400, True)


async def test_a_conversion_webhook_may_change_labels_and_no_other_metadata(api: Api, tmp_path: Path) -> None:
    with converting(tmp_path) as converter:
        await define(api, definition(GROUP, version(), version("v2"), conversion=converter.conversion))
        stored = await done(api, "POST", widgets(V1), widget(V1, spec={"size": 1}))
        for words, converter.spoil in SPOILED.items():
            assert words in (await api("GET", f"{widgets(V2)}/a")).body.get("message", "")
        changes = {"labels": {"a": "b"}, "finalizers": ["a.b/c"]}
        converter.spoil = lambda response: response["convertedObjects"][0]["metadata"].update(changes)
        converted = await done(api, "GET", f"{widgets(V2)}/a")
    assert converted["metadata"] == stored["metadata"] | {"labels": {"a": "b"}}


async def test_a_definition_waits_for_its_kind_until_the_holder_is_deleted(api: Api) -> None:
    await define(api, definition(GROUP))
    names = {"plural": "others", "singular": "other", "kind": "Widget", "listKind": "Others"}
    await define(api, definition(GROUP, names=names))
    status = (await done(api, "GET", f"{CRDS}/others.{GROUP}"))["status"]
    assert status["acceptedNames"] == names | {"kind": ""}
    assert {one["reason"]: one["status"] for one in status["conditions"]} == {
        "KindConflict": "False",
        "NotAccepted": "False",
    }
    await done(api, "DELETE", CRD)
    crd = await until(store_of(api), f"others.{GROUP}", lambda crd: meta.is_condition_true(crd, "Established"))
    assert crd["status"]["acceptedNames"] == names


async def test_an_established_definition_keeps_its_scope_and_its_stored_versions(api: Api) -> None:
    await define(api, definition(GROUP))
    for path, change, words in (
        (CRD, {"spec": {"scope": "Cluster"}}, "field is immutable"),
        (CRD, {"spec": {"names": {"plural": "others"}}}, "field is immutable"),
        (CRD, {"spec": {"versions": [version("v2", storage=True)]}}, "v1 was previously a storage version"),
    ):
        assert words in (await api("PATCH", path, change, content_type=MERGE)).body.get("message", "")


async def test_a_deprecated_version_recommends_only_a_better_one_that_is_served(api: Api) -> None:
    deprecated = [version(name, deprecated=True) for name in ("v1beta1", "v2")]
    await define(api, definition(GROUP, version(), version("v3", served=False), *deprecated))
    assert [(await api("GET", widgets(f"{GROUP}/{name}"))).warnings for name in ("v1beta1", "v1", "v2")] == [
        [f"{GROUP}/v1beta1 Widget is deprecated; use {V1} Widget"],
        [],
        [f"{V2} Widget is deprecated"],
    ]


async def test_openapi_spells_out_what_the_extensions_of_a_schema_mean(api: Api) -> None:
    embedded = "{type: object, x-embedded-resource: true, x-preserve-unknown-fields: true}"
    await define(api, definition(GROUP, version(spec="{x-int-or-string: true, example: 1}", status=embedded)))
    await done(api, "GET", widgets(V1))
    document = await done(api, "GET", f"/openapi/v3/apis/{V1}")
    fields = document["components"]["schemas"]["example.a.v1.Widget"]["properties"]
    assert fields["spec"] == read("{x-int-or-string: true, example: 1, anyOf: [{type: integer}, {type: string}]}")
    assert fields["status"]["required"] == ["kind", "apiVersion"]
    assert fields["status"]["properties"].keys() == {"kind", "apiVersion", "metadata"}


def test_a_definition_that_upstream_stored_as_v1beta1_is_read_as_v1() -> None:
    same = read("{group: a.example, scope: Cluster, names: {plural: as, kind: A}}")
    old = read("""
        version: v1
        validation: {openAPIV3Schema: {type: object}}
        additionalPrinterColumns: [{JSONPath: .a}]
        conversion: {strategy: Webhook, webhookClientConfig: {url: a}}
    """)
    new = read("""
        versions:
        - name: v1
          served: true
          storage: true
          schema: {openAPIV3Schema: {type: object}}
          additionalPrinterColumns: [{jsonPath: .a}]
        conversion: {strategy: Webhook, webhook: {clientConfig: {url: a}, conversionReviewVersions: [v1beta1]}}
        preserveUnknownFields: true
    """)
    assert v1beta1.to_v1({"spec": same | old}) == {"apiVersion": "apiextensions.k8s.io/v1", "spec": same | new}
