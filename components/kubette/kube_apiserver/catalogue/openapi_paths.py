"""Pure: the paths of the OpenAPI documents, with the parameters and responses of each operation.

Upstream derives them from the routes that its API installer registers. Here they come from the table of kinds.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from kubette.api.kinds import Kind, KindTable, Subresource
from kubette.apimachinery.objects import Object

V3_SCHEMAS = "#/components/schemas/"
V2_SCHEMAS = "#/definitions/"

_STATUS = "io.k8s.apimachinery.pkg.apis.meta.v1.Status"
_PATCH = "io.k8s.apimachinery.pkg.apis.meta.v1.Patch"
_DELETE_OPTIONS = "io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions"

_PATCH_TYPES = (
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
    "application/apply-patch+yaml",
)
_MEDIA_TYPES = ("application/json", "application/yaml")
_BUILT_IN_MEDIA_TYPES = (*_MEDIA_TYPES, "application/vnd.kubernetes.protobuf")
_WATCH_MEDIA_TYPES = ("application/json;stream=watch", "application/vnd.kubernetes.protobuf;stream=watch")

# name → (type, description)
_PARAMETERS: dict[str, tuple[str, str]] = {
    "allowWatchBookmarks": (
        "boolean",
        "Lets a watch receive BOOKMARK events, which carry only a newer resourceVersion to resume from.",
    ),
    "command": ("string", "One word of the command to run. Repeat it for each argument, because no shell splits it."),
    "container": ("string", "The name of the container. A pod with only one container needs none."),
    "continue": ("string", "The continue token of the previous page of a list."),
    "dryRun": ("string", "With All, the request passes admission and validation, but nothing is stored."),
    "fieldManager": ("string", "The name under which managedFields records the fields that this request sets."),
    "fieldSelector": ("string", "Selects only the objects whose fields match, as in metadata.name=web."),
    "fieldValidation": ("string", "What the server does with unknown or duplicate fields: Ignore, Warn or Strict."),
    "follow": ("boolean", "Keeps the response open, and sends each new line of the log."),
    "force": (
        "boolean",
        "Lets a server-side apply take over the fields of other managers, where it would fail with a conflict.",
    ),
    "gracePeriodSeconds": ("integer", "How many seconds the object gets to shut down. With 0, it gets none."),
    "ignoreStoreReadErrorWithClusterBreakingPotential": (
        "boolean",
        (
            "Delete an object that cannot be read from the storage, without regard to finalizers and preconditions. "
            "This may break the cluster."
        ),
    ),
    "insecureSkipTLSVerifyBackend": ("boolean", "Reads the log even if the kubelet's certificate cannot be verified."),
    "labelSelector": ("string", "Selects only the objects whose labels match, as in app=web."),
    "limit": ("integer", "The size of one page of a list. If more objects remain, the response has a continue token."),
    "limitBytes": ("integer", "Ends the log after this many bytes, even in the middle of a line."),
    "orphanDependents": ("boolean", "An older way to say propagationPolicy=Orphan."),
    "path": ("string", "The path of the request that is passed on."),
    "ports": ("integer", "The pod's ports to forward, separated by commas."),
    "pretty": ("string", "Asks for indented JSON, for people to read."),
    "previous": ("boolean", "Reads the log of the container's run before its last restart."),
    "propagationPolicy": (
        "string",
        (
            "What becomes of dependents: Orphan keeps them, Background deletes them afterwards, and Foreground deletes "
            "them first."
        ),
    ),
    "resourceVersion": ("string", "How recent the data of a list must be, or after which change a watch begins."),
    "resourceVersionMatch": (
        "string",
        "Whether a list must be at just that resourceVersion (Exact), or may be newer (NotOlderThan).",
    ),
    "sendInitialEvents": (
        "boolean",
        "Begin the watch with synthetic events of the current state, ended by a bookmark.",
    ),
    "sinceSeconds": ("integer", "Shows only the lines that are at most this many seconds old."),
    "stderr": ("boolean", "Connects the standard error of the process."),
    "stdin": ("boolean", "Connects the standard input of the process."),
    "stdout": ("boolean", "Connects the standard output of the process."),
    "stream": ("string", "Chooses one of the container's outputs. It belongs to an alpha feature, and is refused."),
    "tailLines": ("integer", "Shows only this many of the last lines."),
    "timeoutSeconds": ("integer", "Ends a watch after this many seconds."),
    "timestamps": ("boolean", "Puts its time before each line."),
    "tty": ("boolean", "Uses a terminal, which joins the standard error to the standard output."),
    "watch": ("boolean", "Keeps the response open, and sends an event for each change."),
}
_LIST_PARAMETERS = (
    "allowWatchBookmarks",
    "continue",
    "fieldSelector",
    "labelSelector",
    "limit",
    "resourceVersion",
    "resourceVersionMatch",
    "sendInitialEvents",
    "timeoutSeconds",
    "watch",
)
_WRITE_PARAMETERS = ("dryRun", "fieldManager", "fieldValidation")
_DELETE_PARAMETERS = (
    "dryRun",
    "gracePeriodSeconds",
    "ignoreStoreReadErrorWithClusterBreakingPotential",
    "orphanDependents",
    "propagationPolicy",
)
# The options of the subresources that stream.
_STREAM_PARAMETERS = {
    "attach": ("container", "stderr", "stdin", "stdout", "tty"),
    "exec": ("command", "container", "stderr", "stdin", "stdout", "tty"),
    "log": (
        "container",
        "follow",
        "insecureSkipTLSVerifyBackend",
        "limitBytes",
        "previous",
        "sinceSeconds",
        "stream",
        "tailLines",
        "timestamps",
    ),
    "portforward": ("ports",),
    "proxy": ("path",),
}


Names = dict[tuple[str, str, str], str]


@dataclass(frozen=True, slots=True)
class Operation:
    """One method of one path."""

    path: str
    method: str
    action: str
    kind: Kind
    subresource: Subresource | None = None
    namespaced: bool = False
    named: bool = False


def describe(table: KindTable, kinds: Sequence[Kind], names: Names, *, v3: bool) -> tuple[Object, set[str]]:
    """Return the paths of some kinds of the table, and the names of the schemas that these paths refer to."""
    paths: Object = {}
    used: set[str] = set()
    for operation in _operations(table, kinds):
        entry = paths.setdefault(operation.path, {"parameters": _path_parameters(operation, v3=v3)})
        entry[operation.method] = (_v3_operation if v3 else _v2_operation)(operation, names, used)
    for entry in paths.values():
        _move_shared_parameters(entry)
    return paths, used


def root_of(group: str, version: str) -> str:
    return f"/apis/{group}/{version}" if group else f"/api/{version}"


def _operations(table: KindTable, kinds: Sequence[Kind]) -> Iterator[Operation]:
    for kind in kinds:
        root = root_of(kind.group, kind.version)
        collection = (
            f"{root}/namespaces/{{namespace}}/{kind.resource}" if kind.namespaced else f"{root}/{kind.resource}"
        )
        yield from _collection_operations(collection, kind)
        yield from _object_operations(f"{collection}/{{name}}", kind)
        for subresource in table.subresources(kind):
            yield from _subresource_operations(f"{collection}/{{name}}/{subresource.name}", kind, subresource)
        if kind.namespaced and "list" in kind.verbs:
            yield Operation(f"{root}/{kind.resource}", "get", "list", kind)


def _collection_operations(path: str, kind: Kind) -> Iterator[Operation]:
    for verb, method, action in (
        ("list", "get", "list"),
        ("create", "post", "post"),
        ("deletecollection", "delete", "deletecollection"),
    ):
        if verb in kind.verbs:
            yield Operation(path, method, action, kind, namespaced=kind.namespaced)


def _object_operations(path: str, kind: Kind) -> Iterator[Operation]:
    for verb, method in (("get", "get"), ("update", "put"), ("delete", "delete"), ("patch", "patch")):
        if verb in kind.verbs:
            yield Operation(path, method, method, kind, namespaced=kind.namespaced, named=True)


def _subresource_operations(path: str, kind: Kind, subresource: Subresource) -> Iterator[Operation]:
    connects = subresource.kind.endswith("Options")
    for verb, method in (
        ("get", "get"),
        ("update", "put"),
        ("patch", "patch"),
        ("create", "post"),
        ("delete", "delete"),
    ):
        if verb in subresource.verbs:
            yield Operation(
                path, method, "connect" if connects else method, kind, subresource, kind.namespaced, named=True
            )


def _gvk(operation: Operation) -> Object:
    kind = operation.kind
    subresource = operation.subresource
    if subresource is not None and subresource.version:
        return {"group": subresource.group, "version": subresource.version, "kind": subresource.kind}
    return {
        "group": kind.group,
        "version": kind.version,
        "kind": subresource.kind if subresource is not None and subresource.kind else kind.kind,
    }


def _group_word(kind: Kind) -> str:
    return "".join(part.capitalize() for part in re.split("[.-]", (kind.group or "core").removesuffix(".k8s.io")))


def _consumed(operation: Operation) -> list[str]:
    """Return the media types that an operation accepts. kubectl sends a strategic merge patch if it is listed."""
    if operation.action == "patch":
        return [one for one in _PATCH_TYPES if not (operation.kind.is_custom and "strategic" in one)]
    return list(_MEDIA_TYPES) if operation.kind.is_custom else ["*/*"]


def _operation_id(operation: Operation) -> str:
    kind = operation.kind
    action = operation.action
    verb = {"get": "read", "post": "create", "put": "replace", "deletecollection": "delete"}.get(action, action)
    method = operation.method.capitalize() if action == "connect" else ""
    scope = ("Collection" if action == "deletecollection" else "") + ("Namespaced" if operation.namespaced else "")
    rest = "".join(part.capitalize() for part in operation.subresource.name.split()) if operation.subresource else ""
    everywhere = "ForAllNamespaces" if kind.namespaced and not operation.namespaced else ""
    return f"{verb}{_group_word(kind)}{kind.version.capitalize()}{method}{scope}{kind.kind}{rest}{everywhere}"


def _head(operation: Operation) -> Object:
    kind = operation.kind
    group = _group_word(operation.kind)
    tag = f"{group[0].lower()}{group[1:]}_{kind.version}"
    part = f"{operation.subresource.name} of " if operation.subresource else ""
    this = f"{part}the specified"
    one = part + ("an" if kind.kind[0] in "AEIOU" else "a")
    doing = {
        "get": f"read {this}",
        "list": "list objects of kind" if kind.is_custom else "list or watch objects of kind",
        "post": f"create {one}",
        "put": f"replace {this}",
        "patch": f"partially update {this}",
        "delete": f"delete {one}",
        "deletecollection": "delete collection of",
        "connect": f"connect {operation.method.upper()} requests to {part.rstrip()}",
    }
    return {
        "tags": [tag],
        "description": f"{doing[operation.action]} {kind.kind}",
        "operationId": _operation_id(operation),
    }


def _move_shared_parameters(entry: Object) -> None:
    """List the query parameters that all methods of a path share once, on the path."""
    methods = [described for name, described in entry.items() if name != "parameters"]
    shared = []
    for parameter in methods[0].get("parameters", ()):
        if parameter["in"] == "query" and all(parameter in other.get("parameters", ()) for other in methods[1:]):
            shared.append(parameter)
    if not shared:
        return
    entry["parameters"] = sorted(entry["parameters"] + shared, key=lambda one: one["name"])
    for described in methods:
        described["parameters"] = [one for one in described["parameters"] if one not in shared]
        if not described["parameters"]:
            del described["parameters"]


def _query_parameters(operation: Operation) -> tuple[str, ...]:
    if operation.subresource is not None and operation.subresource.name in _STREAM_PARAMETERS:
        return _STREAM_PARAMETERS[operation.subresource.name]
    match operation.action:
        case "get" if operation.kind.is_custom:
            return ("resourceVersion",)
        case "deletecollection" if operation.kind.is_custom:
            return _LIST_PARAMETERS
        case "list":
            return _LIST_PARAMETERS
        case "post" | "put":
            return _WRITE_PARAMETERS
        case "patch":
            return (*_WRITE_PARAMETERS, "force")
        case "delete":
            return _DELETE_PARAMETERS
        case "deletecollection":
            return tuple(sorted({*_DELETE_PARAMETERS, *_LIST_PARAMETERS} - {"watch", "allowWatchBookmarks"}))
    return ()


def _path_parameters(operation: Operation, *, v3: bool) -> list[Object]:
    out: list[Object] = []
    if operation.named:
        out.append(
            {"name": "name", "in": "path", "description": f"name of the {operation.kind.kind}", "required": True}
        )
    if operation.namespaced:
        out.append(
            {
                "name": "namespace",
                "in": "path",
                "description": "The namespace that the request applies to.",
                "required": True,
            }
        )
    if operation.action != "connect":
        out.append({"name": "pretty", "in": "query", "description": _PARAMETERS["pretty"][1]})
    for parameter in out:
        parameter.update(
            {"schema": {"type": "string", "uniqueItems": True}} if v3 else {"type": "string", "uniqueItems": True}
        )
    return out


def _parameters(operation: Operation, *, v3: bool) -> list[Object]:
    out: list[Object] = []
    for name in _query_parameters(operation):
        form, description = _PARAMETERS[name]
        typed: Object = {"type": form, "uniqueItems": True}
        out.append({"name": name, "in": "query", "description": description, **({"schema": typed} if v3 else typed)})
    return out


def _is_log(operation: Operation) -> bool:
    return operation.subresource is not None and operation.subresource.name == "log"


def _answer_name(operation: Operation, names: Names) -> str:
    """Return the name of the response's schema, or an empty string if the response is plain text or a stream.

    Clients are generated from upstream's document, so this repeats its mistakes. The deletion of a collection really
    returns a list, that of a Namespace returns the object, and a Binding or an Eviction gets a Status.
    """
    kind = operation.kind
    gvk = _gvk(operation)
    if _is_log(operation):
        return ""
    if operation.action == "deletecollection":
        return _STATUS
    if operation.action == "delete" and (kind.group_kind == "Namespace" or not kind.deletion_returns_object):
        return _STATUS
    name = kind.list_kind if operation.action == "list" else gvk["kind"]
    return names.get((gvk["group"], gvk["version"], name), "")


def _produced(operation: Operation) -> list[str]:
    """Return the media types of an operation's responses."""
    if operation.kind.is_custom:
        return list(_MEDIA_TYPES)
    if operation.action == "connect":
        return ["*/*"]
    if operation.action == "list":
        return [*_BUILT_IN_MEDIA_TYPES, *_WATCH_MEDIA_TYPES]
    if _is_log(operation):
        return ["text/plain", *_BUILT_IN_MEDIA_TYPES]
    return list(_BUILT_IN_MEDIA_TYPES)


def _body_name(operation: Operation, names: Names) -> str:
    match operation.action:
        case "post" | "put":
            gvk = _gvk(operation)
            return names.get((gvk["group"], gvk["version"], gvk["kind"]), "")
        case "patch":
            return _PATCH
        case "deletecollection" if operation.kind.is_custom:
            return ""
        case "delete" | "deletecollection":
            return _DELETE_OPTIONS
    return ""


def _codes(operation: Operation) -> tuple[str, ...]:
    if operation.kind.is_custom and operation.action == "patch":
        return ("200",)
    return {
        "post": ("200", "201", "202"),
        "put": ("200", "201"),
        "patch": ("200", "201"),
        "delete": ("200", "202"),
    }.get(operation.action, ("200",))


_REASONS = {"200": "OK", "201": "Created", "202": "Accepted", "401": "Unauthorized"}


def _v3_operation(operation: Operation, names: Names, used: set[str]) -> Object:
    out = _head(operation)
    parameters = _parameters(operation, v3=True)
    if parameters:
        out["parameters"] = parameters
    body = _body_name(operation, names)
    answer = _answer_name(operation, names)
    used.update(name for name in (body, answer) if name)
    if body:
        content = {media_type: {"schema": {"$ref": V3_SCHEMAS + body}} for media_type in _consumed(operation)}
        out["requestBody"] = {
            "content": content,
            **({} if operation.action.startswith("delete") else {"required": True}),
        }
    answer_schema: Object = {"$ref": V3_SCHEMAS + answer} if answer else {"type": "string"}
    responses: Object = {}
    for code in _codes(operation):
        responses[code] = {
            "description": _REASONS[code],
            "content": {media_type: {"schema": answer_schema} for media_type in _produced(operation)},
        }
    responses["401"] = {"description": _REASONS["401"]}
    out["responses"] = responses
    out["x-kubernetes-action"] = operation.action
    out["x-kubernetes-group-version-kind"] = (
        operation.kind.gvk._asdict() if operation.kind.is_custom else _gvk(operation)
    )
    return out


def _v2_operation(operation: Operation, names: Names, used: set[str]) -> Object:
    out = _head(operation)
    body = _body_name(operation, names)
    answer = _answer_name(operation, names)
    used.update(name for name in (body, answer) if name)
    parameters = _parameters(operation, v3=False)
    if body:
        required = not operation.action.startswith("delete")
        parameters.insert(
            0, {"name": "body", "in": "body", "required": required, "schema": {"$ref": V2_SCHEMAS + body}}
        )
    out["consumes"] = _consumed(operation)
    out["produces"] = _produced(operation)
    out["schemes"] = ["https"]
    if parameters:
        out["parameters"] = parameters
    answer_schema: Object = {"$ref": V2_SCHEMAS + answer} if answer else {"type": "string"}
    out["responses"] = {
        code: {"description": _REASONS[code], "schema": answer_schema} for code in _codes(operation)
    } | {"401": {"description": _REASONS["401"]}}
    out["x-kubernetes-action"] = operation.action
    out["x-kubernetes-group-version-kind"] = (
        operation.kind.gvk._asdict() if operation.kind.is_custom else _gvk(operation)
    )
    return out
