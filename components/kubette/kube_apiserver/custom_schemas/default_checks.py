"""Pure: checks that the defaults of a structural schema need no pruning, and satisfy the schema and its rules."""

from collections.abc import Iterator
from typing import Any

from kubette.apimachinery import schema, validation
from kubette.apimachinery.field_errors import FieldError, invalid
from kubette.apimachinery.object_meta import OBJECT_META
from kubette.kube_apiserver.custom_schemas import decoding, keywords, markers, values
from kubette.kube_apiserver.custom_schemas.keywords import EMBEDDED, META_FIELDS, RULES, Node

Steps = tuple[str | None, ...]  # from a resource down into its apiVersion, kind or metadata; None is a list's item


def errors(root: Node, path: str, minor: int) -> list[FieldError]:
    return list(_below({**root, EMBEDDED: True}, path, (), minor))


def _below(node: Node, path: str, steps: Steps, minor: int) -> Iterator[FieldError]:
    if EMBEDDED in node:
        steps = ()
    if "default" in node:
        yield from _default(node, f"{path}.default", steps, minor)
    if (items := keywords.single(node, "items")) is not None:
        yield from _below(items, f"{path}.items", steps and (*steps, None), minor)
    for name, field in node.get("properties", {}).items():
        is_meta = steps or (EMBEDDED in node and name in META_FIELDS)
        yield from _below(field, f"{path}.properties[{name}]", (*steps, name) if is_meta else (), minor)


def _default(node: Node, path: str, steps: Steps, minor: int) -> Iterator[FieldError]:
    value = node["default"]
    if steps:
        found = _as_metadata(value, path, steps)
    else:
        pruning = decoding.Pruning()
        pruning.value(validation.copy(value), node, path)
        if pruning.unknown:
            yield invalid(path, value, "must not have unknown fields")
        found = [error for resource, where in pruning.resources for error in _resource(resource, where)]
    yield from found or values.errors(value, node, minor, root=path) or _broken_rules(value, node, path, minor)


def _as_metadata(value: object, path: str, steps: Steps) -> list[FieldError]:
    around = validation.copy(value)
    for step in reversed(steps):
        around = [around] if step is None else {step: around}
    found = _resource({"apiVersion": "validation/v1", "kind": "Validation", **around}, "")
    return [invalid(path, value, f"must result in valid metadata: {keywords.listed(found)}")] if found else []


def _resource(obj: dict[str, Any], path: str) -> list[FieldError]:
    untyped = decoding.type_embedded(obj, _object_meta(), path, [])
    return [untyped] if untyped else list(markers.resource(obj, path))


def _object_meta() -> schema.Schema:
    """Load the schema of ObjectMeta. It is the same in every release, and few definitions need it."""
    return schema.Schemas.load().by_name(OBJECT_META) or schema.ANY


def _broken_rules(value: object, node: Node, path: str, minor: int) -> list[FieldError]:
    if not any(RULES in one for one in keywords.every(node)):
        return []
    from kubette.kube_apiserver.expressions.schema_rules import Rules

    rules = Rules(node, resource_root=EMBEDDED in node, minor=minor)
    return rules.validate(value, value, path, ratchet=False) or rules.validate(value, None, path)
