"""Pure: /openapi/v3 and /openapi/v2, made from upstream's own definitions and the table of kinds.

kubectl reads them for `explain`, and to learn whether the server validates fields. Documents are built when first asked
for, one group-version at a time, from the definitions file: keeping that in memory would cost more than the whole rest
of the server's schemas.
"""

import gzip
import hashlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

import orjson

from kubette.api.kinds import Kind, KindTable
from kubette.apimachinery import schema
from kubette.apimachinery.gvk import GroupVersionKind
from kubette.apimachinery.object_meta import OBJECT_META
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.catalogue import enumerations, openapi_paths, openapi_protobuf
from kubette.kube_apiserver.catalogue.openapi_paths import V2_SCHEMAS, V3_SCHEMAS, Names, root_of
from kubette.kube_apiserver.catalogue.remote import RemoteAPI

_DEFS = "#/$defs/"

# Part of the hash in the index: to be raised when the way documents are made changes.
_FORMAT = "6"

_CUSTOM_INFO = {"title": "Kubernetes CRD Swagger", "version": "v0.1.0"}

LIST_META = "io.k8s.apimachinery.pkg.apis.meta.v1.ListMeta"
_WATCH_EVENT = "io.k8s.apimachinery.pkg.apis.meta.v1.WatchEvent"


@dataclass(frozen=True, slots=True)
class Document:
    """An encoded response, also compressed, with a quoted ETag."""

    body: bytes
    gzipped: bytes
    etag: str
    content_type: str = "application/json"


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
        self._remote = {root_of(one.group, one.version)[1:]: one for one in remote}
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
            sources.setdefault(root_of(kind.group, kind.version)[1:], []).append(source.encode())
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
        used = {OBJECT_META, LIST_META} if all(kind.is_custom for kind in kinds) else {_WATCH_EVENT}
        paths, referenced = openapi_paths.describe(self._kinds, kinds, names, v3=prefix == V3_SCHEMAS)
        used |= referenced
        schemas = {name: _rewrite(definitions[name], prefix, name) for name in sorted(_closure(used, definitions))}
        for name, definition in schemas.items():
            _add_enumerations(name, definition, self._kinds.minor)
        return paths, custom | schemas


def _parse_root(path: str) -> tuple[str, str]:
    parts = path.split("/")
    return ("", parts[1]) if parts[0] == "api" else (parts[1], parts[2])


def _names(definitions: Object) -> Names:
    """group, version, kind → definition name."""
    out: Names = {}
    for name, definition in definitions.items():
        for gvk in definition.get("x-kubernetes-group-version-kind") or ():
            out.setdefault((gvk["group"], gvk["version"], gvk["kind"]), name)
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
    if "$ref" in out and len(out) > 1 and prefix == V3_SCHEMAS:
        # OpenAPI 3.0 ignores what stands beside a $ref.
        out = {**{key: value for key, value in out.items() if key != "$ref"}, "allOf": [{"$ref": out["$ref"]}]}
    return out


def _add_enumerations(name: str, definition: Object, minor: int) -> None:
    for field, values in enumerations.of_definition(name, minor):
        found = definition.get("properties", {}).get(field)
        if found is not None:
            found = found.get("items") or found.get("additionalProperties") or found
            found["enum"] = values
