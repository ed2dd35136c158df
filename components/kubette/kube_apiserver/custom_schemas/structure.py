"""Pure: checks that a schema is structural (KEP-2335). Every value must have one type, found without looking into
keywords such as `anyOf`, which only restrict values.
"""

from collections.abc import Iterator

from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.field_errors import FieldError, forbidden, invalid, required
from kubette.kube_apiserver.custom_schemas import keywords
from kubette.kube_apiserver.custom_schemas.keywords import EMBEDDED, INT_OR_STRING, INTEGER_OR_STRING, PRESERVE, Node

_CLOSED_ALTERNATIVES_SINCE_MINOR = 31
_ROOT = "at the root"
_ITEM = "for specified array items"
_FIELD = "for specified object fields"
_FOREIGN = ("id", "$schema", "$ref", "patternProperties", "dependencies", "additionalItems", "definitions")
# The keywords that an alternative may not have, and the error's word for their absence.
_OF_STRUCTURE = {
    **dict.fromkeys(("type", "title", "description", keywords.LIST_KEYS, keywords.RULES), "empty"),
    **dict.fromkeys(("additionalProperties", "default", keywords.LIST_TYPE, keywords.MAP_TYPE), "undefined"),
    **dict.fromkeys(("nullable", PRESERVE, EMBEDDED, INT_OR_STRING), "false"),
}


def obstacle(schema: Node) -> str:
    """Describe the unsupported JSON Schema feature that prevents the structural check, or return an empty string."""
    for node in keywords.every(schema):
        for keyword in _FOREIGN:
            if keyword in node and (node[keyword] or keyword == "additionalItems"):
                return f"OpenAPIV3Schema '{keyword.replace('$schema', 'schema')}' is not supported"
        if isinstance(node.get("items"), list) and node["items"]:
            return "OpenAPIV3Schema 'items' must be a schema, but is an array"
        if node.get(PRESERVE) is False:
            return f"internal error: '{PRESERVE}' must be true or undefined"
    return ""


def violations(schema: Node, path: str, minor: int = NEWEST_MINOR) -> list[FieldError]:
    found = list(_node(schema, path, _ROOT, minor))
    for alternative, where in keywords.alternatives(schema, path):
        found += _undeclared(alternative, where, schema, path)
    return sorted(found, key=str)


def wrong_type(node: Node, path: str, why: str) -> FieldError:
    return invalid(f"{path}.type", node["type"], why) if "type" in node else required(f"{path}.type", why)


def _node(node: Node, path: str, place: str, minor: int) -> Iterator[FieldError]:
    for below, where in keywords.parts(node, path):
        yield from _node(below, where, _ITEM if below is node.get("items") else _FIELD, minor)
    if node.get("type") == "array" and keywords.single(node, "items") is None:
        yield required(f"{path}.items", "must be specified")
    if INT_OR_STRING in node:
        yield from (
            invalid(f"{path}.{mark}", True, f"must be false if {INT_OR_STRING} is true")
            for mark in (PRESERVE, EMBEDDED)
            if mark in node
        )
    if EMBEDDED in node:
        yield from _embedded(node, path)
    elif "type" not in node and INT_OR_STRING not in node and PRESERVE not in node:
        yield required(f"{path}.type", f"must not be empty {place}")
    if place == _ROOT:
        yield from _root(node, path, minor)
    if place == _ROOT or EMBEDDED in node:
        for name, wanted in (("apiVersion", "string"), ("kind", "string"), ("metadata", "object")):
            if (field := node.get("properties", {}).get(name)) is not None and field.get("type") != wanted:
                yield invalid(f"{path}.properties[{name}].type", field.get("type", ""), f"must be {wanted}")
    yield from _restrictions(_without_either(node) if "anyOf" in node or "allOf" in node else node, path, minor)


def _without_either(node: Node) -> Node:
    """Remove the integer-or-string `anyOf` from its two allowed places. No other alternative may name a type."""

    def without(one: Node) -> Node:
        return {**one, "anyOf": []} if one.get("anyOf") == INTEGER_OR_STRING else one

    parts = node.get("allOf", [])
    return {**without(node), "allOf": [*map(without, parts[:1]), *parts[1:]]}


def _embedded(node: Node, path: str) -> Iterator[FieldError]:
    if node.get("type") != "object":
        yield wrong_type(node, path, f"must be object if {EMBEDDED} is true")
    if "additionalProperties" in node:
        yield forbidden(f"{path}.additionalProperties", f"must not be used if {EMBEDDED} is set")
    if PRESERVE not in node and "properties" not in node:
        yield required(f"{path}.properties", f"must not be empty if {EMBEDDED} is true without {PRESERVE}")


def _root(node: Node, path: str, minor: int) -> Iterator[FieldError]:
    if node.get("type", "object") != "object":
        yield wrong_type(node, path, "must be object at the root")
    if "additionalProperties" in node:
        yield forbidden(f"{path}.additionalProperties", "must not be used at the root")
    metadata = node.get("properties", {}).get("metadata", {})
    further_keywords = metadata.keys() - {"type", "default", "properties", *keywords.dropped(minor)}
    if further_keywords or metadata.get("properties", {}).keys() - {"name", "generateName"}:
        why = "must not specify anything other than name and generateName, but metadata is implicitly specified"
        yield forbidden(f"{path}.properties[metadata]", why)


def _restrictions(node: Node, path: str, minor: int) -> Iterator[FieldError]:
    for alternative, where in keywords.alternatives(node, path):
        yield from _alternative(alternative, where, minor)
    if "pattern" in node:
        from kubette.api.cel import regex

        try:
            regex.check_new_pattern(node["pattern"], minor)
        except ValueError as error:
            yield invalid(f"{path}.pattern", node["pattern"], f"must be a valid regular expression, but isn't: {error}")


def _alternative(node: Node, path: str, minor: int) -> Iterator[FieldError]:
    yield from _restrictions(node, path, minor)
    for below, where in keywords.parts({**node, "additionalProperties": None}, path):
        yield from _alternative(below, where, minor)
    for keyword in node.keys() & _OF_STRUCTURE:
        is_closed = (keyword, node[keyword]) == ("additionalProperties", False)
        if not is_closed or minor < _CLOSED_ALTERNATIVES_SINCE_MINOR:
            yield forbidden(f"{path}.{keyword}", f"must be {_OF_STRUCTURE[keyword]} to be structural")
    if "metadata" in node.get("properties", ()):
        yield forbidden(f"{path}.properties[metadata]", "must not be specified in a nested context")


def _undeclared(alternative: Node, where: str, node: Node | None, path: str) -> Iterator[FieldError]:
    """Yield an error for each field that an alternative restricts but the structure does not declare."""
    if node is None:
        yield required(path, f"because it is defined in {where}")
        return
    for inner, inner_where in keywords.alternatives(alternative, where):
        yield from _undeclared(inner, inner_where, node, path)
    declared = {step: below for below, step in keywords.parts(node, "")}
    for inner, step in keywords.parts({**alternative, "additionalProperties": None}, ""):
        yield from _undeclared(inner, where + step, declared.get(step), path + step)
