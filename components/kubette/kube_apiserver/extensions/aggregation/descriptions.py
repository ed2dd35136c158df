"""Pure: converts an aggregated server's description of itself for use in this server's documents.

A malformed description must not break those documents for everybody.
"""

from kubette.apimachinery import codec, validation
from kubette.apimachinery.objects import Object
from kubette.apimachinery.schema import Schema

_TEXT = Schema("string")
_TEXTS = Schema("array", items=_TEXT)
_FIELDS = {
    **dict.fromkeys(("name", "singularName", "group", "version", "kind"), _TEXT),
    **dict.fromkeys(("verbs", "shortNames", "categories"), _TEXTS),
    "namespaced": Schema("boolean"),
}
_RESOURCE = Schema("object", "APIResource", "v1", properties=_FIELDS)
_LIST = Schema("object", "APIResourceList", "v1", properties={"resources": Schema("array", items=_RESOURCE)})


def resources(body: bytes) -> tuple[Object, ...]:
    """Convert an APIResourceList to the format of aggregated discovery. Raises ValueError."""
    listed = codec.decode_object(body).obj
    validation.conform(listed, _LIST)
    found: dict[str, Object] = {}
    for one in sorted(listed.get("resources") or (), key=lambda one: "/" in one.get("name", "")):
        name, _, subresource = one.get("name", "").partition("/")
        answers = {
            "responseKind": {part: one.get(part, "") for part in ("group", "version", "kind")},
            "verbs": one.get("verbs"),
        }
        # Custom metrics are subresources of resources that their server does not have.
        bare = {"responseKind": dict.fromkeys(answers["responseKind"], ""), "singularResource": "", "verbs": None}
        entry = found.setdefault(
            name, {"resource": name, "scope": "Namespaced" if one.get("namespaced") else "Cluster", **bare}
        )
        if subresource:
            entry.setdefault("subresources", []).append({"subresource": subresource, **answers})
        else:
            entry |= {**answers, "singularResource": one.get("singularName", "")}
            entry |= {field: one[field] for field in ("shortNames", "categories") if one.get(field)}
    return tuple(found.values())
