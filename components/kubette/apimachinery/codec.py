"""Pure: request bodies to dicts and back: JSON and YAML, with limits (apimachinery's `runtime/serializer/json`).

Duplicate keys are legal JSON (the last one wins) but upstream's field validation reports them, so they are found in the
same pass.
"""

import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

import orjson

from kubette.apimachinery import go_json, go_values
from kubette.apimachinery.objects import Kind
from kubette.stdx import go_yaml

# Upstream's --max-request-body-bytes; its decoder refuses deeper nesting than Go's encoding/json does.
BODY_BYTES_MAX = 3 * 1024 * 1024
DEPTH_MAX = 1000

JSON = "application/json"
YAML = "application/yaml"


class CodecError(ValueError):
    """The body cannot be decoded; the message is fit for a 400."""


@dataclass(frozen=True, slots=True)
class Decoded:
    """A body, and one text for each key that it gives more than once, in upstream's words."""

    obj: dict[str, Any]
    duplicates: tuple[str, ...] = field(default_factory=tuple)


def encode(obj: object) -> bytes:
    """Encode an object as the JSON bytes that all lists and watchers share."""
    return orjson.dumps(obj)


def to_yaml(obj: object) -> str:
    """Encode YAML like sigs.k8s.io/yaml, with sorted keys, two-space indentation and block style."""
    return go_yaml.dump(obj)


def decode_json(body: bytes) -> Any:
    try:
        return orjson.loads(body)
    except orjson.JSONDecodeError:
        pass
    text = _mended(body)  # slower, and as lenient as Go
    try:
        return orjson.loads(text)
    except orjson.JSONDecodeError as error:
        why = "exceeded max depth" if _too_deep(body) else go_json.fault(text)
        raise CodecError(why or f"json: {error.msg}") from None


# A backslash begins an escape only if an even number of backslashes precedes it.
_HALF_SURROGATE = re.compile(
    r"(?<!\\)((?:\\\\)*)\\u(?:[dD][89abAB][0-9a-fA-F]{2}(?!\\u[dD][c-fC-F])|"
    r"(?<!\\u[dD][89abAB]..\\u)[dD][c-fC-F][0-9a-fA-F]{2})"
)


def _mended(body: bytes) -> str:
    """Replace invalid UTF-8 and unpaired surrogates with U+FFFD."""
    return _HALF_SURROGATE.sub(r"\1\\ufffd", body.decode("utf-8", "replace"))


def _too_deep(body: bytes) -> bool:
    depth = 0
    for byte in body:
        depth += (byte in b"[{") - (byte in b"]}")
        if depth > DEPTH_MAX:
            return True
    return False


def decode_yaml(body: bytes, duplicates: list[str] | None = None, is_request: bool = False) -> Any:
    """Decode the first YAML document. Raises CodecError, also for a repeated key unless `duplicates` collects those."""
    try:
        # A file may be JSON with halves of surrogate pairs.
        content = _mended(body) if rb"\u" in body and not is_request else body
        found = next(go_yaml.documents(content, is_request), None)
    except go_yaml.YamlError as error:
        raise CodecError(f"error converting YAML to JSON: {error}") from None
    if found is None:
        return None
    if found.repeated and duplicates is None:
        raise CodecError(
            "error converting YAML to JSON: yaml: unmarshal errors:" + "".join(f"\n  {one}" for one in found.repeated)
        )
    if duplicates is not None:
        duplicates += found.repeated
    return found.value


# The Go type into which upstream decodes the version and kind. Its decoder prints this type.
_TYPE_META = r"""struct { APIVersion string "json:\"apiVersion,omitempty\""; Kind string "json:\"kind,omitempty\"" }"""


def decode_object(body: bytes, media_type: str = JSON, *, find_duplicates: bool = False) -> Decoded:
    """Decode a body that must be one object. With `find_duplicates`, also report its duplicate keys."""
    if len(body) > BODY_BYTES_MAX:
        raise CodecError(f"request body is too large: limit is {BODY_BYTES_MAX}")
    repeated: list[str] = []
    if media_type == YAML:
        obj = decode_yaml(body, repeated, is_request=True)
    else:
        obj = decode_json(body)
        if find_duplicates and may_repeat(body, obj):
            repeated = [f'duplicate field "{path}"' for path in duplicate_keys(body)]
    if obj is None:
        obj = {}
    if not isinstance(obj, dict):
        raise CodecError(f"json: cannot unmarshal {go_values.kind(obj)} into Go value of type {_TYPE_META}")
    return Decoded(obj, tuple(repeated))


def clone(obj: Kind) -> Kind:
    """Return a deep copy of a storable object. Encoding and decoding it takes a third of the time of a walk."""
    cloned: Kind = orjson.loads(orjson.dumps(obj))
    return cloned


def may_repeat(body: bytes, obj: object) -> bool:
    """Return whether the body may contain duplicate keys.

    Each key has a colon, so no key was lost if the decoded value has as many colons as the text. An escaped colon could
    spoil that count.
    """
    try:
        return b"\\u003" in body or orjson.dumps(obj).count(b":") != body.count(b":")
    except orjson.JSONEncodeError:  # The value is nested too deeply for orjson.
        return True


def duplicate_keys(body: bytes) -> tuple[str, ...]:
    """Return the paths of duplicate keys. Most bodies have none, so this slower parser runs only to locate them."""
    repeated: list[tuple[int, str]] = []

    def pairs(items: list[tuple[str, Any]]) -> dict[str, Any]:
        out: dict[str, Any] = {}
        for key, value in items:
            if key in out:
                repeated.append((id(out), key))
            out[key] = value
        holders[id(out)] = out
        return out

    holders: dict[int, dict[str, Any]] = {}
    try:
        root = json.loads(body, object_pairs_hook=pairs)
    except (ValueError, RecursionError):
        return ()
    if not repeated:
        return ()
    paths: dict[int, str] = {}
    _paths(root, "", paths)
    return tuple(dict.fromkeys(f"{paths.get(holder, '')}.{key}".lstrip(".") for holder, key in repeated))


def decode_merging(body: bytes) -> Any:
    """Decode valid JSON as Go decodes it into structs, where the objects of a repeated key add up."""
    return json.loads(_mended(body), object_pairs_hook=lambda items: _added({}, items), parse_int=orjson.loads)


def _added(obj: dict[str, Any], items: Iterable[tuple[str, Any]]) -> dict[str, Any]:
    for key, value in items:
        adds_up = isinstance(value, dict) and isinstance(obj.get(key), dict)
        obj[key] = _added(obj[key], value.items()) if adds_up else value
    return obj


def key_paths(body: bytes) -> Iterator[str]:
    """Yield the path of every key of a JSON text in the order of the text, repeated keys included."""
    return _key_paths(json.loads(_mended(body), object_pairs_hook=tuple), "")


def _key_paths(value: object, path: str) -> Iterator[str]:
    if isinstance(value, tuple):
        for key, item in value:
            inner = f"{path}.{key}" if path else key
            yield inner
            yield from _key_paths(item, inner)
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _key_paths(item, f"{path}[{index}]")


def _paths(value: object, path: str, paths: dict[int, str]) -> None:
    if isinstance(value, dict):
        paths[id(value)] = path
        for key, item in value.items():
            _paths(item, f"{path}.{key}" if path else key, paths)
    elif isinstance(value, list):
        for index, item in enumerate(value):
            _paths(item, f"{path}[{index}]", paths)
