"""Pure: the keywords of a CRD's schema, and functions to traverse one.

A schema is the plain dict of `openAPIV3Schema`.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import orjson

from kubette.apimachinery import field_errors
from kubette.stdx.mappings import get_in

Node = dict[str, Any]

EMBEDDED = "x-kubernetes-embedded-resource"
INT_OR_STRING = "x-kubernetes-int-or-string"
LIST_KEYS = "x-kubernetes-list-map-keys"
LIST_TYPE = "x-kubernetes-list-type"
MAP_TYPE = "x-kubernetes-map-type"
PRESERVE = "x-kubernetes-preserve-unknown-fields"
RULES = "x-kubernetes-validations"

JUNCTORS = ("allOf", "oneOf", "anyOf")
META_FIELDS = frozenset({"apiVersion", "kind", "metadata"})
INTEGER_OR_STRING = [{"type": "integer"}, {"type": "string"}]
NO_PATH = "<nil>"  # how Go prints the path of the whole object
_EXAMPLES_KEPT_SINCE_MINOR = 36


def dropped(minor: int) -> tuple[str, ...]:
    """Return the keywords that a release stores, but neither checks nor publishes."""
    return () if minor >= _EXAMPLES_KEPT_SINCE_MINOR else ("example", "externalDocs")


def of_version(version: Mapping[str, Any]) -> Node | None:
    """Return the schema of an entry of `spec.versions`."""
    schema: Node | None = get_in(version, "schema", "openAPIV3Schema")
    return schema


def single(node: Node, keyword: str) -> Node | None:
    """Return a keyword's value if it is one schema. `items` may also be a list, `additionalProperties` a boolean."""
    found = node.get(keyword)
    return found if isinstance(found, dict) else None


def member(node: Node, name: str) -> Node | None:
    """Return the schema of a field or of a map's entry."""
    found: Node | None = node["properties"].get(name) if "properties" in node else None
    return found if found is not None else single(node, "additionalProperties")


def parts(node: Node, path: str) -> Iterator[tuple[Node, str]]:
    """Yield the schemas of a value's fields, map entries and list items, with their paths."""
    for name, below in node.get("properties", {}).items():
        yield below, f"{path}.properties[{name}]"
    for keyword in ("additionalProperties", "items"):
        if (below := single(node, keyword)) is not None:
            yield below, f"{path}.{keyword}"


def alternatives(node: Node, path: str) -> Iterator[tuple[Node, str]]:
    """Yield the schemas under `not`, `allOf`, `anyOf` and `oneOf`, with their paths."""
    if "not" in node:
        yield node["not"], f"{path}.not"
    for keyword in JUNCTORS:
        for index, below in enumerate(node.get(keyword, ())):
            yield below, f"{path}.{keyword}[{index}]"


def every(root: Node) -> list[Node]:
    """Return all nodes of a schema."""
    found = [root]
    for node in found:
        for keyword, value in node.items():
            if keyword == "properties":
                found += value.values()
            elif keyword in JUNCTORS:
                found += value
            elif keyword in ("items", "additionalProperties", "not") and isinstance(value, dict):
                found.append(value)
    return found


def canonical(value: object) -> bytes:
    """Encode a value with sorted keys, as Go does. The result also identifies it, since in Python `True` equals 1."""
    return orjson.dumps(value, option=orjson.OPT_SORT_KEYS)


def item_key(item: Any, node: Node) -> Node:
    """Return the key fields that identify an item in a list of type map."""
    return {name: item[name] for name in node[LIST_KEYS] if name in item} if isinstance(item, dict) else {}


def listed(faults: Iterable[object]) -> str:
    """Join several errors into one message."""
    texts = list(dict.fromkeys(map(str, faults)))
    return field_errors.joined(texts)
