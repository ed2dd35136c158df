"""Pure: JSON objects written as Kubernetes' Protobuf: alone, as lists, as the frames of a watch. The other direction is
`protobuf`.

Objects must already conform to their schema. Absent fields are not written. Upstream writes their zero values, which
every reader treats the same. Each field's writer is built when its message is first used, so encoding looks nothing
up in the table of messages.
"""

import binascii
import functools
import struct
from collections.abc import Callable, Iterable
from typing import Any

import orjson

from kubette.apimachinery import protobuf, repeated_parts
from kubette.apimachinery.objects import Object
from kubette.stdx import go_escapes, go_time, varints

Writer = Callable[[Any], bytes]

# wire types
_VARINT = 0
_FIXED64 = 1
_SIZED = 2
_FIRST = varints.encode(1 << 3 | _SIZED)  # the tags of a map's key and value, among others
_SECOND = varints.encode(2 << 3 | _SIZED)
# The hot paths look small sizes up here, because a call would cost more than the rest of a field.
_SIZES_END = 2048
_SIZES = [varints.encode(size) for size in range(_SIZES_END)]
# A workload's pods share these messages. Their containers and volumes differ, in the name of the token's volume.
_OFTEN_THE_SAME = frozenset(
    {
        "core/v1.Affinity",
        "core/v1.ContainerPort",
        "core/v1.EnvVar",
        "core/v1.Probe",
        "core/v1.ProjectedVolumeSource",
        "core/v1.ResourceRequirements",
        "core/v1.SecurityContext",
        "core/v1.Toleration",
        "meta/v1.ManagedFieldsEntry",
        "meta/v1.OwnerReference",
    }
)


def encode(obj: Object) -> bytes:
    """Encode an object as a complete body. Its kind must be built in."""
    return envelope(obj["apiVersion"], obj["kind"], message(obj))


def message(obj: Object) -> bytes:
    """Encode an object without its apiVersion and kind, as input for `envelope` or `list_of`."""
    return _writer_of_kind(obj["apiVersion"], obj["kind"])(obj)


@functools.lru_cache(maxsize=256)
def _writer_of_kind(api_version: str, kind: str) -> Writer:
    return _message(protobuf.message_of(api_version, kind), b"")


def envelope(api_version: str, kind: str, raw: bytes) -> bytes:
    return _envelope_head(api_version, kind) + varints.encode(len(raw)) + raw


@functools.lru_cache(maxsize=256)
def _envelope_head(api_version: str, kind: str) -> bytes:
    """Return what an envelope has before the length of its content."""
    return protobuf.MAGIC + _sized(1, _sized(1, api_version.encode()) + _sized(2, kind.encode())) + _tag(2, _SIZED)


def list_of(api_version: str, kind: str, metadata: Object, items: Iterable[bytes]) -> bytes:
    """Build the body of a list from messages that are already encoded."""
    numbers = {
        field[0]: number for number, field in protobuf.messages()[protobuf.message_of(api_version, kind)].items()
    }
    parts = [_message("meta/v1.ListMeta", _tag(numbers["metadata"], _SIZED))(metadata)]
    tag = _tag(numbers["items"], _SIZED)
    for item in items:
        parts += (tag, varints.encode(len(item)), item)
    # A list can have many megabytes, so it is copied only once.
    return b"".join([_envelope_head(api_version, kind), varints.encode(sum(map(len, parts))), *parts])


def frame(type: str, body: bytes) -> bytes:
    """Encode a watch event, prefixed with its length."""
    event = _sized(1, type.encode()) + _sized(2, _sized(1, body))
    return struct.pack(">I", len(event)) + event


def unframed(framed: bytes) -> bytes:
    """Strip an event's length prefix, for a transport that has its own framing."""
    return framed[4:]


def _tag(number: int, wire: int) -> bytes:
    return varints.encode(number << 3 | wire)


def _sized(number: int, content: bytes) -> bytes:
    return _tagged(_tag(number, _SIZED), content)


def _tagged(tag: bytes, content: bytes) -> bytes:
    size = len(content)
    return tag + (_SIZES[size] if size < _SIZES_END else varints.encode(size)) + content


def _integer(number: int, value: int) -> bytes:
    return _tag(number, _VARINT) + varints.encode(value)


def _message(name: str, tag: bytes) -> Writer:
    """Return the writer of a message as a field with this tag, or of its content alone if the tag is empty."""
    writers = None  # They are built at the first use, because a message may contain itself.

    def write(obj: Object) -> bytes:
        nonlocal writers
        if writers is None:
            writers = _writers(name)
        strings, others, inlined = writers
        parts: list[bytes] = []
        for key, value in obj.items():
            if value is None:
                continue
            if key in strings:  # Most fields are strings, so they are written without a call.
                content = value.encode()
                size = len(content)
                parts += (strings[key], _SIZES[size] if size < _SIZES_END else varints.encode(size), content)
            elif key in others:
                parts.append(others[key](value))
        if inlined:
            for write_inlined in inlined:
                parts.append(write_inlined(obj))
        out = b"".join(parts)
        if not tag:
            return out
        size = len(out)
        return tag + (_SIZES[size] if size < _SIZES_END else varints.encode(size)) + out

    return write


@functools.cache
def _writers(name: str) -> tuple[dict[str, bytes], dict[str, Writer], list[Writer]]:
    """Return the tags of a message's strings, the writers of its other fields, and those of its inlined messages.

    The first two are by JSON name. The writer of an inlined message gets the whole object.
    """
    strings: dict[str, bytes] = {}
    others: dict[str, Writer] = {}
    inlined: list[Writer] = []
    for number, (json_name, code, reference, flags) in protobuf.messages().get(name, {}).items():
        if json_name in strings or json_name in others:
            continue
        if not json_name:
            inlined.append(_field(number, code, reference, flags))
        elif code == "s" and "r" not in flags:
            strings[json_name] = _tag(number, _SIZED)
        else:
            others[json_name] = _field(number, code, reference, flags)
    return strings, others, inlined


def _field(number: int, code: str, reference: str, flags: str) -> Writer:
    write = _map(number, reference) if code == "M" else _single(number, code, reference)
    if "r" in flags:
        write = _repeated(write)
    return repeated_parts.cached(write, pauses=True) if reference in _OFTEN_THE_SAME else write


def _repeated(write: Writer) -> Writer:
    return lambda values: write(values[0]) if len(values) == 1 else b"".join(map(write, values))


def _map(number: int, reference: str) -> Writer:
    code, _, below = reference.partition(":")
    tag = _tag(number, _SIZED)
    content_of = _content(code, below)
    write_value = _single(2, code, below)

    def write(entries: Object) -> bytes:
        parts: list[bytes] = []
        for key, value in entries.items():
            name = key.encode()
            if content_of is None:
                parts.append(_tagged(tag, _tagged(_FIRST, name) + write_value(value)))
                continue
            content = content_of(value)
            size = len(name) + len(content) + 4
            if size < 0x80:  # Most labels and quantities are so short that each of the three sizes is one byte.
                parts += (tag, _SIZES[size], _FIRST, _SIZES[len(name)], name, _SECOND, _SIZES[len(content)], content)
            else:
                parts.append(_tagged(tag, _tagged(_FIRST, name) + _tagged(_SECOND, content)))
        return b"".join(parts)

    return write


def _single(number: int, code: str, reference: str) -> Writer:
    if code in "ib":
        varint_tag = _tag(number, _VARINT)
        return lambda value: varint_tag + varints.encode(value)
    if code == "d":
        return lambda value: _tag(number, _FIXED64) + struct.pack("<d", value)
    tag = _tag(number, _SIZED)
    content_of = _content(code, reference)
    if content_of is None:
        return _message(reference, tag)
    return lambda value: _tagged(tag, content_of(value))


def _content(code: str, reference: str) -> Writer | None:
    """Return the writer of a sized field's content, or None if that is an ordinary message."""
    if code == "s":
        return str.encode
    if code == "y":
        return binascii.a2b_base64
    if protobuf.wraps_list(reference):
        _, _, (write_items,) = _writers(reference)
        return write_items
    return _OWN_FORMS.get(reference)


@functools.lru_cache(maxsize=512)  # The objects of a list share most of their times.
def _time(text: str | None) -> bytes:
    return _integer(1, go_time.parse(text)[0]) if text else b""


def _micro_time(text: str) -> bytes:
    if not text:
        return b""
    seconds, fraction = go_time.parse(text)
    return _integer(1, seconds) + _integer(2, int(fraction[:6].ljust(9, "0")))


def _int_or_string(value: int | str) -> bytes:
    return _integer(1, 1) + _sized(3, value.encode()) if isinstance(value, str) else _integer(2, value)


def _json(value: object) -> bytes:
    return _tagged(_FIRST, orjson.dumps(value))


def _raw_extension(value: object) -> bytes:
    """Encode JSON exactly as Go does, because controllers compare a ControllerRevision's data byte by byte."""
    text = go_escapes.escaped(orjson.dumps(value).decode())
    return _sized(1, text.encode())


def _schema(number: int, schema: Object) -> bytes:
    return _message(protobuf.JSON_SCHEMA, _tag(number, _SIZED))(schema)


def _schema_or_bool(value: Object | bool) -> bytes:
    return _integer(1, True) + _schema(2, value) if isinstance(value, dict) else _integer(1, value)


def _schema_or_list(value: Object | list[Any]) -> bytes:
    if isinstance(value, dict):
        return _schema(1, value)
    return b"".join(_sized(2, one.encode()) if isinstance(one, str) else _schema(2, one) for one in value)


_OWN_FORMS: dict[str, Writer] = {
    "meta/v1.Time": _time,
    "meta/v1.MicroTime": _micro_time,
    "meta/v1.FieldsV1": _json,
    "resource.Quantity": lambda value: _tagged(_FIRST, str(value).encode()),
    "intstr.IntOrString": _int_or_string,
    "runtime.RawExtension": _raw_extension,
    "apiextensions/v1.JSON": _json,
    f"{protobuf.JSON_SCHEMA}OrArray": _schema_or_list,
    f"{protobuf.JSON_SCHEMA}OrBool": _schema_or_bool,
    f"{protobuf.JSON_SCHEMA}OrStringArray": _schema_or_list,
}
