"""Custom resources beside the real kube-apiserver: both are asked the same, and must answer the same, but for times and
ids.
"""

import contextlib
import http.client
import json
import re
import ssl
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from harness.kube_api import apiserver
from harness.kube_api.custom_resources import APPLY, CRDS, MERGE, converting, definition, read, version, widget, widgets
from harness.processes.eventually import eventually
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in

pytestmark = [pytest.mark.needs("kube-apiserver"), pytest.mark.needs("etcd"), pytest.mark.slow]

INPUTS = read((Path(__file__).parent / "custom_schemas.yaml").read_text())
OF_EACH_TYPE = [None, "a", 1, 1.5, True, [], ["a"], {}, {"a": "b"}]
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
SUBRESOURCES = {
    "status": {},
    "scale": {
        "specReplicasPath": ".spec.size",
        "statusReplicasPath": ".status.size",
        "labelSelectorPath": ".status.pods",
    },
}
VOLATILE = re.compile(
    r'[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\d{4}-\d\d-\d\dT[\d:]{8}Z|^\d+s$|(?<=resourceVersion\\":\\")\d+'
)


def steady(value: Any, name: str = "") -> Any:
    """Without what differs from run to run, and the descriptions that we word ourselves.

    Upstream finds errors in the random order of its maps, and conditions come from several controllers.
    """
    if isinstance(value, dict):
        if len(get_in(value, "details", "causes", default=())) > 1:
            value = {**value, "message": value["message"].partition("[")[0]}
        if name in ("kind", "apiVersion") and "description" in value:  # the schemas of these two fields
            value = {**value, "description": "…"}
        return {key: steady(item, key) for key, item in value.items()}
    if isinstance(value, list):
        items = [steady(item) for item in value]
        if name == "columnDefinitions":  # A column that has no description gets one that ends with its JSONPath.
            return [{**item, "description": re.sub(r".* (?=\.\w)", "", item["description"])} for item in items]
        return (
            sorted(items, key=lambda item: json.dumps(item, sort_keys=True))
            if name in ("causes", "conditions", "managedFields")
            else items
        )
    if name in ("resourceVersion", "continue"):
        return bool(value)
    return VOLATILE.sub("…", value) if isinstance(value, str) else value


def apart(ours: Any, real: Any, path: str = "") -> Iterator[str]:
    if isinstance(ours, dict) and isinstance(real, dict) and ours.get("kind") == real.get("kind"):
        for name in sorted(ours.keys() | real.keys()):
            yield from apart(ours.get(name, "(absent)"), real.get(name, "(absent)"), f"{path}.{name}")
    elif isinstance(ours, list) and isinstance(real, list) and len(ours) == len(real):
        for index, pair in enumerate(zip(ours, real, strict=True)):
            yield from apart(*pair, f"{path}[{index}]")
    elif repr(ours) != repr(real):
        yield f"  {path}\n    ours {ours}\n    real {real}"


class Both:
    """Calling it asks both servers, and notes where the answers differ. `only` picks the part of a body that counts."""

    def __init__(self, connections: list[http.client.HTTPSConnection]) -> None:
        self._connections = connections
        self.differences: list[str] = []

    def ask(self, method: str, path: str, body: Any = None, media_type: str = "application/json") -> list[Object]:
        answers = []
        for connection in self._connections:
            headers = {
                "Authorization": f"Bearer {apiserver.TOKEN}",
                "User-Agent": "test",
                "Accept" if body is None else "Content-Type": media_type,
            }
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            answer = connection.getresponse()
            text = answer.read().decode()
            warnings = sorted(answer.headers.get_all("Warning", []))
            answers.append(
                {
                    "code": answer.status,
                    "warnings": warnings,
                    "body": json.loads(text) if text.startswith("{") else text,
                }
            )
        return answers

    def __call__(
        self,
        method: str,
        path: str,
        body: Any = None,
        media_type: str = "application/json",
        only: Callable[[Any], Any] | None = None,
    ) -> None:
        ours, real = (
            steady({**one, "body": only(one["body"])} if only else one)
            for one in self.ask(method, path, body, media_type)
        )
        # the client's mistake, so a 400 here: docs/api.md
        if media_type == APPLY and real["code"] == 500 and "reason" not in real["body"]:
            real |= {"code": 400, "body": real["body"] | {"code": 400, "reason": "BadRequest"}}
        if found := list(apart(ours, real)):
            self.differences.append("\n".join([f"{method} {path} {json.dumps(body)[-200:]}", *found]))

    def until(self, path: str, text: str, accept: str = "application/json") -> None:
        eventually(
            lambda: self.ask("GET", path, None, accept),
            lambda answers: all(text in str(one) for one in answers),
            what=f"{text} in {path}",
        )

    def define(self, crd: Object) -> str:
        """Returns the definition's path."""
        self("POST", CRDS, crd)
        path, spec = f"{CRDS}/{crd['metadata']['name']}", crd["spec"]
        self.until(path, "InitialNamesAccepted")
        for one in spec["versions"]:
            if one["served"]:
                self.until(f"/apis/{spec['group']}/{one['name']}/{spec['names']['plural']}", "items")
        # Upstream holds back every POST for two seconds while a definition is new.
        long_ago = [
            {"op": "replace", "path": f"/status/conditions/{index}/lastTransitionTime", "value": "2020-01-01T00:00:00Z"}
            for index in (0, 1)
        ]
        self.ask("PATCH", f"{path}/status", long_ago, "application/json-patch+json")
        return path

    def agree(self) -> None:
        found, self.differences = self.differences, []
        if found:
            pytest.fail("\n".join(found), pytrace=False)


@contextlib.contextmanager
def asking(ours: apiserver.Server, real: apiserver.Server) -> Iterator[Both]:
    context = ssl._create_unverified_context()
    connections = [
        http.client.HTTPSConnection(one.url.removeprefix("https://"), context=context, timeout=60)
        for one in (ours, real)
    ]
    with contextlib.closing(connections[0]), contextlib.closing(connections[1]):
        yield Both(connections)


@pytest.fixture(scope="module")
def real(tmp_path_factory: pytest.TempPathFactory) -> Iterator[apiserver.Server]:
    with apiserver.running(tmp_path_factory.mktemp("real"), program=apiserver.real()) as server:
        yield server
        server.process.kill()  # it takes its time to stop


@pytest.fixture(scope="module")
def both(real: apiserver.Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Both]:
    with (
        apiserver.running(tmp_path_factory.mktemp("ours"), program=apiserver.ours_of_its_release()) as ours,
        asking(ours, real) as made,
    ):
        made.until("/api/v1/namespaces/default", "Active")
        yield made


def struct(fields: Object) -> str:
    return json.dumps({"type": "object", "properties": fields})


EVERY_FIELD = struct({name: schema for name, (schema, _) in INPUTS["fields"].items()})


def status_of(crd: Object) -> Any:
    return crd["status"]


def test_schemas_are_taken_and_refused_alike(both: Both) -> None:
    for schema in INPUTS["schemas"]:
        whole = {"openAPIV3Schema": schema}
        for one in (
            version(spec=json.dumps(schema)),
            version(schema=whole),
            version(schema=whole, subresources={"status": {}}),
        ):
            both("POST", f"{CRDS}?dryRun=All", definition("schemas.example", one))
    fields = [
        {"jsonPath": path}
        for path in (
            ".spec.text",
            ".spec.text",
            ".spec.list",
            ".spec.list[0]",
            ".odd",
            "spec",
            ".spec.",
            ".spec.entries.a",
        )
    ]
    both("POST", CRDS, definition("schemas.example", version(spec=EVERY_FIELD, selectableFields=fields)))
    both(
        "POST",
        CRDS,
        definition("schemas.example", version(), version(spec="{type: array, items: {}}", subresources=SUBRESOURCES)),
    )
    both("POST", CRDS, definition("schemas.k8s.io"))
    both.agree()


def test_values_are_pruned_defaulted_and_refused_alike(both: Both) -> None:
    both.define(definition("values.example", version(spec=EVERY_FIELD)))
    path = widgets("values.example/v1")
    for name, (_, values) in INPUTS["fields"].items():
        for value in [*OF_EACH_TYPE, *values]:
            both("POST", f"{path}?dryRun=All", widget("values.example/v1", spec={name: value}))
        for value in [{"a": "b"}, *values]:
            both("PATCH", f"{path}/a?dryRun=All&fieldManager=m", widget("values.example/v1", spec={name: value}), APPLY)
    both.agree()


def test_formats_are_the_same(both: Both) -> None:
    both.define(
        definition(
            "formats.example",
            version(spec=struct({name: {"type": "string", "format": name} for name in INPUTS["formats"]})),
        )
    )
    for name, values in INPUTS["formats"].items():
        for value in ["", "a", *values]:
            both(
                "POST", widgets("formats.example/v1") + "?dryRun=All", widget("formats.example/v1", spec={name: value})
            )
    both.agree()


def test_faulty_requests_are_answered_alike(both: Both) -> None:
    both.define(definition("faults.example"))
    path, good = widgets("faults.example/v1"), widget("faults.example/v1")
    both("POST", path, good)
    metadata = [
        None,
        "a",
        {"name": "B"},
        {"name": 1},
        {"name": "a", "odd": 1},
        {"name": "a", "finalizers": ["a", "a.b"]},
    ]
    changes = [
        {},
        {"kind": "Odd"},
        {"apiVersion": "faults.example/v2"},
        {"apiVersion": "a.example/v1"},
        {"odd": 1},
    ]
    for change in [*changes, *({"metadata": one} for one in metadata)]:
        for query in ("?dryRun=All", "?dryRun=All&fieldValidation=Strict"):
            both("POST", path + query, good | change)
            both("PATCH", f"{path}/a{query}", change, MERGE)
    both("PUT", f"{path}/a", good)
    for name in good:
        both("POST", path, {key: value for key, value in good.items() if key != name})
    both("PATCH", f"{path}/a", {}, "application/strategic-merge-patch+json")
    both("POST", path, good, "text/plain")
    both("POST", path, [])
    both("POST", "/apis/faults.example/v1/widgets", good)
    both("DELETE", "/apis/faults.example/v1/widgets?dryRun=All")
    for rest in ("/b", "/a/status", "/a/scale", "?fieldSelector=spec.size=1", "s"):
        both("GET", path + rest)
    for other in ("/v1/widgets/a", "/v2/widgets", "/v2", "s"):
        both("GET", "/apis/faults.example" + other)
    both.agree()


def test_an_object_lives_alike(both: Both) -> None:
    sized = (
        "{type: object, properties: {size: {type: integer, maximum: 9}, pods: {type: string}, free: "
        "{x-preserve-unknown-fields: true}}}"
    )
    columns = [
        {"name": form, "type": form, "jsonPath": ".spec.free", "priority": 1}
        for form in ("string", "integer", "number", "boolean", "date")
    ]
    more = {"subresources": SUBRESOURCES, "selectableFields": [{"jsonPath": ".spec.size"}]}
    both.define(
        definition(
            "life.example",
            version("v1", sized, sized, additionalPrinterColumns=columns, **more),
            version("v2", sized, sized, **more),
        )
    )
    path = widgets("life.example/v1")
    both("POST", path, widget("life.example/v1", spec={"pods": "a"}, status={"size": 1}))
    both("GET", f"{path}/a/scale")
    both("PATCH", f"{path}/a/scale", {}, MERGE)
    both("PATCH", f"{path}/a", {"spec": {"size": 1}}, MERGE)
    for size in (2, 10, -1):
        both("PATCH", f"{path}/a/scale", {"spec": {"replicas": size}}, MERGE)
        both("PATCH", f"{path}/a/status", {"spec": {"size": 5}, "status": {"size": size, "pods": "a=b"}}, MERGE)
    both(
        "PUT",
        f"{path}/a/scale",
        {"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": {"name": "a"}, "spec": {"replicas": 3}},
    )
    both("PATCH", f"{path}/a", {"metadata": {"labels": {"a": "b"}}, "status": None}, MERGE)
    for index, value in enumerate(OF_EACH_TYPE):
        both("POST", path, widget("life.example/v1", f"w{index}", spec={"free": value}))
    for query in ("?limit=2", "?fieldSelector=spec.size=3", "?fieldSelector=spec.size!=", "?labelSelector=a"):
        both("GET", path + query)
    both("GET", path, None, TABLE)
    both("GET", widgets("life.example/v2") + "/a", None, TABLE)
    for name, manager, spec in (
        ("v1", "m", {"size": 1, "free": {"a": 1}}),
        ("v1", "n", {"free": {"b": 1}}),
        ("v2", "n", {"size": 2}),
        ("v2", "m", {"size": 4}),
    ):
        both(
            "PATCH",
            widgets(f"life.example/{name}") + f"/b?fieldManager={manager}",
            widget(f"life.example/{name}", "b", spec=spec),
            APPLY,
        )
    both("PATCH", f"{path}/b/status?fieldManager=s", widget("life.example/v1", "b", status={"size": 1}), APPLY)
    both("DELETE", f"{path}/b")
    both("DELETE", f"{path}?labelSelector=a")
    both("DELETE", f"{path}/w0?propagationPolicy=Foreground")
    both.agree()


def test_discovery_and_openapi_are_the_same(both: Both) -> None:
    names = {"plural": "widgets", "kind": "Widget", "listKind": "Widgets", "shortNames": ["w"], "categories": ["all"]}
    first = version(spec=EVERY_FIELD, subresources=SUBRESOURCES, selectableFields=[{"jsonPath": ".spec.text"}])
    free = {"openAPIV3Schema": read("{type: object, x-preserve-unknown-fields: true}")}
    both.define(
        definition(
            "well-shown.example",
            version("v1beta1", deprecated=True, schema=free),
            first,
            version("v2", served=False),
            names=names,
        )
    )
    root = "/apis/well-shown.example"
    for name in ("v1", "v1beta1"):
        both.until("/openapi/v3", f"{root}/{name}?")
        both.until("/apis", f"'group': 'well-shown.example', 'version': '{name}'", AGGREGATED)
        both.until("/apis/apiregistration.k8s.io/v1/apiservices", f"{name}.well-shown.example")
    both.until("/openapi/v2", root)
    for rest in ("", "/v1", "/v1beta1/widgets", "/v2/widgets"):
        both("GET", root + rest)
    both("GET", "/apis", only=lambda body: [one for one in body["groups"] if "shown" in one["name"]])
    both(
        "GET",
        "/apis",
        None,
        AGGREGATED,
        lambda body: [one for one in body["items"] if "shown" in one["metadata"]["name"]],
    )

    def own(document: Object) -> Object:
        """Parameters count by name: their descriptions are shorter here."""
        paths = {path: item for path, item in document["paths"].items() if "shown" in path}
        for holder in [
            *paths.values(),
            *(one for item in paths.values() for one in item.values() if isinstance(one, dict)),
        ]:
            holder["parameters"] = sorted(
                one.get("name") or re.split("[/-]", one["$ref"])[2] for one in holder.get("parameters", ())
            )
        schemas = document.get("definitions") or document["components"]["schemas"]
        return {"paths": paths, "schemas": {name: schema for name, schema in schemas.items() if "shown" in name}}

    for path in ("/openapi/v2", f"/openapi/v3{root}/v1", f"/openapi/v3{root}/v1beta1"):
        both("GET", path, only=own)
    both.agree()


def test_a_stricter_schema_spares_the_same(both: Both) -> None:
    crd = both.define(definition("stricter.example"))
    path = widgets("stricter.example/v1")
    old = {"text": "TOO LONG", "ruled": 1, "list": ["a", "b", "c"], "set": ["a", "a"], "needs": {"a": "a"}, "gone": 1}
    both("POST", path, widget("stricter.example/v1", spec=old))
    both("PATCH", crd, {"spec": {"versions": [version(spec=EVERY_FIELD)]}}, MERGE, status_of)
    both.until(path, "choice")
    for change in (
        {"count": 2},
        {"text": "STILL SO"},
        {"list": ["a", "b", "d"]},
        {"set": ["b", "b"]},
        {"needs": {"a": "b"}},
        {"ruled": 6},
    ):
        both("PATCH", f"{path}/a?dryRun=All", {"spec": change}, MERGE, lambda body: {**body, "metadata": None})
    both.agree()


def test_names_and_deletion_go_alike(both: Both) -> None:
    first = both.define(definition("names.example"))
    path, second = widgets("names.example/v1"), f"{CRDS}/others.names.example"
    both(
        "POST",
        CRDS,
        definition(
            "names.example", names={"plural": "others", "singular": "other", "kind": "Widget", "shortNames": ["widget"]}
        ),
    )
    both.until(second, "NotAccepted")
    both("GET", second)
    both("PATCH", first, {"spec": {"scope": "Cluster", "versions": [version("v2", storage=True)]}}, MERGE)
    both("POST", path, widget("names.example/v1", metadata={"name": "a", "finalizers": ["a.example/b"]}))
    both("DELETE", first)
    both.until(path, "deletionTimestamp")
    both("GET", first, only=status_of)
    eventually(lambda: both.ask("GET", "/apis/names.example/v1"), lambda answers: "create" not in str(answers))
    both("GET", "/apis/names.example/v1")
    both("POST", path, widget("names.example/v1", "b"))
    both("PATCH", f"{path}/b?fieldManager=m", widget("names.example/v1", "b"), APPLY)
    both("PATCH", f"{path}/a", {"metadata": {"finalizers": None}}, MERGE, lambda body: body["kind"])
    both.until(second, "InitialNamesAccepted")
    both("GET", second, only=status_of)
    both("GET", first)
    both.agree()


def test_a_webhook_converts_alike(both: Both, tmp_path: Path) -> None:
    with converting(tmp_path) as converter:
        versions = [
            version(name, struct({field: {"type": "integer"}, "note": {"type": "integer"}}))
            for name, field in (("v1", "size"), ("v2", "count"))
        ]
        crd = both.define(definition("converted.example", *versions, conversion=converter.conversion))
        old, new = widgets("converted.example/v1"), widgets("converted.example/v2")
        both("POST", new, widget("converted.example/v2", spec={"count": 1}))
        both("PATCH", f"{old}/a?fieldManager=m", widget("converted.example/v1", spec={"size": 2}), APPLY)
        both("PATCH", f"{old}/a", {"spec": {"size": 3}}, MERGE)
        both("GET", new)
        both(
            "PATCH", f"{old}/b?fieldManager=m", widget("converted.example/v1", "b", spec={"size": 2, "note": 1}), APPLY
        )
        both("PATCH", f"{new}/b?fieldManager=m", widget("converted.example/v2", "b", spec={"note": 1}), APPLY)
        spoilers: list[Callable[[Object], object]] = [
            lambda response: response.update(uid="odd"),
            lambda response: response.update(result={"status": "Failure", "message": "no"}),
            lambda response: response.update(convertedObjects=[]),
            lambda response: response["convertedObjects"][0].update(kind="Odd"),
            lambda response: response["convertedObjects"][0]["metadata"].update(name="odd"),
            lambda response: response["convertedObjects"][0]["metadata"].update(labels={"a": 1}),
            lambda response: response["convertedObjects"][0]["metadata"].update(labels={"a": "b"}, finalizers=["a/b"]),
        ]
        for converter.spoil in spoilers:
            both("POST", new, widget("converted.example/v2", "c", spec={"count": 1}))
        both("PATCH", crd, {"spec": {"conversion": {"webhook": {"clientConfig": {"caBundle": "b2Rk"}}}}}, MERGE)
        both(
            "PATCH",
            crd,
            {"spec": {"conversion": None, "versions": [one | {"storage": not one["storage"]} for one in versions]}},
            MERGE,
            status_of,
        )
    both.agree()


def test_what_the_real_server_stored_is_served(both: Both, real: apiserver.Server, tmp_path: Path) -> None:
    columns = [{"name": "Size", "type": "integer", "jsonPath": ".spec.size"}]
    with converting(tmp_path) as converter:
        versions = (
            version(subresources=SUBRESOURCES, additionalPrinterColumns=columns),
            version("v2", additionalPrinterColumns=columns),
        )
        both.define(definition("stored.example", *versions, conversion=converter.conversion))
        both.ask("POST", widgets("stored.example/v1"), widget("stored.example/v1", spec={"size": 1}))
        with (
            apiserver.running(tmp_path, etcd=real.etcd, program=apiserver.ours_of_its_release()) as ours,
            asking(ours, real) as sharing,
        ):
            sharing(
                "GET", CRDS, only=lambda body: [{"spec": crd["spec"], "status": crd["status"]} for crd in body["items"]]
            )
            sharing("GET", widgets("stored.example/v2") + "/a")
            sharing.agree()
