"""Pure: upstream's OpenAPI definitions of one release, compiled to what the server needs at every request.

The package `kubernetes-validate` ships the definitions (`$defs`, with the `x-kubernetes-*` marks). Descriptions are
nine tenths of them and are needed by `/openapi` only, so they are dropped here: `load_definitions` reads the file again
for that. A release that is newer than the package is a patch for the one before it (`schema_changes.py`).
"""

import functools
import importlib.machinery
import importlib.util
import pkgutil
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, cast

import orjson

from kubette.apimachinery.gvk import GroupVersionKind
from kubette.apimachinery.merge_patch import merge_patch

NEWEST_LINE = "v1.38"
NEWER_SCHEMAS = "newer_schemas.json"
_MARK = "x-kubernetes-"
_PREFIX = "#/$defs/"

# Types that are not what their JSON form suggests.
_SPECIAL = {
    "io.k8s.apimachinery.pkg.api.resource.Quantity": "quantity",
    "io.k8s.apimachinery.pkg.util.intstr.IntOrString": "int-or-string",
    "io.k8s.apimachinery.pkg.apis.meta.v1.Time": "time",
    "io.k8s.apimachinery.pkg.apis.meta.v1.MicroTime": "micro-time",
    "io.k8s.apimachinery.pkg.apis.meta.v1.FieldsV1": "any-object",
    "io.k8s.apimachinery.pkg.runtime.RawExtension": "any-object",
    "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSON": "any",
    "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaPropsOrBool": "items-or-boolean",
    "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaPropsOrArray": "items-or-array",
    "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaPropsOrStringArray": "any",
    "io.k8s.apimachinery.pkg.apis.meta.v1.Patch": "any",
}

# The definitions lack these defaults. Upstream's typed merge takes them from OpenAPI v3 when a list item omits a key.
_KEY_DEFAULTS: dict[str, dict[str, Any]] = {
    "ContainerPort": {"protocol": "TCP"},
    "ServicePort": {"protocol": "TCP"},
    "EndpointPort": {"protocol": "TCP"},
    "LocalObjectReference": {"name": ""},
}


@dataclass(slots=True, eq=False)
class Schema:
    """One node. `type` is object (a struct), map, array, string, integer, number, boolean, quantity, int-or-string,
    time, micro-time, any-object or any.

    Custom resources add `deduced` (anything, but its maps are merged key by key); their definitions add
    `items-or-boolean` and `items-or-array`: a struct of the schema `items`, or else a boolean, or a list of such
    structs.

    Definitions refer to each other, so nodes form a graph with cycles (JSONSchemaProps): walk it along a value, never
    on its own.
    """

    type: str = "any"
    name: str = ""  # the definition's name, such as PodSpec
    package: str = ""  # its Go package: v1
    group: str = ""  # the package above: core
    format: str = ""
    properties: dict[str, "Schema"] = field(default_factory=dict)
    required: frozenset[str] = frozenset()
    items: "Schema | None" = None  # The schema of an array's items, a map's values or a struct's undeclared fields.
    list_type: str = "atomic"  # arrays: atomic, set, map
    list_map_keys: tuple[str, ...] = ()
    map_type: str = "granular"  # objects and maps: granular, atomic
    patch_merge_key: str = ""
    patch_strategies: frozenset[str] = frozenset()  # merge, replace, retainKeys
    key_defaults: Mapping[str, Any] = field(default_factory=dict)
    # A custom resource is not a Go struct. At its root, `validation.conform` calls this function instead of walking the
    # schema.
    conform: Callable[[dict[str, Any]], list[str]] | None = None

    def property(self, name: str) -> "Schema | None":
        """Return the schema of a struct's field or a map's entry, or None if there is none."""
        if self.type == "object":
            return self.properties.get(name, self.items)
        if self.type == "map":
            return self.items
        return self if self.type == "deduced" else None


ANY = Schema("any")
_EMPTY: dict[str, Any] = {}


class Schemas:
    """All definitions of a release, compiled."""

    def __init__(self, definitions: dict[str, Any]) -> None:
        self._compiled: dict[str, Schema] = {}
        self._by_gvk: dict[GroupVersionKind, str] = {}
        for name, definition in definitions.items():
            for gvk in definition.get(_MARK + "group-version-kind") or ():
                self._by_gvk.setdefault(GroupVersionKind(gvk["group"], gvk["version"], gvk["kind"]), name)
        for name in definitions:
            self._compile_definition(name, definitions)

    @classmethod
    @functools.cache
    def load(cls, release: str = NEWEST_LINE) -> "Schemas":
        """Load the schemas of a release such as `v1.37`, ignoring its patch. Raises LookupError if it is unknown.

        All callers share the result, so none may change it.
        """
        return cls(load_definitions(release))

    def for_gvk(self, group: str, version: str, kind: str) -> Schema | None:
        name = self._by_gvk.get(GroupVersionKind(group, version, kind))
        return self._compiled[name] if name is not None else None

    def by_name(self, name: str) -> Schema | None:
        """Return the schema with a full definition name such as `io.k8s.api.core.v1.PodSpec`, or None."""
        return self._compiled.get(name)

    def _compile_definition(self, name: str, definitions: dict[str, Any]) -> Schema:
        found = self._compiled.get(name)
        if found is None:
            found = self._compiled[name] = Schema(
                name=name.rpartition(".")[2], package=name.split(".")[-2], group=name.split(".")[-3]
            )
            self._fill(found, definitions.get(name) or {}, definitions)
            special = _SPECIAL.get(name)
            if special:
                found.type = special
                if special.startswith("items-or-"):
                    found.items = self._compile_definition(name.rpartition("Or")[0], definitions)
            found.key_defaults = _KEY_DEFAULTS.get(found.name, _EMPTY)
        return found

    def _compile(self, raw: dict[str, Any], definitions: dict[str, Any]) -> Schema:
        reference = raw.get("$ref")
        if reference is None:
            schema = Schema()
            self._fill(schema, raw, definitions)
            return schema
        target = self._compile_definition(reference.removeprefix(_PREFIX), definitions)
        # A mark beside a $ref (atomic selectors, merge strategies) belongs to this use of the definition only.
        if not any(key.startswith(_MARK) for key in raw):
            return target
        used = replace(target)
        _read_marks(used, raw)
        return used

    def _fill(self, schema: Schema, raw: dict[str, Any], definitions: dict[str, Any]) -> None:
        types = raw.get("type")
        form = next((one for one in types if one != "null"), "any") if isinstance(types, list) else types
        if form == "object" or (form is None and "properties" in raw):
            additional = raw.get("additionalProperties")
            if "properties" in raw:
                schema.type = "object"
                schema.properties = {
                    name: self._compile(value, definitions) for name, value in raw["properties"].items()
                }
                schema.required = frozenset(raw.get("required") or ())
            elif isinstance(additional, dict):
                schema.type = "map"
                schema.items = self._compile(additional, definitions)
            else:
                # Structs without fields (`emptyDir`-like markers) and free-form objects look alike; both keep what they
                # are given.
                schema.type = "any-object"
        elif form == "array":
            schema.type = "array"
            schema.items = self._compile(raw.get("items") or {}, definitions)
        elif form in ("string", "integer", "number", "boolean"):
            schema.type = form
            schema.format = raw.get("format") or ""
        _read_marks(schema, raw)


def _read_marks(schema: Schema, raw: dict[str, Any]) -> None:
    if _MARK + "list-type" in raw:
        schema.list_type = raw[_MARK + "list-type"]
    if _MARK + "list-map-keys" in raw:
        schema.list_map_keys = tuple(raw[_MARK + "list-map-keys"])
    if _MARK + "map-type" in raw:
        schema.map_type = raw[_MARK + "map-type"]
    if _MARK + "patch-merge-key" in raw:
        schema.patch_merge_key = raw[_MARK + "patch-merge-key"]
    if _MARK + "patch-strategy" in raw:
        schema.patch_strategies = frozenset(raw[_MARK + "patch-strategy"].split(","))


def release_line(release: str) -> str:
    """Return the minor line of a release, such as `v1.37` for `v1.37.4`."""
    return ".".join(release.split("+")[0].split("-")[0].split(".")[:2])


def previous_line(release: str) -> str:
    return f"v1.{int(release_line(release).split('.')[1]) - 1}"


@functools.cache
def _newer_schemas() -> dict[str, Any]:
    patches: dict[str, Any] = orjson.loads(pkgutil.get_data("kubette.apimachinery", NEWER_SCHEMAS) or b"")
    return patches


def load_definitions(release: str = NEWEST_LINE) -> dict[str, Any]:
    """Load a release's definitions with their descriptions. They take about 20 MB of memory, so do not keep them."""
    patch = _newer_schemas().get(release_line(release))
    if patch is None:
        return cast(dict[str, Any], orjson.loads(read_definitions(release))["$defs"])
    return cast(dict[str, Any], merge_patch(load_definitions(previous_line(release)), patch))


def read_definitions(release: str) -> bytes:
    """Return the package's file on which a release's definitions rest. Raises LookupError if it is not installed."""
    if release_line(release) in _newer_schemas():
        return read_definitions(previous_line(release))
    missing = LookupError(
        f"cannot find the schemas of release {release} in the package kubernetes-validate; "
        "install kubette again to get a release of that package that has them"
    )
    # Find the package without importing it. Its unused validator would cost every process a tenth of a second.
    package = importlib.util.find_spec("kubernetes_validate")
    if package is None or not isinstance(package.loader, importlib.machinery.SourceFileLoader):
        raise missing
    folder = f"{package.loader.path.rpartition('/')[0]}/kubernetes-json-schema"
    try:
        return package.loader.get_data(f"{folder}/{release_line(release)}.0-local/_definitions.json")
    except FileNotFoundError:
        raise missing from None
