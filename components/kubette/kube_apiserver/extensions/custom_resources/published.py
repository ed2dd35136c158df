"""Pure: a definition's schema as /openapi shows it.

OpenAPI v2 cannot express null or alternatives, and its clients refuse fields that it does not list. So the parts that
it cannot express are left unconstrained there.
"""

from kubette.api.kinds import Kind
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.object_meta import OBJECT_META
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.catalogue.openapi import LIST_META
from kubette.kube_apiserver.catalogue.openapi_paths import V2_SCHEMAS
from kubette.kube_apiserver.custom_schemas import keywords
from kubette.kube_apiserver.custom_schemas.keywords import EMBEDDED, INT_OR_STRING, INTEGER_OR_STRING, PRESERVE, Node

_CONVENTIONS = "More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md"
_EMBEDDED_FIELDS = {
    "kind": "What the embedded object is, such as Deployment.",
    "apiVersion": "The API group and version of the embedded object, such as apps/v1.",
}


def schemas(
    kind: Kind, schema: Node, selectable: tuple[str, ...], definitions: Object, prefix: str, minor: int = NEWEST_MINOR
) -> Object:
    """Return the OpenAPI schemas of the kind and of its list, by name."""
    package = ".".join([*reversed(kind.group.split(".")), kind.version])
    of_any_kind = definitions["io.k8s.api.core.v1.Pod"]["properties"]
    type_meta = {
        name: {"description": of_any_kind[name]["description"], "type": "string"} for name in ("apiVersion", "kind")
    }
    one: Node = {"type": "object"}
    if prefix != V2_SCHEMAS or PRESERVE not in schema:
        one = _shown(schema, prefix, minor)
        one["properties"] = {**one.get("properties", {}), **type_meta, "metadata": _object_meta(prefix)}
    items = {
        "description": f"List of {kind.resource}. {_CONVENTIONS}",
        "type": "array",
        "items": {"$ref": f"{prefix}{package}.{kind.kind}"},
    }
    list_meta = _reference(prefix, LIST_META, f"Standard list metadata. {_CONVENTIONS}#types-kinds")
    many: Node = {
        "description": f"{kind.list_kind} is a list of {kind.kind}",
        "type": "object",
        "required": ["items"],
        "properties": {**type_meta, "items": items, "metadata": list_meta},
    }
    for name, node in ((kind.kind, one), (kind.list_kind, many)):
        node["x-kubernetes-group-version-kind"] = [{"group": kind.group, "kind": name, "version": kind.version}]
        if selectable:
            node["x-kubernetes-selectable-fields"] = [{"fieldPath": path} for path in selectable]
    return {f"{package}.{kind.kind}": one, f"{package}.{kind.list_kind}": many}


def _reference(prefix: str, name: str, description: str) -> Node:
    target = {"$ref": prefix + name}
    return {"description": description, **(target if prefix == V2_SCHEMAS else {"allOf": [target]})}


def _object_meta(prefix: str) -> Node:
    return _reference(prefix, OBJECT_META, f"Standard object's metadata. {_CONVENTIONS}#metadata")


def _shown(node: Node, prefix: str, minor: int) -> Node:
    dropped = keywords.dropped(minor)
    out = {keyword: value for keyword, value in node.items() if keyword not in dropped}
    if prefix == V2_SCHEMAS:
        _leave_open(out)
    elif INT_OR_STRING in out and INTEGER_OR_STRING not in (out.get("anyOf"), out.get("allOf", [{}])[0].get("anyOf")):
        either = {"anyOf": INTEGER_OR_STRING}
        out |= {"allOf": [either, *out.get("allOf", ())]} if "anyOf" in out else either
    if "properties" in out:
        out["properties"] = {name: _shown(below, prefix, minor) for name, below in out["properties"].items()}
    for keyword in ("items", "additionalProperties"):
        if (below := keywords.single(out, keyword)) is not None:
            out[keyword] = _shown(below, prefix, minor)
    if EMBEDDED in out and not (prefix == V2_SCHEMAS and PRESERVE in out):
        type_meta = {name: {"description": text, "type": "string"} for name, text in _EMBEDDED_FIELDS.items()}
        out["properties"] = {**out.get("properties", {}), **type_meta, "metadata": _object_meta(prefix)}
        out["required"] = list(dict.fromkeys([*out.get("required", ()), *type_meta]))
    return out


def _leave_open(node: Node) -> None:
    dropped = [*keywords.JUNCTORS, "not", "nullable", "default"]
    if "nullable" in node or (PRESERVE in node and node.get("type") in ("object", "array", None)):
        dropped += ["type", "items", "properties"]
    for keyword in dropped:
        node.pop(keyword, None)
    if required := [name for name in node.pop("required", ()) if "nullable" not in (keywords.member(node, name) or {})]:
        node["required"] = required
