"""Renders objects as the client asked: whole, as Table rows or as metadata only, and in JSON, YAML or Protobuf."""

from collections.abc import Sequence

import orjson

from kubette.apimachinery import codec, field_errors, gvk, protobuf_encoding, validation, zero_values
from kubette.apimachinery.objects import Object
from kubette.apimachinery.status import ApiError, bad_request
from kubette.kube_apiserver.core import Call
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.storage import record
from kubette.kube_apiserver.storage.record import Record


def encode(obj: Object) -> bytes:
    return orjson.dumps(obj)


def partial_metadata(obj: Object, api_version: str) -> Object:
    """Return the object as a PartialObjectMetadata, which has only its metadata."""
    return {"kind": "PartialObjectMetadata", "apiVersion": api_version, "metadata": obj.get("metadata") or {}}


def table(call: Call, records: Sequence[Record], metadata: Object, with_columns: bool = True) -> Object:
    """meta.k8s.io's Table: what `kubectl get` prints."""
    resource = call.resource
    wanted = call.query.get("includeObject", "Metadata")
    if wanted not in ("", "Metadata", "None", "Object"):
        error = field_errors.invalid("includeObject", wanted, "must be 'Metadata', 'Object', 'None', or empty")
        raise bad_request(f"Unable to convert to Table as requested: {error}")
    stored = [found.object() for found in records]
    columns, rows = resource.strategy.table(stored, call.core.clock.wall())
    version = f"meta.k8s.io/{call.form.version}"
    for row, obj in zip(rows, map(resource.to_served, stored), strict=True):
        if wanted == "Object":
            row["object"] = resource.with_zero_values(obj)
        elif wanted == "None":
            row["object"] = None
        else:
            row["object"] = partial_metadata(obj, version)
    return {
        "kind": "Table",
        "apiVersion": version,
        "metadata": metadata,
        "columnDefinitions": columns if with_columns else None,
        "rows": rows,
    }


def bookmark_table(call: Call, metadata: Object) -> Object:
    """Render a bookmark as one blank row. Its object's annotations tell clients where the initial events end."""
    version = f"meta.k8s.io/{call.form.version}"
    columns, _ = call.resource.strategy.table([], call.core.clock.wall())
    row = {"cells": [""] * len(columns), "object": partial_metadata({"metadata": metadata}, version)}
    return {
        "kind": "Table",
        "apiVersion": version,
        "metadata": {"resourceVersion": metadata["resourceVersion"]},
        "columnDefinitions": None,
        "rows": [row],
    }


def named(call: Call) -> tuple[str, str]:
    """Return the apiVersion and kind of each object of the response, unless that is a Table."""
    if call.form.transform:
        return f"meta.k8s.io/{call.form.version}", "PartialObjectMetadata"
    return call.resource.kind.api_version, call.resource.kind.kind


def _items(call: Call, records: Sequence[Record]) -> list[bytes]:
    """Encode records as list items. Each format is encoded once and cached with the record."""
    resource = call.resource
    form = call.form
    names = named(call)
    if not form.transform and not form.is_protobuf:
        return [resource.encoded(found) for found in records]

    def item(found: Record) -> bytes:
        obj = partial_metadata(found.object(), names[0]) if form.transform else resource.to_served(found.object())
        return protobuf_encoding.message(obj) if form.is_protobuf else orjson.dumps(obj)

    key = (names, form.is_protobuf)
    return [found.view(key, item) for found in records]


def one_bytes(call: Call, found: Record) -> bytes:
    """Encode one object in the requested format."""
    if call.form.transform == "Table":
        return orjson.dumps(table(call, [found], {"resourceVersion": str(found.revision)}))
    (item,) = _items(call, [found])
    return protobuf_encoding.envelope(*named(call), item) if call.form.is_protobuf else item


def one(call: Call, found: Record, status: int = 200) -> Answer:
    if call.form.transform == "PartialObjectMetadataList":
        raise _wrong_shape(call, "not a list", call.resource.kind.kind)
    return finish(call, one_bytes(call, found), status)


def many(call: Call, records: Sequence[Record], metadata: Object) -> Answer:
    """Return a response with a list in the requested format."""
    if call.form.transform == "Table":
        return finish(call, orjson.dumps(table(call, records, metadata)))
    if call.form.transform == "PartialObjectMetadata":
        raise _wrong_shape(call, "a list", call.resource.kind.list_kind)
    api_version, _ = named(call)
    kind = "PartialObjectMetadataList" if call.form.transform else call.resource.kind.list_kind
    if call.form.is_protobuf:
        return finish(call, protobuf_encoding.list_of(api_version, kind, metadata, _items(call, records)))
    if call.resource.kind.is_custom and not call.form.transform:  # Upstream uses a map here, so the keys are sorted.
        listed = orjson.dumps({"continue": "", **metadata}, option=orjson.OPT_SORT_KEYS)
        parts = (api_version.encode(), b",".join(_items(call, records)), kind.encode(), listed)
        return finish(call, b'{"apiVersion":"%b","items":[%b],"kind":"%b","metadata":%b}' % parts)
    items = _items(call, records)
    if not call.form.transform:
        items = _without_type_meta(call, items)
    parts = (kind.encode(), api_version.encode(), orjson.dumps(metadata), b",".join(items))
    return finish(call, b'{"kind":"%b","apiVersion":"%b","metadata":%b,"items":[%b]}' % parts)


def _wrong_shape(call: Call, shape: str, kind: str) -> ApiError:
    package = call.resource.stored.group.partition(".")[0] or "core"
    why = f"you requested {call.form.transform}, but the requested object is {shape} (*{package}.{kind})"
    return ApiError(406, "NotAcceptable", why)


def _without_type_meta(call: Call, items: list[bytes]) -> list[bytes]:
    """Remove kind and apiVersion from the items. For a built-in kind, only the list itself has them."""
    head = record.head_of(*named(call))
    short_head = b'{"metadata":{'
    return [item.replace(head, short_head, 1) for item in items]


def plain_bytes(call: Call, obj: Object) -> bytes:
    return protobuf_encoding.encode(obj) if call.form.is_protobuf else orjson.dumps(obj)


def with_zero_values(call: Call, obj: Object) -> Object:
    """Return an object of any built-in kind with the unset fields that Go writes."""
    schema = call.core.resources.schemas.for_gvk(*gvk.of(obj))
    if schema is not None:
        obj = validation.copy(obj)
        zero_values.layout_of(schema, call.core.resources.table.minor).fill(obj)
    return obj


def plain(call: Call, obj: Object, status: int = 200) -> Answer:
    """Return a response with an object that is not stored, such as a review, a Scale or a Status."""
    if call.form.transform == "PartialObjectMetadata" and obj["kind"] != "Status":
        obj = partial_metadata(obj, named(call)[0])
    elif not call.form.is_protobuf:
        obj = with_zero_values(call, obj)
    return finish(call, plain_bytes(call, obj), status)


def finish(call: Call, body: bytes, status: int = 200) -> Answer:
    if call.form.media_type == codec.YAML:
        body = codec.to_yaml(orjson.loads(body)).encode()
    return Answer(body, status, call.form.media_type)
