"""Pure: Kubernetes' Protobuf bodies read as the JSON objects they stand for (apimachinery's
`runtime/serializer/protobuf`).

Clients send them, and upstream's API server stores them in etcd. A body is `k8s\\0` and a `runtime.Unknown` whose `raw`
is the message of the kind. Field numbers and JSON names are in `protobuf_fields.json`, made by `protobuf_table`. The
other direction is `protobuf_encoding`. Unknown fields are skipped, as Protobuf wants.
"""

import base64
import contextlib
import functools
import struct
from collections.abc import Iterator
from importlib import resources
from typing import Any

import orjson

from kubette.apimachinery import timestamps
from kubette.apimachinery.objects import Object
from kubette.stdx import varints

MEDIA_TYPE = "application/vnd.kubernetes.protobuf"
MAGIC = b"k8s\0"
DEPTH_MAX = 100
JSON_SCHEMA = "apiextensions/v1.JSONSchemaProps"
# Kinds that belong to no group, or to all.
_META_KINDS = frozenset(
    {"APIGroup", "APIGroupList", "APIResourceList", "APIVersions", "DeleteOptions", "PartialObjectMetadata", "Status"}
)
_POD_SPEC = "core/v1.PodSpec"
# A decoder's cache has these limits. A full cache starts again, and a larger spec is not cached.
_POD_SPECS_MAX = 32
_POD_SPEC_BYTES_MAX = 16384

Fields = dict[int, tuple[str, str, str, str]]


class ProtobufError(ValueError):
    """The body is malformed. The message is suitable for a 400."""


def varint(data: bytes, at: int) -> tuple[int, int]:
    """Return the number at an offset, and the offset after it. Raises ProtobufError."""
    try:
        if data[at] < 0x80:  # Most tags and lengths have one byte, and save a call here.
            return data[at], at + 1
        return varints.decode(data, at)
    except (IndexError, OverflowError):
        raise ProtobufError("unexpected EOF") from None


def fields_of(data: bytes) -> Iterator[tuple[int, int | bytes]]:
    """Yield each field's number and value. A varint is an integer, and any other value is bytes."""
    at = 0
    end = len(data)
    while at < end:
        tag, at = varint(data, at)
        number = tag >> 3
        wire = tag & 7
        if wire == 0:
            value, at = varint(data, at)
            yield number, value
            continue
        if wire == 2:
            size, at = varint(data, at)
        elif wire in (1, 5):
            size = 8 if wire == 1 else 4
        else:
            raise ProtobufError(f"proto: illegal wireType {wire}")
        if at + size > end:
            raise ProtobufError("unexpected EOF")
        yield number, data[at : at + size]
        at += size


def _signed(value: int) -> int:
    return value - (1 << 64) if value >= 1 << 63 else value


def _text(value: int | bytes) -> str:
    if not isinstance(value, bytes):
        raise ProtobufError("proto: wrong wireType")
    try:
        return value.decode()
    except UnicodeDecodeError as error:
        raise ProtobufError("proto: string field contains invalid UTF-8") from error


def message_of(api_version: str, kind: str) -> str:
    """Return a kind's message name, such as `apps/v1.Deployment`. Package names omit the domain of Kubernetes' own
    groups, and the core group is `core`.
    """
    group, _, version = api_version.rpartition("/")
    if (group, kind) == ("meta.k8s.io", "PartialObjectMetadataList"):
        return f"meta/{version}.{kind}"
    if kind == "DeleteOptions" or (kind in _META_KINDS and group in ("", "meta.k8s.io")):
        return f"meta/v1.{kind}"
    package = group.partition(".")[0] if group.endswith(".k8s.io") else group or "core"
    return f"{package}/{version}.{kind}"


@functools.cache
def messages() -> dict[str, Fields]:
    """Return the table of message fields, which is read on first use."""
    table = orjson.loads(resources.files("kubette.apimachinery").joinpath("protobuf_fields.json").read_bytes())
    by_message: dict[str, Fields] = {}
    for name, fields in table.items():
        by_message[name] = {
            number: (json_name, code, reference, flags) for number, json_name, code, reference, flags in fields
        }
    return by_message


def wraps_list(name: str) -> bool:
    """Return whether the message only wraps a list where Protobuf allows none. In JSON it is the list itself."""
    fields = messages().get(name, {})
    return len(fields) == 1 and "w" in next(iter(fields.values()))[3]


class Decoder:
    """Decodes Protobuf with a table of message definitions."""

    def __init__(self, table: dict[str, Fields]) -> None:
        self._messages = table
        self._pod_specs: dict[bytes, str] = {}  # as JSON, by their Protobuf

    @classmethod
    def load(cls) -> "Decoder":
        return cls(messages())

    def decode(self, body: bytes, api_version: str = "", kind: str = "") -> Object:
        """Decode a body. The arguments supply a missing apiVersion or kind. Raises ProtobufError."""
        if not body.startswith(MAGIC):
            raise ProtobufError(
                "provided data does not appear to be a protobuf message, expected prefix [107 56 115 0]"
            )
        raw = b""
        for number, value in fields_of(body[len(MAGIC) :]):
            if not isinstance(value, bytes):
                continue
            if number == 1:
                given = {n: _text(v) for n, v in fields_of(value)}
                api_version = given.get(1) or api_version
                kind = given.get(2) or kind
            elif number == 2:
                raw = value
        name = message_of(api_version, kind)
        if name not in self._messages:
            raise ProtobufError(f'no kind "{kind}" is registered for version "{api_version}"')
        return {"kind": kind, "apiVersion": api_version, **self._message(name, raw, 0)}

    def _message(self, name: str, data: bytes, depth: int) -> Object:
        if depth > DEPTH_MAX:
            raise ProtobufError("proto: nesting too deep")
        fields = self._messages.get(name, {})
        out: Object = {}
        for number, raw in fields_of(data):
            field = fields.get(number)
            if field is None:
                continue
            json_name, code, reference, flags = field
            if code == "M":
                key, value = self._entry(reference, raw, depth)
                out.setdefault(json_name, {})[key] = value
            elif "r" in flags:
                items = out.setdefault(json_name, [])
                if code in "ib" and isinstance(raw, bytes):
                    items.extend(self._packed(code, raw))
                else:
                    items.append(self._value(code, reference, raw, depth))
            elif not json_name:
                out.update(self._value(code, reference, raw, depth))
            else:
                value = self._value(code, reference, raw, depth)
                if value is None or ("z" in flags and not value and value != {}):
                    continue
                out[json_name] = value
        return out

    def _packed(self, code: str, raw: bytes) -> Iterator[object]:
        at = 0
        while at < len(raw):
            value, at = varint(raw, at)
            yield bool(value) if code == "b" else _signed(value)

    def _entry(self, reference: str, raw: int | bytes, depth: int) -> tuple[str, object]:
        code, _, below = reference.partition(":")
        if not isinstance(raw, bytes):
            raise ProtobufError("proto: wrong wireType")
        key = ""
        value = None
        for number, part in fields_of(raw):
            if number == 1:
                key = _text(part)
            elif number == 2:
                value = self._value(code, below, part, depth)
        if value is None and below not in OWN_FORMS:
            value = {"s": "", "y": "", "i": 0, "b": False, "m": {}}.get(code)
        return key, value

    def _value(self, code: str, reference: str, raw: int | bytes, depth: int) -> Any:
        match code:
            case "s":
                return _text(raw)
            case "i" | "b":
                if not isinstance(raw, int):
                    raise ProtobufError("proto: wrong wireType")
                return bool(raw) if code == "b" else _signed(raw)
        if not isinstance(raw, bytes):
            raise ProtobufError("proto: wrong wireType")
        if code == "y":
            return base64.b64encode(raw).decode()
        if code == "d":
            return _double(raw)
        if reference in _SCHEMA_UNIONS:
            return self._schema_or(reference.removeprefix(f"{JSON_SCHEMA}Or"), raw, depth)
        special = _SPECIAL.get(reference)
        if special is not None:
            return special(raw)
        if reference == _POD_SPEC and len(raw) <= _POD_SPEC_BYTES_MAX:
            return self._pod_spec(raw, depth + 1)
        value = self._message(reference, raw, depth + 1)
        return value.get("", []) if wraps_list(reference) else value

    def _pod_spec(self, raw: bytes, depth: int) -> Any:
        """Decode a pod's spec. A controller sends the same bytes for each replica, and orjson is far faster."""
        known = self._pod_specs.get(raw)
        if known is not None:
            return orjson.loads(known)
        spec = self._message(_POD_SPEC, raw, depth)
        if len(self._pod_specs) >= _POD_SPECS_MAX:
            self._pod_specs.clear()
        # A number that is too large, or embedded JSON that is too deep, is the caller's to refuse.
        with contextlib.suppress(orjson.JSONEncodeError):
            self._pod_specs[raw] = orjson.dumps(spec).decode()
        return spec

    def _schema_or(self, other: str, raw: bytes, depth: int) -> Any:
        """Decode a JSON schema field that holds either a schema or else a boolean, a list of schemas or names."""
        parts = list(fields_of(raw))
        first = [value for number, value in parts if number == 1]
        second = [value for number, value in parts if number == 2]
        schema, rest = (second, first) if other == "Bool" else (first, second)
        if schema:
            return self._value("m", JSON_SCHEMA, schema[-1], depth)
        if other == "Bool":
            return any(rest)
        return [self._value("m" if other == "Array" else "s", JSON_SCHEMA, one, depth) for one in rest]


def _double(raw: bytes) -> float | int:
    if len(raw) != 8:
        raise ProtobufError("proto: wrong wireType")
    value: float = struct.unpack("<d", raw)[0]
    return int(value) if value.is_integer() and abs(value) < 2**63 else value


def _time(raw: bytes) -> str | None:
    parts = {n: v for n, v in fields_of(raw) if isinstance(v, int)}
    try:
        return timestamps.format_time(_signed(parts.get(1, 0))) if parts else None
    except (ValueError, OverflowError, OSError) as error:
        raise ProtobufError("proto: year outside of range [0,9999]") from error


def _micro_time(raw: bytes) -> str | None:
    whole = _time(raw)
    nanos = next((value for number, value in fields_of(raw) if number == 2 and isinstance(value, int)), 0)
    return whole and f"{whole[:-1]}.{nanos // 1000 % 1_000_000:06}Z"


def _quantity(raw: bytes) -> str:
    return next((_text(value) for number, value in fields_of(raw) if number == 1), "0")


def _int_or_string(raw: bytes) -> int | str:
    parts = dict(fields_of(raw))
    if parts.get(1):
        return _text(parts.get(3, b""))
    number = parts.get(2, 0)
    return _signed(number) if isinstance(number, int) else 0


def _json(raw: bytes) -> Any:
    text = next((value for number, value in fields_of(raw) if number == 1), b"")
    try:
        return orjson.loads(text) if isinstance(text, bytes) and text else None
    except orjson.JSONDecodeError as error:
        raise ProtobufError("embedded JSON is invalid") from error


_SPECIAL = {
    "meta/v1.Time": _time,
    "meta/v1.MicroTime": _micro_time,
    "meta/v1.FieldsV1": _json,
    "resource.Quantity": _quantity,
    "intstr.IntOrString": _int_or_string,
    "runtime.RawExtension": _json,
    "apiextensions/v1.JSON": _json,
}
_SCHEMA_UNIONS = frozenset(f"{JSON_SCHEMA}Or{other}" for other in ("Array", "Bool", "StringArray"))
OWN_FORMS = frozenset({*_SPECIAL, *_SCHEMA_UNIONS})  # messages with a custom JSON form
