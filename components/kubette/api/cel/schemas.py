"""Pure: derives from an OpenAPI schema a value's CEL type, its maximum size and its conversion to CEL."""

import base64
import re
from collections.abc import Callable, Mapping
from functools import cache
from typing import Any

from kubette.api.cel import types
from kubette.api.cel.library import times
from kubette.api.cel.nodes import RESERVED
from kubette.api.cel.types import Type
from kubette.api.cel.values import Duration, EvaluationError, UnorderedList
from kubette.stdx import go_durations

Schema = Mapping[str, Any]
Reader = Callable[[Any], Any]

REQUEST_BYTES_MAX = 3 * 1024 * 1024
_CONTENT_BYTES_MAX = REQUEST_BYTES_MAX - 2  # within quotes or brackets
_ESCAPES = {"__underscores__": "__", "__dot__": ".", "__dash__": "-", "__slash__": "/"}
_SCALARS = {"boolean": types.BOOL, "integer": types.INT, "number": types.DOUBLE}
# format → type, and the fewest and most bytes in JSON
_TIMES = {"duration": ("duration", 3, 32), "date": ("timestamp", 12, 12), "date-time": ("timestamp", 21, 32)}
_TEXT = {"type": "string"}
_NAME_LENGTHS_MAX = {"name": 253, "generateName": 252}


def values_schema(schema: Schema) -> Schema | None:
    """Return the schema of a map's values, or None if there is none."""
    found = schema.get("additionalProperties")
    return found if isinstance(found, Mapping) else None


def items_schema(schema: Schema) -> Schema | None:
    found = schema.get("items")
    return found if isinstance(found, Mapping) else None


def list_keys(schema: Schema) -> list[str]:
    return list(schema.get("x-kubernetes-list-map-keys") or ()) if schema.get("x-kubernetes-list-type") == "map" else []


def properties(schema: Schema, is_resource: bool = False) -> Mapping[str, Schema]:
    """Return a schema's properties. A resource always has apiVersion, kind, and metadata's name and generateName."""
    declared: Mapping[str, Schema] = schema.get("properties") or {}
    if not is_resource and not schema.get("x-kubernetes-embedded-resource"):
        return declared
    if declared.keys() >= {"apiVersion", "kind", "metadata"} and properties(declared["metadata"]).keys() >= {
        "name",
        "generateName",
    }:
        return declared
    return {
        **declared,
        "apiVersion": _TEXT,
        "kind": _TEXT,
        "metadata": {"type": "object", "properties": {"name": _TEXT, "generateName": _TEXT}},
    }


def _with_bounded_names(schema: Schema, is_resource: bool) -> Mapping[str, Schema]:
    """Return a schema's properties, in which the implied names of a resource have a maximum length."""
    found = properties(schema, is_resource)
    declared = schema.get("properties") or {}
    if found.get("metadata") is declared.get("metadata"):
        return found
    own_names = properties(declared.get("metadata", {}))
    names = {}
    for name, length_max in _NAME_LENGTHS_MAX.items():
        own_max = own_names.get(name, {}).get("maxLength", length_max)
        names[name] = {**_TEXT, "maxLength": min(own_max, length_max)}
    return {**found, "metadata": {"type": "object", "properties": names}}


def unescaped(name: str) -> str:
    if name[:2] == name[-2:] == "__" and name[2:-2] in RESERVED:
        return name[2:-2]
    return re.sub("|".join(_ESCAPES), lambda found: _ESCAPES[found[0]], name)


def bytes_min(schema: Schema) -> int:
    """Return the size of the shortest valid JSON value, which bounds how many values fit into a request."""
    match schema.get("type"):
        case "boolean":
            return 4
        case "string":
            return _TIMES[schema["format"]][1] if schema.get("format") in _TIMES else 2
        case "array" | "object":
            required = schema.get("required") or ()
            needed = [
                (name, one)
                for name, one in properties(schema).items()
                if name in required and one.get("default") is None
            ]
            return 2 + sum(len(name) + 4 + bytes_min(one) for name, one in needed if type_of(one, "object"))
    return 1


def _limit(schema: Schema, keyword: str, otherwise: int, factor: int = 1) -> int:
    return otherwise if schema.get(keyword) is None else max(int(schema[keyword]), 0) * factor


def type_of(schema: Schema, name: str, is_resource: bool = False, bounds_names: bool = False) -> Type | None:
    """Return a schema's CEL type, or None for an untyped value, which expressions cannot see.

    The fields of an object are resolved only when they are named. With `bounds_names`, a resource's name counts as no
    longer than a valid one.
    """
    if schema.get("x-kubernetes-int-or-string"):
        return Type("dyn", size_max=_limit(schema, "maxLength", _CONTENT_BYTES_MAX, 4))
    match schema.get("type"):
        case "string":
            return _text_type(schema)
        case "array":
            items = items_schema(schema) or {}
            item = type_of(items, f"{name}.@idx", bounds_names=bounds_names)
            return item and types.list_of(
                item, _limit(schema, "maxItems", _CONTENT_BYTES_MAX // (bytes_min(items) + 1))
            )
        case "object" if (values := values_schema(schema)) is not None:
            value = type_of(values, f"{name}.@elem", bounds_names=bounds_names)
            return value and types.map_of(
                types.STRING, value, _limit(schema, "maxProperties", _CONTENT_BYTES_MAX // (bytes_min(values) + 6))
            )
        case "object":

            @cache
            def find_field(field: str) -> tuple[str, Type] | None:
                key = unescaped(field)
                fields = _with_bounded_names(schema, is_resource) if bounds_names else properties(schema, is_resource)
                found = type_of(fields.get(key, {}), f"{name}.{field}", bounds_names=bounds_names)
                return (key, found) if found else None

            return Type(name, find_field=find_field)
    return _SCALARS.get(schema.get("type", ""))


def _text_type(schema: Schema) -> Type:
    if schema.get("format") == "byte":
        return Type("bytes", size_max=_limit(schema, "maxLength", _CONTENT_BYTES_MAX))
    if schema.get("format") in _TIMES:
        name, _, size_max = _TIMES[schema["format"]]
        return Type(name, size_max=size_max)
    longest = max(
        (len(one.encode()) if isinstance(one, str) else 0 for one in schema.get("enum") or ()),
        default=_CONTENT_BYTES_MAX,
    )
    return Type("string", size_max=_limit(schema, "maxLength", longest, 4))  # A character takes up to four bytes.


_HOUR = go_durations.UNITS["h"]
_SHORT_UNITS = {**go_durations.UNITS, "hr": _HOUR, "d": 24 * _HOUR, "w": 168 * _HOUR, "wk": 168 * _HOUR}
_LONG_UNITS = {"nano": "ns", "micro": "us", "milli": "ms", "sec": "s", "min": "m", "hour": "h", "day": "d", "week": "w"}


def _duration(text: str) -> Duration:
    """Parse a duration. Schemas allow more forms than Go does, such as `3 days`."""
    try:
        return times.parse_duration(text)
    except EvaluationError:
        terms = re.findall(r"([0-9]{1,19})\s*([a-zµ]+)", text.lower())
        shortened = [(count, _short_unit(unit)) for count, unit in terms]
        if not (nanos := [int(count) * _SHORT_UNITS[unit] for count, unit in shortened if unit in _SHORT_UNITS]):
            raise
        return Duration(sum(nanos))


def _short_unit(unit: str) -> str:
    return next((short for long, short in _LONG_UNITS.items() if unit.startswith(long)), unit)


_FORMATS: dict[str, Reader] = {
    "byte": base64.urlsafe_b64decode,
    "duration": _duration,
    "date": lambda text: times.parse_timestamp(f"{text}T00:00:00Z"),
    "date-time": lambda text: times.parse_timestamp(text.upper()),
}


def _only(kind: type, read: Reader) -> Reader:
    """Wrap a reader to leave a value that violates the schema unchanged. An old object may have such a value, which
    then fails only the rules that use it.
    """

    def run(value: Any) -> Any:
        try:
            return read(value) if type(value) is kind else value
        except (EvaluationError, ValueError):
            return value

    return run


def reader(schema: Schema) -> Reader | None:
    """Return a function that converts JSON to the CEL value, or None in the usual case that they are the same."""
    match schema.get("type"):
        case "number":
            return _only(int, float)
        case "string" if schema.get("format") in _FORMATS:
            return _only(str, _FORMATS[schema["format"]])
        case "array":
            return _list_reader(schema)
        case "object":
            return _object_reader(schema)
    return None


def _list_reader(schema: Schema) -> Reader | None:
    read = reader(items_schema(schema) or {})
    keys = list_keys(schema)
    if schema.get("x-kubernetes-list-type") in ("set", "map"):
        return _only(list, lambda items: UnorderedList(list(map(read, items)) if read else items, keys))
    return _only(list, lambda items: list(map(read, items))) if read else None


def _object_reader(schema: Schema) -> Reader | None:
    if read := reader(values_schema(schema) or {}):
        return _only(dict, lambda entries: {key: read(value) for key, value in entries.items()})
    readers = {name: found for name, one in properties(schema).items() if (found := reader(one))}
    if not readers and not any(one.get("nullable") for one in properties(schema).values()):
        return None
    return _only(
        dict,
        lambda fields: {
            name: readers[name](value) if name in readers else value
            for name, value in fields.items()
            if value is not None
        },
    )
