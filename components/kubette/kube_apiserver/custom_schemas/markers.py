"""Pure: checks a value against a schema's Kubernetes extensions. Items of sets and keyed lists must be unique, and
embedded resources need a kind and valid metadata.
"""

from collections import Counter
from collections.abc import Iterator
from typing import Any

from kubette.apimachinery import field_errors, names, object_meta
from kubette.apimachinery.field_errors import FieldError, child
from kubette.kube_apiserver.custom_schemas import keywords
from kubette.kube_apiserver.custom_schemas.keywords import EMBEDDED, LIST_TYPE, Node


def _marked(value: Any, node: Node, path: str, mark: str) -> Iterator[tuple[Any, Node, str]]:
    if mark in node:
        yield value, node, path
    if isinstance(value, dict):
        for name, item in value.items():
            if isinstance(item, dict | list) and (below := keywords.member(node, name)) is not None:
                yield from _marked(
                    item, below, child(path, name) if "properties" in node else field_errors.key(path, name), mark
                )
    elif isinstance(value, list) and (below := keywords.single(node, "items")) is not None:
        for index, item in enumerate(value):
            yield from _marked(item, below, child(path, index), mark)


def duplicates(obj: dict[str, Any], schema: Node) -> Iterator[FieldError]:
    """Find duplicate items in sets and keyed lists. Each is reported at its second occurrence."""
    for items, node, path in _marked(obj, schema, "", LIST_TYPE):
        if not isinstance(items, list) or node[LIST_TYPE] == "atomic":
            continue
        if node[LIST_TYPE] == "map":
            odd = next((index for index, item in enumerate(items) if not isinstance(item, dict | None)), None)
            if odd is not None:
                yield field_errors.invalid(
                    child(path, odd), items[odd], "must be an object for an array of list-type map"
                )
                continue
            items = [keywords.item_key(item, node) for item in items]
        seen: Counter[bytes] = Counter()
        for index, identity in enumerate(map(keywords.canonical, items)):
            seen[identity] += 1
            if seen[identity] == 2:
                yield field_errors.duplicate(child(path, index), items[index])


def embedded(value: object, schema: Node, root: str = "") -> Iterator[FieldError]:
    """Validate the embedded resources in a value that `decoding` has typed."""
    for found, _, path in _marked(value, schema, root, EMBEDDED):
        if isinstance(found, dict):
            yield from resource(found, path)


def resource(obj: dict[str, Any], path: str) -> Iterator[FieldError]:
    for name in ("apiVersion", "kind"):
        if name not in obj:
            yield field_errors.required(child(path, name))
        elif not obj[name]:
            yield field_errors.invalid(child(path, name), "", "must not be empty")
    if obj.get("apiVersion", "").count("/") > 1:
        yield field_errors.invalid(
            child(path, "apiVersion"), obj["apiVersion"], f"unexpected GroupVersion string: {obj['apiVersion']}"
        )
    yield from kind_name(obj.get("kind", ""), child(path, "kind"))
    if metadata := obj.get("metadata"):
        named = {"metadata": {"name": "template", **metadata}}  # a template needs no name
        yield from object_meta.validate(named, "namespace" in metadata, names.path_segment, child(path, "metadata"))


def kind_name(kind: str, path: str) -> Iterator[FieldError]:
    if kind and (faults := names.dns1035_label(kind.lower())):
        yield field_errors.invalid(path, kind, "may have mixed case, but should otherwise match: " + ",".join(faults))
