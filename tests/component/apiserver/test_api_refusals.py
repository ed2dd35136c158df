"""What the API server refuses after a definition or a key has changed. Upstream's server must agree."""

import base64
import itertools
import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from harness.etcd import etcd_processes
from harness.etcd.etcd_processes import OURS
from harness.kube_api import apiserver, guarded
from harness.kube_api.api_in_process import Answer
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
from harness.kube_api.guarded import Guarded
from harness.processes.eventually import eventually
from harness.session import isolation
from harness.tls import pki
from kubette.apimachinery.objects import Object

pytestmark = pytest.mark.slow

SIZE = "{type: object, properties: {size: {type: integer}}}"
TEXT_SIZE = "{type: object, properties: {size: {type: string}}}"
COLOURED = "{type: object, properties: {size: {type: integer}, colour: {type: string}}}"
ATOMIC = "{type: object, x-map-type: atomic, properties: {size: {type: integer}, colour: {type: string}}}"
PARTS = "{type: object, properties: {parts: {type: array, %s items: {type: object, %s properties: {%s}}}}}"
NAMED = "name: {type: string}, size: {type: integer}"
PLAIN_LIST = PARTS % ("", "", NAMED)
KEYED_LIST = PARTS % ("x-list-type: map, x-list-map-keys: [name],", "required: [name],", NAMED)
GONE = "request to convert CR to an invalid group/version: GROUP/v2"
UNDECLARED = ".spec.colour: field not declared in schema"
_numbers = itertools.count()


@pytest.fixture(scope="module", params=guarded.SERVERS)
def api(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Guarded]:
    with isolation.sealed(), guarded.running(tmp_path_factory.mktemp("refusals"), request.param) as server:
        yield server


class Widgets:
    """A definition in a group of its own, and its one object. v1 is always the storage version."""

    def __init__(self, api: Guarded, *versions: Object, **more: Any) -> None:
        self.api = api
        self.group = f"g{next(_numbers)}.example.test"
        self.crd = f"{CRDS}/widgets.{self.group}"
        api.create(CRDS, definition(self.group, *versions, **more))
        eventually(lambda: api("GET", widgets(f"{self.group}/v1")).status == 200)

    def redefine(self, *versions: Object) -> None:
        """Replace the versions, and wait until they are served. A new warning shows that."""
        mark = f"change {next(_numbers)}"
        marked = [one | {"deprecated": True, "deprecationWarning": mark} for one in versions]
        answer = self.api("PATCH", self.crd, {"spec": {"versions": marked}}, content_type=MERGE)
        assert answer.status == 200, answer.body
        eventually(lambda: f'"{mark}"' in self.api("GET", widgets(f"{self.group}/v1")).headers.get("Warning", ""))

    def apply(self, name: str, manager: str, spec: Object) -> Answer:
        path = f"{widgets(f'{self.group}/{name}')}/a?fieldManager={manager}"
        return self.api("PATCH", path, widget(f"{self.group}/{name}", spec=spec), content_type=APPLY)

    def patch(self, change: Object, subresource: str = "") -> Answer:
        path = f"{widgets(f'{self.group}/v1')}/a{subresource}?fieldManager=patcher"
        return self.api("PATCH", path, change, content_type=MERGE)


def managers(answer: Answer) -> set[str]:
    assert answer.status in (200, 201), answer.body
    return {entry["manager"] for entry in answer.body["metadata"].get("managedFields", ())}


@dataclass(frozen=True)
class Change:
    """`first` applies `before` in the last of the `old` versions. After the change, `manager` applies `after` in v1."""

    old: list[Object]
    before: Object
    new: list[Object]
    manager: str
    after: Object
    code: int
    message: str = ""


TWO = [version("v1", SIZE), version("v2", SIZE)]
GROWN = [version("v1", COLOURED), version("v2", SIZE)]
CHANGES = {
    "the applier's version is gone": Change(TWO, {"size": 1}, TWO[:1], "first", {"size": 2}, 500, GONE),
    "another manager's version is gone": Change(TWO, {"size": 1}, TWO[:1], "second", {}, 500, GONE),
    "the version is only not served": Change(
        TWO, {"size": 1}, [TWO[0], TWO[1] | {"served": False}], "first", {"size": 2}, 200
    ),
    "the applier's version lacks a field": Change(
        TWO,
        {"size": 1},
        GROWN,
        "first",
        {"colour": "red"},
        500,
        f"failed to prune fields: failed to convert merged object to last applied version: {UNDECLARED}",
    ),
    "another manager's version lacks a field": Change(
        TWO, {"size": 1}, GROWN, "second", {"colour": "red"}, 500, f"failed to convert new object: {UNDECLARED}"
    ),
    "the manager's version has lost a field": Change(
        [version("v1", COLOURED), version("v2", COLOURED)], {"colour": "red"}, GROWN, "second", {}, 500, UNDECLARED
    ),
    "a field has another type": Change(
        TWO[:1],
        {"size": 1},
        [version("v1", TEXT_SIZE)],
        "first",
        {"size": "big"},
        500,
        "failed to create typed live object (default/a; GROUP/v1, Kind=Widget): .spec.size: expected string, got "
        "&value.valueUnstructured{Value:1}",
    ),
    "a list has got a key that an item lacks": Change(
        [version("v1", PLAIN_LIST)],
        {"parts": [{"size": 1}]},
        [version("v1", KEYED_LIST)],
        "first",
        {"parts": [{"name": "x"}]},
        500,
        "failed to create typed live object (default/a; GROUP/v1, Kind=Widget): .spec.parts: element 0: associative "
        'list with keys has an element that omits all key fields ["name"] (and doesn\'t have default values for any '
        "key fields)",
    ),
    "a struct has become atomic": Change(
        [version("v1", COLOURED)],
        {"size": 1},
        [version("v1", ATOMIC)],
        "second",
        {"colour": "red"},
        409,
        'Apply failed with 1 conflict: conflict with "first": .spec',
    ),
    "a list has become atomic": Change(
        [version("v1", KEYED_LIST)],
        {"parts": [{"name": "x"}]},
        [version("v1", PLAIN_LIST)],
        "second",
        {"parts": [{"name": "y"}]},
        409,
        'Apply failed with 1 conflict: conflict with "first": .spec.parts',
    ),
    "a struct is atomic only in the new version": Change(
        [version("v1", COLOURED), version("v2", COLOURED)],
        {"size": 1},
        [version("v1", ATOMIC), version("v2", COLOURED)],
        "second",
        {"size": 2},
        409,
        'Apply failed with 1 conflict: conflict with "first": .spec.size',
    ),
}


@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
def test_an_apply_after_a_change_of_the_definition(api: Guarded, change: Change) -> None:
    kind = Widgets(api, *change.old)
    assert kind.apply(change.old[-1]["name"], "first", change.before).status == 201
    kind.redefine(*change.new)
    answer = kind.apply("v1", change.manager, change.after)
    assert (answer.status, answer.body.get("message", "")) == (change.code, change.message.replace("GROUP", kind.group))


@pytest.mark.parametrize("name", ["the applier's version is gone", "the applier's version lacks a field"])
def test_another_write_drops_the_managed_fields_and_so_lets_applies_in(api: Guarded, name: str) -> None:
    change = CHANGES[name]
    kind = Widgets(api, *change.old)
    kind.apply("v2", "first", change.before)
    kind.redefine(*change.new)
    assert managers(kind.patch({"spec": change.after})) == set()
    assert "first" in managers(kind.apply("v1", "first", change.after))


def test_a_manager_of_an_unserved_version_still_owns_its_renamed_field(api: Guarded, tmp_path: Path) -> None:
    with converting(tmp_path) as converter:
        kind = Widgets(api, version("v1"), version("v2"), conversion=converter.conversion)
        kind.apply("v2", "first", {"count": 1})
        kind.redefine(version("v1"), version("v2", served=False))
        answer = kind.apply("v1", "second", {"size": 2})
    assert answer.body.get("message") == 'Apply failed with 1 conflict: conflict with "first": .spec.count'


@pytest.mark.parametrize(
    ("wrong", "subresource", "wanted"),
    [
        ({}, "", {"forged"}),
        ({}, "/status", {"first"}),
        ({"apiVersion": ""}, "", {"first"}),
        ({"fieldsType": ""}, "", {"first"}),
        ({"fieldsType": "FieldsV2"}, "", {"first"}),
        ({"operation": "Replace"}, "", {"first"}),
        ({"apiVersion": "other.test/v1"}, "", set()),
    ],
    ids=str,
)
def test_only_sound_managed_fields_are_taken_from_a_client(
    api: Guarded, wrong: Object, subresource: str, wanted: set[str]
) -> None:
    kind = Widgets(api, version(subresources={"status": {}}))
    (entry,) = kind.apply("v1", "first", {"size": 1}).body["metadata"]["managedFields"]
    forged = entry | {"manager": "forged"} | wrong
    assert managers(kind.patch({"metadata": {"managedFields": [forged]}}, subresource)) == wanted


def with_spec(schema: str) -> Object:
    return {"spec": {"versions": [version("v1", schema)]}}


WEBHOOK = {"clientConfig": {"url": "https://127.0.0.1:1"}, "conversionReviewVersions": ["v1"]}
KEYED = "{type: array, x-list-type: map, x-list-map-keys: [a], items: %s}"
UPDATES = {
    "missing from spec.versions; v1 was previously a storage version": {
        "spec": {"versions": [version("v2", storage=True)]}
    },
    "must have exactly one version marked as storage version": {"spec": {"versions": [version(storage=False)]}},
    "must contain unique version names": {"spec": {"versions": [version(), version(storage=False)]}},
    'spec.scope: Invalid value: "Cluster": field is immutable': {"spec": {"scope": "Cluster"}},
    'spec.names.kind: Invalid value: "Other": field is immutable': {"spec": {"names": {"kind": "Other"}}},
    'spec.names.plural: Invalid value: "others": field is immutable': {"spec": {"names": {"plural": "others"}}},
    'spec.group: Invalid value: "other.test": field is immutable': {"spec": {"group": "other.test"}},
    "kind and listKind may not be the same": {"spec": {"names": {"listKind": "Widget"}}},
    "cannot set to true, set x-kubernetes-preserve-unknown-fields": {"spec": {"preserveUnknownFields": True}},
    "required when strategy is set to Webhook": {"spec": {"conversion": {"strategy": "Webhook"}}},
    "should not be set when strategy is not set to Webhook": {"spec": {"conversion": {"webhook": WEBHOOK}}},
    "must include at least one of v1, v1beta1": {
        "spec": {"conversion": {"strategy": "Webhook", "webhook": WEBHOOK | {"conversionReviewVersions": ["v9"]}}}
    },
    "can only be set for deprecated versions": {"spec": {"versions": [version(deprecationWarning="old")]}},
    "should be a json path under .spec": {
        "spec": {
            "versions": [version(subresources={"scale": {"specReplicasPath": ".a", "statusReplicasPath": ".status.a"}})]
        }
    },
    "must be object if x-kubernetes-map-type is specified": with_spec("{type: string, x-map-type: atomic}"),
    "must be array if x-kubernetes-list-type is specified": with_spec("{type: string, x-list-type: set}"),
    "must be atomic as item of a list with x-kubernetes-list-type=set": with_spec(
        "{type: array, x-list-type: set, items: {type: object}}"
    ),
    "must be object if parent array's x-kubernetes-list-type is map": with_spec(KEYED % "{type: string}"),
    "so it must have a default or be a required property": with_spec(
        KEYED % "{type: object, properties: {a: {type: string}}}"
    ),
    "so it cannot be nullable": with_spec(
        KEYED % "{type: object, required: [a], properties: {a: {type: string, nullable: true}}}"
    ),
    "must be a scalar type if parent array's": with_spec(
        KEYED % "{type: object, required: [a], properties: {a: {type: object}}}"
    ),
    "$ref is not supported": with_spec("{type: object, $ref: other}"),
    "must not be empty for specified object fields": with_spec("{type: object, properties: {a: {}}}"),
    "must not have unknown fields": with_spec("{type: object, default: {a: 1}}"),
}


def test_wrong_changes_of_a_definition_are_refused(api: Guarded) -> None:
    kind = Widgets(api)
    for message, change in UPDATES.items():
        answer = api("PATCH", kind.crd, change, content_type=MERGE)
        assert (answer.status, message in answer.body.get("message", "")) == (422, True), (message, answer.body)


def test_objects_of_a_version_that_was_removed_too_early_cannot_be_read(api: Guarded) -> None:
    kind = Widgets(api, *TWO)
    kind.redefine(TWO[0] | {"storage": False}, TWO[1] | {"storage": True})
    kind.apply("v1", "first", {"size": 1})
    kind.redefine(*TWO)
    assert api("PATCH", f"{kind.crd}/status", {"status": {"storedVersions": ["v1"]}}, content_type=MERGE).status == 200
    assert api("PATCH", kind.crd, {"spec": {"versions": TWO[:1]}}, content_type=MERGE).status == 200
    wanted = f"request to convert CR from an invalid group/version: {kind.group}/v2"
    eventually(lambda: api("GET", f"{widgets(f'{kind.group}/v1')}/a").body, lambda body: wanted in str(body))


def test_a_definition_that_is_being_deleted_takes_no_new_objects(api: Guarded) -> None:
    kind = Widgets(api)
    kind.apply("v1", "first", {})
    kind.patch({"metadata": {"finalizers": ["example.test/keep"]}})
    stale = {"preconditions": {"resourceVersion": "1"}}
    assert api("DELETE", kind.crd, stale).status == 409
    assert api("DELETE", kind.crd).status == 200
    eventually(lambda: "deletionTimestamp" in kind.patch({}).body["metadata"])
    path = widgets(f"{kind.group}/v1")
    body = widget(f"{kind.group}/v1", "b")
    for answer in (api("POST", path, body), api("PATCH", f"{path}/b?fieldManager=x", body, content_type=APPLY)):
        assert "create not allowed while custom resource definition is terminating" in answer.body["message"]


def test_wrong_responses_of_a_conversion_webhook_are_refused(api: Guarded, tmp_path: Path) -> None:
    with converting(tmp_path) as converter:
        kind = Widgets(api, version("v1"), version("v2"), conversion=converter.conversion)
        kind.apply("v1", "first", {"size": 1})
        for message, spoil in SPOILED.items():
            converter.spoil = spoil
            answer = api("GET", f"{widgets(f'{kind.group}/v2')}/a")
            assert (answer.status, message in answer.body.get("message", "")) == (500, True), (message, answer.body)


def test_an_unknown_check_cannot_be_excluded(api: Guarded) -> None:
    assert 'no matches for "a","b"\n' in api("GET", "/readyz?verbose&exclude=b&exclude=a").body
    assert api("GET", "/livez/informer-sync").status == 404


STRANDED = {
    "secrets": {"data": {}},
    "limitranges": {"spec": {"limits": []}},
    "podtemplates": read("{template: {spec: {containers: [{name: a, image: a}]}}}"),
}


def encrypting(directory: Path, key: str) -> list[str]:
    if not key:
        return []
    secret = base64.b64encode(key.encode().ljust(32)).decode()
    providers = [{"aescbc": {"keys": [{"name": key, "secret": secret}]}}, {"identity": {}}]
    document = {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": [{"resources": list(STRANDED), "providers": providers}],
    }
    (directory / f"{key}.json").write_text(json.dumps(document))
    return [f"--encryption-provider-config={directory / key}.json"]


@pytest.mark.parametrize("whose", guarded.SERVERS)
@pytest.mark.parametrize("key", ["second", ""], ids=["another key", "no encryption"])
def test_a_server_is_alive_but_not_ready_while_it_cannot_list_what_it_watches(
    whose: str, key: str, tmp_path: Path
) -> None:
    """No informer of the server reads pod templates, so they do not count."""
    program = apiserver.real() if whose == "real" else apiserver.ours_of_its_release()
    with isolation.sealed(), apiserver.running_etcd(tmp_path, apiserver.OURS) as etcd:
        with apiserver.running(tmp_path, encrypting(tmp_path, "first"), etcd, program=program) as server:
            for resource, body in STRANDED.items():
                client(server).create(f"{guarded.CORE}/{resource}", {"metadata": {"name": "a"}, **body})
        server = apiserver.start(tmp_path, etcd, encrypting(tmp_path, key), program)
        try:
            api = client(server)
            eventually(lambda: is_alive(api), timeout_s=apiserver.START_TIMEOUT_S)
            eventually(lambda: "error: 2 informers not started yet" in api("GET", "/readyz/informer-sync").body)
            assert "[-]informer-sync failed: reason withheld" in api("GET", "/readyz").body
            assert api("GET", "/healthz").status == 200
            for resource in ("secrets", "limitranges"):
                deleted = etcd_processes.run(OURS, [f"--endpoints={etcd}", "del", f"/registry/{resource}/default/a"])
                assert deleted.stdout == "1\n"
            eventually(lambda: api("GET", "/readyz").status == 200, timeout_s=apiserver.START_TIMEOUT_S)
        finally:
            server.process.kill()
            server.process.wait()


def client(server: apiserver.Server) -> Guarded:
    authority = pki.Authority(server.directory, "unused")
    return Guarded(server, authority, authority, is_real=False)


def is_alive(api: Guarded) -> bool:
    try:
        with api.connection():  # A request would take a closed port for an early response.
            return api("GET", "/livez").status == 200
    except OSError:
        return False
