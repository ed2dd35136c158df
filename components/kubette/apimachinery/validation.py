"""Pure: what Go's typed decoding does to a JSON object, done by schema: type errors, unknown fields, pruning, canonical
values.

Upstream decodes every body into structs and encodes those again. So unknown fields vanish (and are reported if the
client asks), nulls and empty optional fields are left out, quantities get their one spelling, and a wrong type is an
error in encoding/json's words. All of that is one walk here. What a *valid* value is (ranges, references, immutability)
is the strategies' business.
"""

import base64
import re
from collections.abc import Collection
from typing import Any

from kubette.apimachinery import empty_fields, go_structs, go_values, quantity, timestamps
from kubette.apimachinery.schema import Schema
from kubette.stdx import go_base64, go_quoting

STRICT = "Strict"
WARN = "Warn"
IGNORE = "Ignore"

_INT_RANGES = {"uint8": (0, 255), "int32": (-(2**31), 2**31 - 1), "int64": (-(2**63), 2**63 - 1)}
# The number of reports is limited, so that a garbage body cannot cause a megabyte of response headers.
UNKNOWN_FIELDS_MAX = 100


class DecodeError(ValueError):
    """The object does not fit its type; the message is that of Go's JSON decoder.

    `value` and `schema` are given where a value is of another type.
    """

    def __init__(self, message: str, value: object = None, schema: Schema | None = None) -> None:
        super().__init__(message)
        self.value = value
        self.schema = schema


def conform(obj: dict[str, Any], schema: Schema, sound: Collection[str] = ()) -> list[str]:
    """Normalize `obj` in place like upstream's decoder, and return the paths of the dropped unknown fields.

    `sound` names fields of a built-in kind that are already normalized and can be skipped.
    """
    if schema.conform is not None:
        return schema.conform(obj)
    unknown: list[str] = []
    _struct(obj, schema, "", unknown, sound)
    return unknown


def unknown_fields(obj: dict[str, Any], schema: Schema) -> list[str]:
    """Return the unknown fields that `conform` finds, without modifying the object."""
    return conform(copy(obj), schema)


def copy(value: Any) -> Any:
    """Return a deep copy of JSON data, several times faster than `copy.deepcopy`."""
    if type(value) is dict:
        return {key: copy(item) if type(item) is dict or type(item) is list else item for key, item in value.items()}
    if type(value) is list:
        return [copy(item) if type(item) is dict or type(item) is list else item for item in value]
    return value


def strict_errors(unknown: list[str]) -> list[str]:
    """Return a message for each unknown field, as `fieldValidation=Warn` puts them in Warning headers."""
    return [f'unknown field "{path}"' for path in unknown]


def strict_decoding_error(errors: list[str]) -> str:
    """Return the error message for `fieldValidation=Strict`.

    Duplicate YAML keys, which are identified by line, are grouped as errors of the YAML parser.
    """
    lines = [error for error in errors if error.startswith("line ")]
    listed = ["yaml: unmarshal errors:" + "".join(f"\n  {line}" for line in lines)] if lines else []
    return "strict decoding error: " + ", ".join(listed + [error for error in errors if error not in lines])


def cannot_be_handled(kind: str, version: str, why: str, given_kind: str = "") -> str:
    """Return the 400's text for a decode error: `Deployment in version "v1" cannot be handled as a Deployment: …`."""
    return f"{given_kind or kind} in version {go_quoting.quoted(version)} cannot be handled as a {kind}: {why}"


def _go_type(schema: Schema) -> str:
    match schema.type:
        case "string":
            return "[]uint8" if schema.format == "byte" else "string"
        case "integer":
            return schema.format or "int64"
        case "number":
            return "float64"
        case "boolean":
            return "bool"
        case "array":
            return "[]" + (_go_type(schema.items) if schema.items else "interface {}")
        case "map":
            return "map[string]" + (_go_type(schema.items) if schema.items else "interface {}")
        case "object":
            return f"{schema.package}.{schema.name}"
        case "int-or-string":
            return "int32"
        case "any" if schema.name:
            return f"{schema.package}.{schema.name}"
    return "string"


def _mismatch(value: object, schema: Schema, struct: Schema, path: str) -> DecodeError:
    """Build a type error like encoding/json, which names the innermost `struct` and a path without indexes or keys."""
    kind = go_values.kind(value)
    if kind == "number" and schema.type in ("integer", "int-or-string"):
        kind = f"number {value}"
    fields = re.sub(r"\[\d+\]|\0[^\0]*\0", "", path)
    name = fields.rpartition(".")[2]
    wanted = go_structs.named_type(f"{struct.group}.{struct.name}", name)
    if struct.properties.get(name) is not schema:  # one of its items
        wanted = wanted.partition("]")[2]
    return DecodeError(
        (
            f"json: cannot unmarshal {kind} into Go struct field {struct.name}.{fields} of type "
            f"{wanted or _go_type(schema)}"
        ),
        value,
        schema,
    )


_UNSTRUCTURED_KINDS = {str: "string", bool: "bool", int: "int64", float: "float64", list: "slice", dict: "map"}


def unstructured_words(error: DecodeError) -> str:
    """Reword an error as runtime.DefaultUnstructuredConverter reports it. Upstream uses that converter to build structs
    from maps, for patches that are not JSON text.
    """
    if error.schema is None:
        return f"error decoding from json: {error}" if str(error).startswith("illegal base64") else str(error)
    found = _UNSTRUCTURED_KINDS[type(error.value)]
    wanted = _go_type(error.schema)
    match error.schema.type:
        case "object":
            return f"cannot restore struct from: {found}"
        case "map":
            return f"cannot restore map from {found}"
        case "array":
            return f"cannot restore slice from {found}"
        case "time" | "micro-time" | "int-or-string":
            return f"json: cannot unmarshal {go_values.kind(error.value)} into Go value of type {wanted}"
    is_convertible = (found, error.schema.type) in (
        ("int64", "string"),
        ("int64", "number"),
        ("float64", "integer"),
        ("int64", "integer"),
    )
    return f"cannot convert {found} to {wanted}" if is_convertible else f"unrecognized type: {wanted}"


def overflowed(value: Any, schema: Schema | None) -> Any:
    """Fit numbers to their fields as runtime.DefaultUnstructuredConverter does.

    It takes 3.0 for an integer, and silently truncates what overflows an int32.
    """
    if schema is None or schema.conform is not None:
        return value
    if type(value) is dict:
        return {name: overflowed(item, schema.property(name)) for name, item in value.items()}
    if type(value) is list:
        return [overflowed(item, schema.items) for item in value]
    if (
        type(value) is float
        and value.is_integer()
        and abs(value) < 2**63
        and schema.type in ("integer", "int-or-string")
    ):
        value = int(value)
    return (value + 2**31) % 2**32 - 2**31 if type(value) is int and schema.format == "int32" else value


def _struct(obj: dict[str, Any], schema: Schema, path: str, unknown: list[str], sound: Collection[str] = ()) -> None:
    properties = schema.properties
    dropped: list[str] = []
    for name, value in obj.items():
        field = properties.get(name)
        if field is None:
            if len(unknown) < UNKNOWN_FIELDS_MAX:
                unknown.append(f"{path}.{name}".replace("\0", "") if path else name)
            dropped.append(name)
            continue
        if value is None:
            dropped.append(name)
            continue
        if type(value) is str and value and field.type == "string" and not field.format:
            continue  # This shortcut covers most fields, and saves building a path and a call.
        if name in sound:
            continue
        where = f"{path}.{name}" if path else name
        value = obj[name] = _value(value, field, schema, where, unknown)
        if not value and _is_omitted(name, value, field, schema, where):
            dropped.append(name)
    for name in dropped:
        del obj[name]


def _is_omitted(name: str, value: object, field: Schema, owner: Schema, path: str) -> bool:
    """Return whether an empty value of this field is left out when it is encoded again."""
    if field.type in ("time", "micro-time"):
        return True
    if name in owner.required:
        return False
    if value == "":
        return not empty_fields.keeps_empty_string(owner.name, name) and field.type == "string"
    if isinstance(value, bool | int):
        return not empty_fields.keeps_zero(owner.name, name)
    if field.type not in ("array", "map"):
        return False
    return not empty_fields.keeps_empty_list(owner.name, name) and not empty_fields.is_forbidden_list(path)


def _value(value: Any, schema: Schema, struct: Schema, path: str, unknown: list[str]) -> Any:
    match schema.type:
        case "object":
            if not isinstance(value, dict):
                raise _mismatch(value, schema, struct, path)
            _struct(value, schema, path, unknown)
        case "array":
            if not isinstance(value, list):
                raise _mismatch(value, schema, struct, path)
            item_schema = schema.items
            if item_schema is not None:
                for index, item in enumerate(value):
                    if item is None:
                        value[index] = _zero(item_schema)
                    else:
                        value[index] = _value(item, item_schema, struct, f"{path}[{index}]", unknown)
        case "map":
            if not isinstance(value, dict):
                raise _mismatch(value, schema, struct, path)
            entry_schema = schema.items
            if entry_schema is not None:
                is_struct = entry_schema.type == "object"
                for name, item in value.items():
                    if item is None:
                        value[name] = _zero(entry_schema)
                    else:
                        # A key is part of the path of an unknown field, not of that of a wrong type: so it is marked.
                        value[name] = _value(
                            item, entry_schema, struct, f"{path}\0.{name}\0" if is_struct else path, unknown
                        )
        case "string":
            if schema.format == "byte" and isinstance(value, list):  # Go also reads bytes as a list of numbers.
                numbers = [0 if item is None else _integer(item, _BYTE, struct, path) for item in value]
                return base64.b64encode(bytes(numbers)).decode()
            if not isinstance(value, str):
                raise _mismatch(value, schema, struct, path)
            if schema.format == "byte":
                return _base64(value)
        case "integer":
            return _integer(value, schema, struct, path)
        case "boolean":
            if not isinstance(value, bool):
                raise _mismatch(value, schema, struct, path)
        case "number":
            if isinstance(value, bool) or not isinstance(value, int | float):
                raise _mismatch(value, schema, struct, path)
        case "quantity":
            try:
                return quantity.canonical(value.strip(" ") if isinstance(value, str) else value)
            except ValueError as error:
                raise DecodeError(str(error)) from None
        case "int-or-string":
            if isinstance(value, str):
                return value
            if type(value) is not int or not -(2**31) <= value < 2**31:
                raise _mismatch(value, schema, struct, path)
        case "time" | "micro-time":
            return _time(value, schema, struct, path)
        case "items-or-boolean" | "items-or-array":
            return _items_or(value, schema, struct, path)
        case "any-object" if schema.name != "RawExtension":  # That one takes anything, and validation judges it.
            if not isinstance(value, dict):
                raise _mismatch(value, schema, struct, path)
    return value


def _items_or(value: Any, schema: Schema, struct: Schema, path: str) -> Any:
    """Decode an `items-or-…` union. Its own Go decoder drops unknown fields silently."""
    assert schema.items is not None
    if isinstance(value, dict):
        return _value(value, schema.items, struct, path, [])
    if schema.type == "items-or-array":
        return _value(value, Schema("array", items=schema.items), struct, path, []) if isinstance(value, list) else []
    if not isinstance(value, bool):
        raise DecodeError("boolean or JSON schema expected")
    return value


def _zero(schema: Schema) -> object:
    """Return the JSON form of the zero value that Go's decoder leaves for a null item of a list or map."""
    match schema.type:
        case "object" | "map" | "any-object":
            return {}
        case "string":
            return ""
        case "quantity":
            return "0"
        case "integer" | "number" | "int-or-string":
            return 0
        case "boolean":
            return False
        case "array":
            return []
    return None


def _integer(value: Any, schema: Schema, struct: Schema, path: str) -> int:
    # Go refuses 1.0 for an integer. But the metadata of a custom resource is decoded alone, from a text that Go wrote.
    if isinstance(value, float) and value.is_integer() and struct.name == "ObjectMeta" and "." not in path:
        value = int(value)
    if isinstance(value, bool) or not isinstance(value, int):
        raise _mismatch(value, schema, struct, path)
    low, high = _INT_RANGES.get(schema.format, _INT_RANGES["int64"])
    if not low <= value <= high:
        raise _mismatch(value, schema, struct, path)
    return value


def _time(value: object, schema: Schema, struct: Schema, path: str) -> str:
    if not isinstance(value, str):
        raise _mismatch(value, schema, struct, path)
    try:
        return timestamps.canonical(value, schema.type == "micro-time")
    except ValueError as error:
        raise DecodeError(str(error)) from None


_BYTE = Schema("integer", format="uint8")


def _base64(value: str) -> str:
    try:
        return go_base64.canonical(value)
    except ValueError as error:
        raise DecodeError(str(error)) from None
