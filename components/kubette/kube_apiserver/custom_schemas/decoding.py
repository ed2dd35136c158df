"""Pure: applies a schema to an object from a client or from etcd. It prunes unknown fields, types the metadata and
fills in defaults.
"""

from typing import Any

from kubette.apimachinery import field_errors, go_values, validation
from kubette.apimachinery.field_errors import child
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema
from kubette.kube_apiserver.custom_schemas import keywords
from kubette.kube_apiserver.custom_schemas.keywords import EMBEDDED, META_FIELDS, PRESERVE, Node

_INT64_END = 2**63
_EXACT_FLOATS_END = 2**53
_ANYTHING: Node = {PRESERVE: True}


class Pruning:
    """Prunes one object. It collects the dropped paths in `unknown`, and the embedded resources in `resources`."""

    def __init__(self, keeps_nulls: bool = False) -> None:
        self._keeps_nulls = keeps_nulls
        self.unknown: list[str] = []
        self.resources: list[tuple[Object, str]] = []

    def value(self, value: Any, node: Node, path: str, keeps: bool = False) -> Any:
        """Prune the value and return it. A list or a map is changed in place.

        `keeps` is set for the items of a list that preserves unknown fields.
        """
        form = type(value)
        if form is dict:
            if EMBEDDED in node:
                self.resources.append((value, path))
            self.fields(value, node, path, keeps, EMBEDDED in node)
        elif form is list:
            items = keywords.single(node, "items") or {}
            for index, item in enumerate(value):
                value[index] = self.value(item, items, f"{path}[{index}]", keeps or PRESERVE in node)
        elif form is float and value.is_integer() and abs(value) < _EXACT_FLOATS_END and not _has_fractions(node):
            return int(value)  # Go writes 2.0 as 2
        elif form is int and not -_INT64_END <= value < _INT64_END:
            return float(value)
        return value

    def fields(self, obj: Object, node: Node, path: str, keeps: bool, is_resource: bool) -> None:
        for name, value in list(obj.items()):
            if is_resource and name in META_FIELDS:
                continue
            below = keywords.member(node, name)
            if below is None:
                if "additionalProperties" in node:
                    below = {}
                elif keeps or PRESERVE in node:
                    below = _ANYTHING
                else:
                    self.unknown.append(child(path, name))
                    del obj[name]
                    continue
            elif value is None and not (self._keeps_nulls or "nullable" in below or "default" in below):
                del obj[name]
                continue
            if type(value) is not str:
                obj[name] = self.value(value, below, child(path, name))


def _has_fractions(node: Node) -> bool:
    """Return whether a number has a limit with a fraction. Only then does validation tell 2.0 from 2."""
    return node.get("type") == "number" and any(node.get(name, 0) % 1 for name in ("multipleOf", "minimum", "maximum"))


def fill_defaults(value: Any, node: Node) -> Any:
    """Fill in the defaults and return the value. A list or a map is changed in place.

    A null counts as absent unless the schema is nullable.
    """
    if value is None and "nullable" not in node:
        value = validation.copy(node.get("default"))
    if type(value) is dict:
        for name, field in node.get("properties", {}).items():
            if "default" in field and name not in value:
                value[name] = validation.copy(field["default"])
        for name, item in value.items():
            if type(item) is not str and (below := keywords.member(node, name)) is not None:
                value[name] = fill_defaults(item, below)
    elif type(value) is list and (below := keywords.single(node, "items")) is not None:
        value[:] = [fill_defaults(item, below) for item in value]
    return value


def type_metadata(resource: Object, object_meta: Schema, path: str) -> list[str]:
    """Decode a resource's metadata as ObjectMeta, and return the paths of unknown fields. Raises DecodeError."""
    if "metadata" not in resource:
        return []
    if resource["metadata"] is None:
        resource["metadata"] = {}
    if not isinstance(resource["metadata"], dict):
        raise validation.DecodeError(
            f"json: cannot unmarshal {go_values.kind(resource['metadata'])} into Go value of type v1.ObjectMeta"
        )
    return [child(path, f"metadata.{name}") for name in validation.conform(resource["metadata"], object_meta)]


def type_embedded(
    resource: Object, object_meta: Schema, path: str, unknown: list[str]
) -> field_errors.FieldError | None:
    """Return the first type error in the `apiVersion`, `kind` or `metadata` of an embedded resource, or None."""
    for name in ("apiVersion", "kind"):
        if not isinstance(resource.get(name, ""), str):
            return field_errors.invalid(child(path, name), resource[name], "must be a string")
    try:
        unknown += type_metadata(resource, object_meta, path)
    except validation.DecodeError as error:
        return field_errors.invalid(child(path, "metadata"), resource["metadata"], str(error))
    return None


class Decoder:
    """Decodes the objects of one version of a custom resource.

    `prunes` is false for a definition with `spec.preserveUnknownFields`, which only an old cluster's etcd can hold.
    """

    def __init__(self, schema: Node, object_meta: Schema, prunes: bool = True) -> None:
        self._schema = schema
        self._object_meta = object_meta
        self._kept = schema if prunes else _ANYTHING
        self._has_defaults = any("default" in node for node in keywords.every(schema))

    def conform(self, obj: Object, keeps_nulls: bool = False) -> list[str]:
        """Prune and default an object from a client, and return the paths of its unknown fields.

        Raises DecodeError. An applied null is kept, so that validation can refuse it.
        """
        unknown = type_metadata(obj, self._object_meta, "")
        pruning = self._pruned(obj, keeps_nulls)
        unknown += sorted(pruning.unknown)
        for resource, path in pruning.resources:
            if error := type_embedded(resource, self._object_meta, path, unknown):
                raise validation.DecodeError(str(error))
        self.default(obj)
        return unknown[: validation.UNKNOWN_FIELDS_MAX]

    def prune(self, obj: Object) -> None:
        """Prune an object that comes from etcd or from a conversion.

        It may be older than the schema and must stay readable, so fields that cannot be typed are dropped.
        """
        for resource, _ in self._pruned(obj).resources:
            while error := type_embedded(resource, self._object_meta, "", []):
                del resource[error.field]

    def default(self, obj: Object) -> None:
        if self._has_defaults:
            fill_defaults(obj, self._schema)

    def _pruned(self, obj: Object, keeps_nulls: bool = False) -> Pruning:
        pruning = Pruning(keeps_nulls)
        pruning.fields(obj, self._kept, "", keeps=False, is_resource=True)
        return pruning
