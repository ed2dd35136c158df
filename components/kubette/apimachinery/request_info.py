"""Pure: what a request asks for, read from its method, path and query (apiserver's request.RequestInfo).

    /api/v1/namespaces/default/pods/web/log   →  verb get, resource pods, subresource log, namespace default, name web
    /apis/apps/v1/deployments?watch=1         →  verb watch, resource deployments, all namespaces
    /version                                  →  not a resource: verb get, path /version

`namespaces` is the one resource whose name is also its namespace. Parts that make no sense give a non-resource request,
to which the handler responds with 404.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import unquote

from kubette.apimachinery import selectors

# Subresources of namespaces that look like a resource inside a namespace (request.namespaceSubresources).
NAMESPACE_SUBRESOURCES = frozenset({"status", "finalize"})
# The old `/api/v1/watch/…` and `/api/v1/proxy/…` prefixes.
SPECIAL_VERBS = frozenset({"proxy", "watch"})
_VERBS = {"POST": "create", "GET": "get", "HEAD": "get", "PUT": "update", "PATCH": "patch", "DELETE": "delete"}


@dataclass(slots=True, unsafe_hash=True)  # Not frozen, which would make every request pay for eleven slow assignments.
class RequestInfo:
    """The verb and the subject of a request. `path` is the decoded path.

    `tail` is what follows a proxy subresource, as it was sent, with its leading slash.
    """

    is_resource: bool
    path: str
    verb: str
    prefix: str = ""
    group: str = ""
    version: str = ""
    namespace: str = ""
    resource: str = ""
    subresource: str = ""
    name: str = ""
    tail: str = ""


def is_true(text: str | None) -> bool:
    """Parse a boolean query parameter as upstream does: absent, "false" and "0" are false, and all else is true."""
    return text is not None and text.lower() not in ("false", "0")


def resolve(method: str, raw_path: str, query: Mapping[str, str]) -> RequestInfo:
    """Read one request. `raw_path` is the path as sent (percent-encoded, no query)."""
    path = unquote(raw_path) if "%" in raw_path else raw_path
    # Split before decoding, so that an encoded slash stays inside its segment.
    parts = raw_path.strip("/").split("/")
    if "%" in raw_path:
        parts = [unquote(part) for part in parts]
    if len(parts) < 3 or parts[0] not in ("api", "apis"):
        return _non_resource(method, path)
    prefix = parts[0]
    group = ""
    rest = parts[1:]
    if prefix == "apis":
        if len(parts) < 4:
            return _non_resource(method, path)
        group = rest[0]
        rest = rest[1:]
    version = rest[0]
    rest = rest[1:]
    verb = _VERBS.get(method, "")
    if rest[0] in SPECIAL_VERBS:
        if len(rest) < 2:
            return _non_resource(method, path)
        verb = rest[0]
        rest = rest[1:]
    namespace = ""
    if rest[0] == "namespaces" and len(rest) > 1:
        namespace = rest[1]
        if len(rest) > 2 and rest[2] not in NAMESPACE_SUBRESOURCES:
            rest = rest[2:]
    resource = rest[0]
    name = rest[1] if len(rest) > 1 else ""
    subresource = rest[2] if len(rest) > 2 else ""
    tail = ""
    if subresource == "proxy":
        # Keep the tail as it was sent, because the backend has its own rules for escapes and trailing slashes.
        sent = raw_path.lstrip("/").split("/")[len(parts) - len(rest[3:]) :]
        tail = "".join(f"/{part}" for part in sent)
    if len(rest) > 3 and subresource != "proxy":
        return _non_resource(method, path)
    if verb in ("get", "delete"):
        verb = _collection_verb(verb, name, query)
    return RequestInfo(True, path, verb, prefix, group, version, namespace, resource, subresource, name, tail)


def _non_resource(method: str, path: str) -> RequestInfo:
    return RequestInfo(False, path, method.lower())


def _collection_verb(verb: str, name: str, query: Mapping[str, str]) -> str:
    """Return the verb for a collection: get becomes list or watch, and delete becomes deletecollection."""
    if verb == "delete":
        return verb if name else "deletecollection"
    if not name:
        return "watch" if is_true(query.get("watch")) else "list"
    # A get of one name with ?watch is a watch only with a field selector naming it; upstream treats ?watch on a name as
    # get.
    return verb


def has_selectors(info: RequestInfo) -> bool:
    """Return whether authorizers may rely on the query's selectors. They may not under the old `/watch/` prefix."""
    if info.verb not in ("list", "watch", "deletecollection") or not info.is_resource:
        return False
    first_step = info.path.strip("/").split("/")[3 if info.prefix == "apis" else 2]
    return not info.name and first_step not in SPECIAL_VERBS


def authorized_name(info: RequestInfo, query: Mapping[str, str]) -> str:
    """Return the object name to authorize. A list or watch that selects one name counts as a request for that object.

    This lets a kubelet watch the one ConfigMap that its pod refers to, and no other.
    """
    if info.name or info.verb not in ("list", "watch"):
        return info.name
    try:
        return selectors.parse_field_selector(query.get("fieldSelector", "")).required_value("metadata.name") or ""
    except selectors.SelectorError:
        return ""
