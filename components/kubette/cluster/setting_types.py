"""The types of settings: how a value is checked against a field's annotation, and the same rules as a JSON Schema."""

import dataclasses
import difflib
import types
import typing
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Literal, TypeVar

from kubette.cluster.errors import ConfigError
from kubette.stdx import nesting

T = TypeVar("T")
# YAML reads `4` and `true` as a number and a boolean, although a flag or a label wants them as text.
Text = str | int | bool
Spelling = Callable[[str], str]

_TYPE_NAMES = {int: "an integer", bool: "true or false", str: "a string"}
_JSON_TYPES = {int: "integer", bool: "boolean", str: "string", types.NoneType: "null"}


def setting(default: T, description: str, *, is_fixed: bool = False) -> T:
    """Declare a field. One that `is_fixed` cannot change after the cluster has been created."""
    metadata = {"description": description, "is_fixed": is_fixed, "default": default}
    if isinstance(default, dict):
        return typing.cast(T, dataclasses.field(default_factory=dict, metadata=metadata))
    return dataclasses.field(default=default, metadata=metadata)


def camel_case(name: str) -> str:
    """Return the key of a field in a configuration file."""
    first, *others = name.split("_")
    return first + "".join(word.capitalize() for word in others).replace("Cni", "CNI")


def text(value: Text) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)


def texts(values: Mapping[str, Text]) -> dict[str, str]:
    return {key: text(value) for key, value in values.items()}


def parsed(name: str, value: str, parse: Callable[[str], T]) -> T:
    """Return `parse(value)`, or raise a ConfigError that names the setting."""
    try:
        return parse(value)
    except ValueError as error:
        raise ConfigError(f'invalid value "{value}" for {name}: {error}') from None


def non_defaults(settings: Any) -> dict[str, Any]:
    """Return the fields of a dataclass of settings that differ from their defaults."""
    values = {field: getattr(settings, field.name) for field in dataclasses.fields(settings)}
    return {field.name: value for field, value in values.items() if value != field.metadata["default"]}


def checked_fields(owner: Any, given: Mapping[Any, Any], prefix: str = "", spell: Spelling = str) -> dict[str, Any]:
    """Check keys and values against the dataclass `owner`, and return the values by the names of its fields.

    `spell` turns the name of a field into its key. Raises ConfigError.
    """
    fields = {spell(field.name): field for field in dataclasses.fields(owner)}
    result = {}
    for key, value in given.items():
        if key not in fields:
            raise ConfigError(unknown_key(f"{prefix}{key}", list(fields)))
        if nesting.is_too_deep(value):
            raise ConfigError(f"invalid value for {prefix}{key}: it is {nesting.TOO_DEEP}")
        result[fields[key].name] = _checked(f"{prefix}{key}", value, fields[key].type, spell)
    return result


def unknown_key(path: str, known: Sequence[str]) -> str:
    """Return the message for a key that does not exist."""
    similar = difflib.get_close_matches(path.rpartition(".")[2], known, n=1)
    hint = f'; did you mean "{similar[0]}"?' if similar else ""
    return f'unknown setting "{path}"; the settings are {", ".join(known)}{hint}'


def _checked(path: str, value: Any, declared: Any, spell: Spelling) -> Any:
    origin = typing.get_origin(declared)
    arguments = typing.get_args(declared)
    if declared is Any or (value is None and types.NoneType in arguments):
        return value
    if origin is Literal:
        if value not in arguments:
            raise ConfigError(_not_a_choice(path, value, arguments, spell))
        return value
    if origin is Sequence:
        _require(isinstance(value, list | tuple), path, value, "a list")
        return tuple(_checked(f"{path}[{i}]", item, arguments[0], spell) for i, item in enumerate(value))
    if origin is Mapping:
        _require(isinstance(value, Mapping), path, value, "a mapping")
        for key in value:
            _checked(f"a key of {path}", key, arguments[0], camel_case)
        return {key: _checked(f"{path}.{key}", item, arguments[1], spell) for key, item in value.items()}
    if isinstance(declared, type) and dataclasses.is_dataclass(declared):
        if isinstance(value, declared):
            return value
        _require(isinstance(value, Mapping), path, value, "a mapping")
        return checked_fields(declared, value, f"{path}.", spell)
    allowed = arguments or (declared,)
    if allowed[0] not in _TYPE_NAMES:
        return _checked(path, value, allowed[0], spell)
    is_bool_for_int = isinstance(value, bool) and bool not in allowed
    _require(isinstance(value, allowed) and not is_bool_for_int, path, value, _TYPE_NAMES[allowed[0]])
    return value


def _not_a_choice(path: str, value: object, choices: Sequence[str], spell: Spelling) -> str:
    what = (
        f'argument "{value}" for "--{path}" flag' if spell is str and path.isalpha() else f'value "{value}" for {path}'
    )
    return f"invalid {what}: must be one of {', '.join(choices)}"


def _require(holds: bool, path: str, value: object, expected: str) -> None:
    if not holds:
        raise ConfigError(f"invalid value {value!r} for {path}: must be {expected}")


def json_schema(declared: Any) -> dict[str, Any]:
    """Return the JSON Schema of an annotation, with the keys as a file spells them."""
    origin = typing.get_origin(declared)
    arguments = typing.get_args(declared)
    if declared is Any:
        return {}
    if origin is Literal:
        return {"enum": list(arguments)}
    if origin is Sequence:
        return {"type": "array", "items": json_schema(arguments[0])}
    if origin is Mapping:
        keys = {} if arguments[0] is str else {"propertyNames": json_schema(arguments[0])}
        return {"type": "object", **keys, "additionalProperties": json_schema(arguments[1])}
    if dataclasses.is_dataclass(declared):
        properties = {camel_case(field.name): _field_schema(field) for field in dataclasses.fields(declared)}
        return {"type": "object", "properties": properties, "additionalProperties": False}
    allowed = [kind for kind in arguments or (declared,) if kind is not types.NoneType]
    if allowed[0] not in _JSON_TYPES:
        return json_schema(allowed[0])
    names = [_JSON_TYPES[kind] for kind in allowed]
    return {"type": names[0] if len(names) == 1 else names}


def _field_schema(field: "dataclasses.Field[Any]") -> dict[str, Any]:
    schema = {"description": field.metadata["description"], **json_schema(field.type)}
    if field.metadata["default"] not in (None, "", (), {}):
        schema["default"] = field.metadata["default"]
    return schema
