"""Pure: /openapi/v3 and /openapi/v2, made from upstream's own definitions and the table of kinds.

kubectl reads them for `explain`, and to learn whether the server validates fields. Documents are built when first asked
for, one group-version at a time, from the definitions file: keeping that in memory would cost more than the whole rest
of the server's schemas.
"""

import gzip
import hashlib
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

import orjson

from kubette.api.kinds import Kind, KindTable, Subresource
from kubette.apimachinery import schema
from kubette.apimachinery.gvk import GroupVersionKind
from kubette.apimachinery.object_meta import OBJECT_META
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.catalogue import enumerations, openapi_protobuf
from kubette.kube_apiserver.catalogue.remote import RemoteAPI

_DEFS = "#/$defs/"
V3_SCHEMAS = "#/components/schemas/"
V2_SCHEMAS = "#/definitions/"

# Part of the hash in the index: to be raised when the way documents are made changes.
_FORMAT = "5"

_CUSTOM_INFO = {"title": "Kubernetes CRD Swagger", "version": "v0.1.0"}

LIST_META = "io.k8s.apimachinery.pkg.apis.meta.v1.ListMeta"
_STATUS = "io.k8s.apimachinery.pkg.apis.meta.v1.Status"
_PATCH = "io.k8s.apimachinery.pkg.apis.meta.v1.Patch"
_DELETE_OPTIONS = "io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions"
_WATCH_EVENT = "io.k8s.apimachinery.pkg.apis.meta.v1.WatchEvent"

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


@dataclass(frozen=True, slots=True)
class Document:
    """An encoded response, also compressed, with a quoted ETag."""

    body: bytes
    gzipped: bytes
    etag: str
    content_type: str = "application/json"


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


@dataclass(frozen=True, slots=True)
class Published:
    """The schemas that a custom kind adds to the OpenAPI documents.

    `schemas` gets the release's definitions and V2_SCHEMAS or V3_SCHEMAS; `stamp` changes when they do.
    """

    stamp: str
    schemas: Callable[[Object, str], Object]


class OpenAPI:
    """The documents of one snapshot."""

    def __init__(
        self,
        kinds: KindTable,
        release: str,
        custom: Mapping[GroupVersionKind, Published] | None = None,
        remote: Sequence[RemoteAPI] = (),
    ) -> None:
        self._kinds = kinds
        self._release = release
        self._custom = custom or {}
        self._remote = {_root(one.group, one.version)[1:]: one for one in remote}
        self._documents: dict[str, Document] = {}  # A group-version's document is keyed by its hash.

    @cached_property
    def _hashes(self) -> dict[str, str]:
        """Return the hash of each document by its path, such as `api/v1` or `apis/apps/v1`. The hash covers a
        document's inputs, so the document need not be built.
        """
        sources = {path: [one.openapi_v3] for path, one in self._remote.items() if one.openapi_v3}
        for kind in self._kinds.kinds:
            stamp = self._custom[kind.gvk].stamp if kind.is_custom else ""
            source = f"{_FORMAT} {self._release} {kind.api_version} {kind.resource} {stamp}"
            sources.setdefault(_root(kind.group, kind.version)[1:], []).append(source.encode())
        return {
            path: hashlib.sha512(b"".join(sorted(parts))).hexdigest().upper() for path, parts in sorted(sources.items())
        }

    def inherit(self, former: "OpenAPI") -> None:
        """Reuse the previous snapshot's documents that are still valid."""
        self._documents = {name: found for name, found in former._documents.items() if name in self._hashes.values()}  # noqa: SLF001

    def index(self) -> Document:
        """/openapi/v3."""
        paths = {
            path: {"serverRelativeURL": f"/openapi/v3/{path}?hash={digest}"} for path, digest in self._hashes.items()
        }
        return self._document("", lambda: orjson.dumps({"paths": paths}))

    def v3(self, group_version: str) -> Document | None:
        """/openapi/v3/<group_version>; None if not served."""
        if group_version not in self._hashes:
            return None
        remote = self._remote.get(group_version)
        return self._document(
            self._hashes[group_version],
            lambda: remote.openapi_v3 if remote else orjson.dumps(self._build_v3(group_version)),
        )

    def v2(self, accept: str = "") -> Document:
        """Return /openapi/v2, which describes everything. It is in protobuf if the client asks for that, as kubectl
        does, which reads nothing else.
        """
        if openapi_protobuf.MEDIA_TYPE in accept:
            return self._document(
                "v2 protobuf", lambda: openapi_protobuf.document(self._build_v2()), openapi_protobuf.ANSWERED_TYPE
            )
        return self._document("v2", lambda: orjson.dumps(self._build_v2()))

    def _document(self, name: str, build: Callable[[], bytes], content_type: str = "application/json") -> Document:
        found = self._documents.get(name)
        if found is None:
            body = build()
            found = Document(
                body, gzip.compress(body, 5, mtime=0), f'"{hashlib.sha512(body).hexdigest().upper()}"', content_type
            )
            self._documents[name] = found
        return found

    def _info(self) -> Object:
        return {"title": "Kubernetes", "version": self._release}

    def _build_v3(self, group_version: str) -> Object:
        kinds = self._kinds.of_group_version(*_parse_root(group_version))
        paths, schemas = self._described(kinds, V3_SCHEMAS)
        if kinds[0].is_custom:
            return {"openapi": "3.0.0", "info": _CUSTOM_INFO, "paths": paths, "components": {"schemas": schemas}}
        security = {
            "BearerToken": {
                "type": "apiKey",
                "description": "A token in the Authorization header, after the word Bearer.",
                "name": "authorization",
                "in": "header",
            }
        }
        return {
            "openapi": "3.0.0",
            "info": self._info(),
            "paths": paths,
            "components": {"schemas": schemas, "securitySchemes": security},
        }

    def _build_v2(self) -> Object:
        paths, schemas = self._described(self._kinds.kinds, V2_SCHEMAS)
        document: Object = {"swagger": "2.0", "info": self._info(), "paths": paths, "definitions": schemas}
        for root, remote in self._remote.items():
            theirs = orjson.loads(remote.openapi_v2 or b"{}")
            paths |= {path: item for path, item in (theirs.get("paths") or {}).items() if path.startswith(f"/{root}/")}
            for section in ("definitions", "parameters"):
                if theirs.get(section):
                    document[section] = theirs[section] | document.get(section, {})
        return document

    def _described(self, kinds: Sequence[Kind], prefix: str) -> tuple[Object, Object]:
        """Return the paths of some kinds, and every schema that these refer to."""
        definitions = schema.load_definitions(self._release)
        custom: Object = {}
        for kind in kinds:
            if kind.is_custom:
                custom |= self._custom[kind.gvk].schemas(definitions, prefix)
        names = _names(definitions) | _names(custom)
        paths: Object = {}
        used = {OBJECT_META, LIST_META} if all(kind.is_custom for kind in kinds) else {_WATCH_EVENT}
        v3 = prefix == V3_SCHEMAS
        for operation in self._operations(kinds):
            entry = paths.setdefault(operation.path, {"parameters": _path_parameters(operation, v3=v3)})
            entry[operation.method] = (_v3_operation if v3 else _v2_operation)(operation, names, used)
        for entry in paths.values():
            _move_shared_parameters(entry)
        return paths, custom | {
            name: _rewrite(definitions[name], prefix, name) for name in sorted(_closure(used, definitions))
        }

    def _operations(self, kinds: Sequence[Kind]) -> Iterator[Operation]:
        for kind in kinds:
            root = _root(kind.group, kind.version)
            collection = (
                f"{root}/namespaces/{{namespace}}/{kind.resource}" if kind.namespaced else f"{root}/{kind.resource}"
            )
            yield from _collection_operations(collection, kind)
            yield from _object_operations(f"{collection}/{{name}}", kind)
            for subresource in self._kinds.subresources(kind):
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


def _root(group: str, version: str) -> str:
    return f"/apis/{group}/{version}" if group else f"/api/{version}"


def _parse_root(path: str) -> tuple[str, str]:
    parts = path.split("/")
    return ("", parts[1]) if parts[0] == "api" else (parts[1], parts[2])


Names = dict[tuple[str, str, str], str]


def _names(definitions: Object) -> Names:
    """group, version, kind → definition name."""
    out: Names = {}
    for name, definition in definitions.items():
        for gvk in definition.get("x-kubernetes-group-version-kind") or ():
            out.setdefault((gvk["group"], gvk["version"], gvk["kind"]), name)
    return out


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


def _closure(used: set[str], definitions: Object) -> set[str]:
    """Return the names of the used definitions and of all that they refer to, transitively."""
    seen: set[str] = set()
    pending = [*used]
    while pending:
        name = pending.pop()
        if name in seen or name not in definitions:
            continue
        seen.add(name)
        pending.extend(_references(definitions[name]))
    return seen


def _references(value: object) -> Iterator[str]:
    if isinstance(value, dict):
        for key, item in value.items():
            if key == "$ref" and isinstance(item, str):
                yield item.removeprefix(_DEFS)
            else:
                yield from _references(item)
    elif isinstance(value, list):
        for item in value:
            yield from _references(item)


_QUANTITY = "io.k8s.apimachinery.pkg.api.resource.Quantity"
_INT_OR_STRING = "io.k8s.apimachinery.pkg.util.intstr.IntOrString"

# OpenAPI 2 has no oneOf, so the two versions say it differently.
_SPECIAL: dict[str, dict[str, Object]] = {
    V3_SCHEMAS: {
        _QUANTITY: {"oneOf": [{"type": "string"}, {"type": "number"}]},
        _INT_OR_STRING: {"format": "int-or-string", "oneOf": [{"type": "integer"}, {"type": "string"}]},
    },
    V2_SCHEMAS: {_QUANTITY: {"type": "string"}, _INT_OR_STRING: {"type": "string", "format": "int-or-string"}},
}


def _rewrite(raw: Any, prefix: str, name: str = "") -> Any:
    """Rewrite a packaged definition in upstream's form, with plain types instead of `[type, null]` and with references
    into this document.
    """
    special = _SPECIAL[prefix].get(name)
    if special is not None:
        return {**special, "description": raw.get("description", "")} if raw.get("description") else special
    out: Object = {}
    for key, value in raw.items():
        match key:
            case "type":
                out["type"] = (
                    next((one for one in value if one != "null"), "object") if isinstance(value, list) else value
                )
            case "$ref":
                out["$ref"] = prefix + value.removeprefix(_DEFS)
            case "properties":
                out["properties"] = {field: _rewrite(one, prefix) for field, one in value.items()}
            case "items" | "additionalProperties" | "not" if isinstance(value, dict):
                out[key] = _rewrite(value, prefix)
            case "oneOf" | "anyOf" | "allOf":
                out[key] = [_rewrite(one, prefix) for one in value]
            case "enum" if None in value:
                out["enum"] = [one for one in value if one is not None]
            case _:
                out[key] = value
    if name and "x-kubernetes-group-version-kind" in raw:
        for field in ("apiVersion", "kind"):  # the package narrows these two to the one value; upstream does not
            out.get("properties", {}).get(field, {}).pop("enum", None)
    for field, values in enumerations.of_definition(name) if name else ():
        found = out.get("properties", {}).get(field)
        if found is not None:
            found = found.get("items") or found.get("additionalProperties") or found
            found["enum"] = values
    if "$ref" in out and len(out) > 1 and prefix == V3_SCHEMAS:
        # OpenAPI 3.0 ignores what stands beside a $ref.
        out = {**{key: value for key, value in out.items() if key != "$ref"}, "allOf": [{"$ref": out["$ref"]}]}
    return out
