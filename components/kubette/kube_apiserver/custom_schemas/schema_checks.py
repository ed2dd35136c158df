"""Pure: validates a schema when its definition is written: its keywords and their combinations, its structure, its
defaults and its rules.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from kubette.apimachinery.field_errors import FieldError, forbidden, invalid, not_supported, required
from kubette.kube_apiserver.custom_schemas import default_checks, internal_form, keywords, structure
from kubette.kube_apiserver.custom_schemas.keywords import (
    EMBEDDED,
    LIST_KEYS,
    LIST_TYPE,
    MAP_TYPE,
    META_FIELDS,
    PRESERVE,
    RULES,
    Node,
)

_TYPES = ("array", "boolean", "integer", "number", "object", "string")
_UNSUPPORTED = ("id", "additionalItems", "patternProperties", "definitions", "dependencies", "$ref")
# If the root has only these keywords, a status can be validated without the rest of its object.
_BESIDE_STATUS = (
    "Description Type Format Title Maximum ExclusiveMaximum Minimum ExclusiveMinimum MaxLength MinLength Pattern "
    "MaxItems MinItems UniqueItems MultipleOf Required Items Properties ExternalDocs Example "
    "XPreserveUnknownFields XValidations"
)


class _Place(NamedTuple):
    is_root: bool = False
    is_in_metadata: bool = False
    without_defaults: str = ""  # If defaults are forbidden here, this names the place for the error.


def errors(schema: Node, path: str, has_status: bool, minor: int, former: Sequence[Node] = ()) -> list[FieldError]:
    """Validate a schema. `former` are the schemas that the definition had before."""
    found = _root_with_status(schema, path) if has_status else []
    if "nullable" in schema:
        found.append(forbidden(f"{path}.nullable", "nullable cannot be true at the root"))
    obstacle = structure.obstacle(schema)
    unsound = (
        [] if obstacle else structure.violations(schema, path, minor) or default_checks.errors(schema, path, minor)
    )
    unsound += _node(schema, path, _Place(is_root=True))
    found += unsound
    if any(RULES in node for node in keywords.every(schema)):
        from kubette.kube_apiserver.expressions import rule_checks

        found += rule_checks.check_rules(schema, path, former, compile=not (unsound or obstacle), minor=minor)
    return [invalid(path, "", obstacle)] if obstacle and not found else found


def _root_with_status(schema: Node, path: str) -> list[FieldError]:
    if schema.get("type", "object") != "object":
        why = 'only "object" is allowed as the type at the root of the schema if the status subresource is enabled'
        return [invalid(f"{path}.type", schema["type"], why)]
    if set(map(internal_form.field_name, schema)).difference(_BESIDE_STATUS.split()):
        why = (
            f"only [{_BESIDE_STATUS}] fields are allowed at the root of the schema if the status subresource is enabled"
        )
        return [invalid(path, internal_form.schema(schema), why)]
    return []


def _node(node: Node, path: str, place: _Place) -> Iterator[FieldError]:
    yield from _keywords(node, path, place)
    for below, where, inner in _children(node, path, place):
        yield from _node(below, where, inner)
    if node.get(PRESERVE) is False:
        yield invalid(f"{path}.{PRESERVE}", False, "must be true or undefined")
    for mark, form, choices in (
        (MAP_TYPE, "object", ("atomic", "granular")),
        (LIST_TYPE, "array", ("atomic", "set", "map")),
    ):
        if mark in node:
            if node.get("type") != form:
                yield structure.wrong_type(node, path, f"must be {form} if {mark} is specified")
            if node[mark] not in choices:
                yield not_supported(f"{path}.{mark}", node[mark], choices)
    if LIST_TYPE in node or LIST_KEYS in node:
        yield from _list(node, path)


def _keywords(node: Node, path: str, place: _Place) -> Iterator[FieldError]:
    if node.get("type", "object") not in _TYPES:
        yield not_supported(f"{path}.type", node["type"], _TYPES)
    if place.without_defaults and "default" in node:
        yield forbidden(f"{path}.default", f"must not be set {place.without_defaults}")
    for keyword in _UNSUPPORTED:
        if keyword in node:
            yield forbidden(f"{path}.{keyword}", f"{keyword} is not supported")
    if node.get("type") == "null":
        yield forbidden(f"{path}.type", "type cannot be set to null, use nullable as an alternative")
    if isinstance(node.get("items"), list) and node["items"]:
        yield forbidden(f"{path}.items", "items must be a schema object and not an array")
    if place.is_in_metadata and EMBEDDED in node:
        yield forbidden(f"{path}.{EMBEDDED}", "must not be used inside of resource meta")
    if "uniqueItems" in node:
        yield forbidden(
            f"{path}.uniqueItems", "uniqueItems cannot be set to true since the runtime complexity becomes quadratic"
        )
    if "properties" in node and node.get("additionalProperties", True) is not True:
        yield forbidden(f"{path}.additionalProperties", "additionalProperties and properties are mutual exclusive")


def _children(node: Node, path: str, place: _Place) -> Iterator[tuple[Node, str, _Place]]:
    inner = _Place() if place.is_root else place
    if (entries := keywords.single(node, "additionalProperties")) is not None:
        of_metadata = _Place(False, True, "inside additionalProperties applying to object metadata")
        yield entries, f"{path}.additionalProperties", of_metadata if place.is_in_metadata else inner
    for name, field in node.get("properties", {}).items():
        where = f"{path}.properties[{name}]"
        if name in META_FIELDS and (place.is_root or EMBEDDED in node):
            yield field, where, _Place(False, True, f"in top-level {name}" if place.is_root else place.without_defaults)
        else:
            yield field, where, inner
    for alternative, where in keywords.alternatives(node, path):
        yield alternative, where, inner
    if (items := keywords.single(node, "items")) is not None:
        yield items, f"{path}.items", inner


def _list(node: Node, path: str) -> Iterator[FieldError]:
    form = node.get(LIST_TYPE)
    items = keywords.single(node, "items") or {}
    if form == "set" and node.get("type") == "array":
        for of_item, mark, unmarked in (("array", LIST_TYPE, "atomic"), ("object", MAP_TYPE, "granular")):
            if items.get("type") == of_item and items.get(mark, unmarked) != "atomic":
                yield invalid(
                    f"{path}.items.{mark}",
                    items.get(LIST_TYPE),
                    f"must be atomic as item of a list with {LIST_TYPE}=set",
                )
    if form == "map":
        yield from _keyed_list(node, path)
    elif LIST_KEYS in node:
        why = f"must be map if {LIST_KEYS} is non-empty"
        yield required(f"{path}.{LIST_TYPE}", why) if form is None else invalid(f"{path}.{LIST_TYPE}", form, why)
    if form in ("set", "map") and "nullable" in items:
        yield forbidden(f"{path}.items.nullable", f"cannot be nullable when {LIST_TYPE} is {form}")
    for name in node.get(LIST_KEYS, ()) if form == "map" else ():
        if (key := items.get("properties", {}).get(name)) is None:
            continue
        where = f"{path}.items.properties[{name}]"
        because = f"this property is in {LIST_KEYS}, so it"
        if "default" not in key and name not in items.get("required", ()):
            yield required(f"{where}.default", f"{because} must have a default or be a required property")
        if "nullable" in key:
            yield forbidden(f"{where}.nullable", f"{because} cannot be nullable")


def _keyed_list(node: Node, path: str) -> Iterator[FieldError]:
    keys = node.get(LIST_KEYS, [])
    items = node.get("items")
    if not keys:
        yield required(f"{path}.{LIST_KEYS}", f"must not be empty if {LIST_TYPE} is map")
    if items is None:
        yield required(f"{path}.items", f"must have a schema if {LIST_TYPE} is map")
    elif isinstance(items, list):
        yield invalid(
            f"{path}.items",
            internal_form.schema(node)["Items"],
            f"must only have a single schema if {LIST_TYPE} is map",
        )
    elif items.get("type") != "object":
        yield invalid(
            f"{path}.items.type", items.get("type", ""), f"must be object if parent array's {LIST_TYPE} is map"
        )
    else:
        for index, name in enumerate(keys):
            key = items.get("properties", {}).get(name)
            if key is None:
                yield invalid(f"{path}.{LIST_KEYS}", keys, "entries must all be names of item properties")
            elif key.get("type") in ("array", "object"):
                yield invalid(
                    f"{path}.items.properties[{name}].type",
                    "object",
                    f"must be a scalar type if parent array's {LIST_TYPE} is map",
                )
            if name in keys[:index]:
                yield invalid(f"{path}.{LIST_KEYS}", keys, "must not contain duplicate entries")
