"""Whatever a client sends is its own error, or is done: no input ends in a 5xx.

Every kind, every verb that takes a body, values made from the schema.
"""

import json
import random
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from harness.kube_api import api_in_process
from harness.kube_api.api_in_process import Api
from harness.samples import odd_objects
from kubette.api.kinds import KINDS, Kind
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.objects import Object

SMALLEST: list[Object] = yaml.safe_load(Path(__file__).with_name("smallest_objects.yaml").read_text())
KIND_OF = {(kind.api_version, kind.kind): kind for kind in KINDS}
SERVED = [one for one in SMALLEST if KIND_OF[one["apiVersion"], one["kind"]].until > NEWEST_MINOR]
EACH = 40  # requests a kind

PATCHES = (
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
    "application/apply-patch+yaml",
    "application/json-patch+json",
)
WORDS = (
    "",
    "x",
    "-1",
    "0",
    "true",
    "a=b",
    "a==b,!c",
    "a in (b",
    "metadata.name=a",
    "Exact",
    "NotOlderThan",
    "All",
    "Orphan",
    "9" * 30,
    "é",
    "\n",
    "1e3",
    "AAAA",
)
LIST_PARAMETERS = (
    "allowWatchBookmarks continue fieldSelector labelSelector limit pretty resourceVersion resourceVersionMatch "
    "sendInitialEvents timeout timeoutSeconds"
)
# What is posted and not stored: (path, group, version, kind).
QUESTIONS = [
    *(
        (f"/apis/{kind.api_version}/{'namespaces/default/' if kind.namespaced else ''}{kind.resource}", *kind.gvk)
        for kind in KINDS
        if kind.group and not kind.stored
    ),
    ("/api/v1/namespaces/default/bindings", "", "v1", "Binding"),
    ("/api/v1/namespaces/default/pods/a-v1/binding", "", "v1", "Binding"),
    ("/api/v1/namespaces/default/pods/a-v1/eviction", "policy", "v1", "Eviction"),
    ("/api/v1/namespaces/default/serviceaccounts/default/token", "authentication.k8s.io", "v1", "TokenRequest"),
]


def named(obj: Object) -> Object:
    """Two versions of one kind lie in one place, so each has a name of its own."""
    return {
        **obj,
        "metadata": {"name": "a-" + obj["apiVersion"].replace("/", "-").replace(".", "-"), **obj.get("metadata", {})},
    }


def path_of(kind: Kind) -> str:
    return (
        f"/{'apis' if kind.group else 'api'}/{kind.api_version}/{'namespaces/default/' if kind.namespaced else ''}"
        f"{kind.resource}"
    )


@pytest.fixture
async def api(tmp_path: Path) -> AsyncIterator[Api]:
    async with api_in_process.serving(tmp_path) as server:
        yield server


def test_every_stored_kind_has_a_smallest_object() -> None:
    assert {(one["apiVersion"], one["kind"]) for one in SMALLEST} == {
        (kind.api_version, kind.kind) for kind in KINDS if kind.stored and "create" in kind.verbs
    }, "add the kind's smallest valid object to tests/unit/kube_apiserver/smallest_objects.yaml"


async def failure(api: Api, method: str, path: str, body: Any = None, **more: Any) -> list[str]:
    """What to tell of a request that ended in a 5xx."""
    answer = await api(method, path, body, **more)
    return [f"{method} {path} {more} {json.dumps(body)[:600]}\n  {answer.body}"] if answer.status >= 500 else []


@pytest.mark.parametrize("obj", SERVED, ids=lambda obj: f"{obj['kind']}-{obj['apiVersion'].replace('/', '-')}")
@pytest.mark.more
async def test_no_object_ends_in_a_failure_of_the_server(api: Api, obj: Object) -> None:
    kind = KIND_OF[obj["apiVersion"], obj["kind"]]
    schema = api.app.core.resources.schemas.for_gvk(*kind.gvk)
    assert schema is not None
    rng = random.Random(f"{obj['apiVersion']} {obj['kind']}")
    smallest, collection = named(obj), path_of(kind)
    stored = await api("POST", collection, smallest)
    assert stored.status == 201, stored.body
    one = f"{collection}/{smallest['metadata']['name']}"
    subresources = [
        "",
        "",
        *("/" + one.name for one in kind.subresources if "patch" in one.verbs and one.name != "proxy"),
    ]
    failures = []
    for _ in range(EACH):
        changed, path = odd_objects.odd(rng, rng.choice([smallest, stored.body]), schema)
        query = {"dryRun": "All", "fieldManager": "a", "fieldValidation": rng.choice(["Strict", "Warn", "Ignore"])}
        how = rng.choice(["POST", "PUT", *PATCHES])
        if how in PATCHES:
            body = odd_objects.json_patch(rng, changed, path) if how.startswith("application/json-patch") else changed
            failures += await failure(api, "PATCH", one + rng.choice(subresources), body, content_type=how, query=query)
        elif how == "PUT":
            failures += await failure(api, "PUT", one + rng.choice(subresources), changed, query=query)
        else:
            failures += await failure(api, "POST", collection, changed, query=query)
    assert not failures, "\n".join(failures)


async def test_no_question_ends_in_a_failure_of_the_server(api: Api) -> None:
    rng = random.Random(1)
    await api("POST", "/api/v1/namespaces/default/pods", named(next(one for one in SMALLEST if one["kind"] == "Pod")))
    failures = []
    for path, *gvk in QUESTIONS:
        schema = api.app.core.resources.schemas.for_gvk(*gvk)
        assert schema is not None
        least = {**odd_objects.least(schema), "metadata": {}}
        for _ in range(EACH):
            failures += await failure(
                api, "POST", path, odd_objects.odd(rng, least, schema)[0], query={"dryRun": "All"}
            )
    assert not failures, "\n".join(failures)


async def test_no_option_ends_in_a_failure_of_the_server(api: Api) -> None:
    rng = random.Random(1)
    schema = api.app.core.resources.schemas.for_gvk("", "v1", "DeleteOptions")
    assert schema is not None
    maps = "/api/v1/namespaces/default/configmaps"
    failures = []
    for _ in range(5 * EACH):
        query = {name: rng.choice(WORDS) for name in rng.sample(LIST_PARAMETERS.split(), rng.randrange(1, 4))}
        failures += await failure(api, "GET", maps, query=query)
        await api("POST", maps, named(SMALLEST[0]))
        failures += await failure(api, "DELETE", f"{maps}/a-v1", odd_objects.odd(rng, {}, schema)[0])
        failures += await failure(api, "DELETE", maps, query=query)
    assert not failures, "\n".join(failures)


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"{",
        b"null",
        b"7",
        b"[]",
        b"\xff",
        b'{"kind":7}',
        b'{"metadata":[]}',
        b"[" * 2000,
        b'{"data":{"a":"\\ud800"}}',
        b'{"a":1e999}',
    ],
)
async def test_no_text_ends_in_a_failure_of_the_server(api: Api, body: bytes) -> None:
    maps = "/api/v1/namespaces/default/configmaps"
    await api("POST", maps, named(SMALLEST[0]))
    failures = []
    for content_type in ("application/json", "application/yaml", "application/vnd.kubernetes.protobuf", "text/plain"):
        failures += await failure(api, "POST", maps, body, content_type=content_type)
        failures += await failure(api, "PUT", f"{maps}/a-v1", body, content_type=content_type)
        failures += await failure(api, "DELETE", f"{maps}/a-v1", body, content_type=content_type)
    for content_type in PATCHES:
        failures += await failure(
            api, "PATCH", f"{maps}/a-v1", body, content_type=content_type, query={"fieldManager": "a"}
        )
    assert not failures, "\n".join(failures)
