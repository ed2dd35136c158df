"""Pure: a definition's schema as server-side apply and managed fields see it."""

from kubette.apimachinery.schema import Schema
from kubette.kube_apiserver.custom_schemas import keywords
from kubette.kube_apiserver.custom_schemas.keywords import EMBEDDED, LIST_KEYS, LIST_TYPE, MAP_TYPE, PRESERVE, Node

_DEDUCED = Schema("deduced")
_SCALARS = {name: Schema(name) for name in ("string", "integer", "number", "boolean")}


def resource_schema(root: Node, object_meta: Schema) -> Schema:
    """Build the schema by which a custom resource is merged. Each call returns a new value."""
    return _schema({**root, "type": "object", EMBEDDED: True}, object_meta, keeps=False)


def _schema(node: Node, object_meta: Schema, keeps: bool) -> Schema:
    """Convert one node of a schema.

    Below a node that preserves unknown fields, apply accepts them at any depth. Pruning may drop them afterwards.
    """
    form = node.get("type", "")
    keeps = keeps or PRESERVE in node
    if form in _SCALARS:
        return _SCALARS[form]
    if form == "array":
        items = _schema(keywords.single(node, "items") or {}, object_meta, keeps)
        return Schema(
            "array", items=items, list_type=node.get(LIST_TYPE, "atomic"), list_map_keys=tuple(node.get(LIST_KEYS, ()))
        )
    if form != "object":
        return _DEDUCED
    fields = node.get("properties", {})
    out = Schema("object", map_type=node.get(MAP_TYPE, "granular"))
    out.properties = {name: _schema(below, object_meta, keeps) for name, below in fields.items()}
    out.key_defaults = {name: below["default"] for name, below in fields.items() if "default" in below}
    if EMBEDDED in node:
        out.properties |= {"apiVersion": _SCALARS["string"], "kind": _SCALARS["string"], "metadata": object_meta}
    if (entries := keywords.single(node, "additionalProperties")) is not None:
        out.items = _schema(entries, object_meta, keeps)
    elif node.get("additionalProperties", keeps or not out.properties):
        out.items = _DEDUCED
    return out
