"""Finds the kinds on which sequences are played, and the fragments from which their manifests are made."""

import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from harness.kube_api import custom_resources
from harness.kube_api.specimens import Server, Specimen
from harness.processes.eventually import eventually_async
from harness.samples import odd_objects
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import ANY, Schema, Schemas
from kubette.kube_apiserver.custom_schemas import merging

CUSTOM_KIND = "Widget"
# The servers' own controllers write to these kinds, at moments that no sequence controls.
LEFT_OUT = ("APIService", "CustomResourceDefinition", "FlowSchema", "IPAddress")

_DRAWN_FRAGMENTS = 30
# A default priority class would change the pods of other sequences.
_NOT_DRAWN = {"apiVersion", "kind", "metadata", "status", "globalDefault"}
_VALUES: dict[str, list[object]] = {
    "string": ["a", "b", ""],
    "integer": [0, 1, 2],
    "number": [1, 1.5],
    "boolean": [True, False],
    "quantity": [1, "1000m", "2"],
    "int-or-string": [1, "25%"],
    "time": ["2001-01-01T00:00:00Z", "2001-01-01T02:00:00+02:00"],
    "micro-time": ["2001-01-01T00:00:00.000000Z"],
}
_FREE_VALUES = ["a", {"a": 1}, {"a": {"b": 2}}, {"c": [1]}]
_CUSTOM_SPEC = """
type: object
properties:
  replicas: {type: integer, default: 1}
  %s: {type: integer}
  ratio: {type: number}
  note: {type: string, nullable: true}
  tags: {type: array, x-list-type: set, items: {type: string}}
  settings: {type: object, additionalProperties: {type: string}}
  free: {type: object, x-preserve-unknown-fields: true}
  nested: {type: object, default: {}, properties: &item {name: {type: string}, mode: {type: string, default: a}}}
  whole: {type: object, x-map-type: atomic, properties: *item}
  rules: {type: array, items: {type: object, properties: *item}}
  parts:
    type: array
    x-list-type: map
    x-list-map-keys: [name]
    items: {type: object, required: [name], properties: *item}
"""
_CUSTOM_STATUS = "{type: object, properties: {replicas: {type: integer}, phase: {type: string}}}"
_CUSTOM_SCALE = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}


@dataclass(frozen=True)
class Version:
    """One version of a kind."""

    collection: str
    smallest: Object
    schema: Schema
    subresources: Sequence[str]


@dataclass(frozen=True)
class Subject:
    """A version, with the fragments that the real server accepts in it."""

    version: Version
    fragments: list[Object]


async def built_in(servers: Sequence[Server], specimen: Specimen, schemas: Schemas) -> Version:
    kind = specimen.kind
    collection = specimen.collection
    if kind.kind in ("LimitRange", "ResourceQuota"):  # They must not limit the other sequences.
        collection = collection.replace("/default/", "/limited/")
        for server in servers:
            await server("POST", "/api/v1/namespaces", {"metadata": {"name": "limited"}})
    subresources = [one.name for one in specimen.subresources if one.name in ("status", "scale", "resize")]
    smallest = specimen.obj | {"metadata": {"name": "unused"}}
    return Version(collection, smallest, schemas.for_gvk(*kind.gvk) or ANY, subresources)


async def custom(servers: Sequence[Server], schemas: Schemas, conversion: Object) -> list[list[Version]]:
    """Define three kinds: a plain one, one with two equal versions, and one whose webhook renames a field."""
    object_meta = schemas.by_name("io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta") or ANY
    both = {"status": {}, "scale": _CUSTOM_SCALE}

    def version(name: str, size_field: str, **more: Object) -> Object:
        return custom_resources.version(name, _CUSTOM_SPEC % size_field, _CUSTOM_STATUS, **more)

    first = version("v1", "size", subresources=both)
    kinds = []
    for crd in (
        custom_resources.definition("plain.example", version("v1", "size")),
        custom_resources.definition("equal.example", first, version("v2", "size", subresources=both)),
        custom_resources.definition(
            "renamed.example", first, version("v2", "count", subresources=both), conversion=conversion
        ),
    ):
        versions = []
        for one in crd["spec"]["versions"]:
            api_version = f"{crd['spec']['group']}/{one['name']}"
            schema = merging.resource_schema(one["schema"]["openAPIV3Schema"], object_meta)
            smallest = custom_resources.widget(api_version, spec={"ratio": 0.5})
            subresources = list(one.get("subresources", ()))
            versions.append(Version(custom_resources.widgets(api_version), smallest, schema, subresources))
        for server in servers:
            await _define(server, crd, versions[0].collection)
        kinds.append(versions)
    return kinds


async def _define(server: Server, crd: Object, collection: str) -> None:
    answer = await server("POST", custom_resources.CRDS, crd)
    assert answer.status == 201, answer.body
    await eventually_async(lambda: server("GET", collection), lambda listed: listed.status == 200)


async def subject(real: Server, version: Version, rng: random.Random) -> Subject:
    """Collect the listed fragments and draw some more. Invalid ones would make most steps mere refusals."""
    listed = yaml.load(Path(__file__).with_name("fragments.yaml").read_text(), yaml.CSafeLoader)
    candidates = list(_placed(listed, version.smallest, version.schema))
    candidates += [drawn(rng, version.smallest, version.schema) for _ in range(_DRAWN_FRAGMENTS)]
    query = {"dryRun": "All", "fieldValidation": "Strict"}
    fragments = []
    for fragment in candidates:
        answer = await real("POST", version.collection, merged(version.smallest, fragment), query=query)
        if answer.status == 201:
            fragments.append(fragment)
    assert fragments, f"the real server accepts no object at {version.collection}: {answer.body}"
    return Subject(version, fragments)


def _placed(listed: dict[str, list[Object]], value: object, schema: Schema) -> Iterator[Any]:
    """Yield the listed fragments for each struct in a value, wrapped in the path to that struct."""
    yield from listed.get(schema.name, ())
    if isinstance(value, list):
        for fragment in _placed(listed, value[0], schema.items or ANY):
            yield [fragment]
    elif isinstance(value, dict):
        for name, item in value.items():
            for fragment in _placed(listed, item, schema.property(name) or ANY):
                yield {name: fragment}


def drawn(rng: random.Random, present: Any, schema: Schema) -> Any:
    """Return a fragment that gives one field an ordinary or an empty value. `present` is what it is merged into."""
    if schema.type in _VALUES:
        return rng.choice(_VALUES[schema.type])
    if schema.type not in ("object", "map", "array"):
        return rng.choice(_FREE_VALUES)
    if present is None and rng.random() < 0.15:
        return rng.choice([None, [] if schema.type == "array" else {}])
    if schema.type == "array":
        item = drawn(rng, present[0] if present else None, schema.items or ANY)
        if item in (None, {}):
            return []
        if "name" in schema.list_map_keys and (not present or "name" in item):
            item["name"] = item.get("name") or "a"  # Upstream cannot track an item without its key.
        return [item]
    name = rng.choice(sorted(schema.properties.keys() - _NOT_DRAWN) or ["a", "b"])
    required = {} if present is not None else odd_objects.least(schema)
    return required | {name: drawn(rng, (present or {}).get(name), schema.property(name) or ANY)}


def merged(value: Any, fragment: Any) -> Any:
    """Merge a fragment into a value. Nulls stay, and a list's only item is merged unless it has another name."""
    if isinstance(value, dict) and isinstance(fragment, dict):
        return value | {name: merged(value.get(name), item) for name, item in fragment.items()}
    match value, fragment:
        case [dict(first), *rest], [dict(item)] if item.get("name") in (None, first.get("name")):
            return [merged(first, item), *rest]
    return fragment
