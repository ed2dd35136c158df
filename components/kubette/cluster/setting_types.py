"""The types of settings: how a value is checked against a field's annotation, and the same rules as a JSON Schema."""

import dataclasses
import difflib
import types
import typing
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Literal, TypeVar

from kubette.cluster.errors import ConfigError
from kubette.component_base.configuration import config_shape
from kubette.component_base.configuration.config_shape import Adapted, Dialect, Flaw, Problem
from kubette.stdx import nesting

T = TypeVar("T")
# YAML reads `4` and `true` as a number and a boolean, although a flag or a label wants them as text.
Text = str | int | bool
Spelling = Callable[[str], str]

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
    for key, value in given.items():
        if nesting.is_too_deep(value):
            raise ConfigError(f"invalid value for {prefix}{key}: it is {nesting.TOO_DEEP}")
    checked, problems = config_shape.check(given, _shape(owner, spell), prefix.removesuffix("."), Dialect.PYTHON)
    if problems:
        raise ConfigError(_message(problems[0], spell))
    return dict(checked)


def unknown_key(path: str, known: Sequence[str]) -> str:
    """Return the message for a key that does not exist."""
    similar = difflib.get_close_matches(path.rpartition(".")[2], known, n=1)
    hint = f'; did you mean "{similar[0]}"?' if similar else ""
    return f'unknown setting "{path}"; the settings are {", ".join(known)}{hint}'


def _shape(declared: object, spell: Spelling) -> object:
    """Return the shape that an annotation stands for."""
    origin = typing.get_origin(declared)
    arguments = typing.get_args(declared)
    if origin is Literal:
        return arguments
    if origin is Sequence:
        return Adapted([_shape(arguments[0], spell)], convert=tuple)
    if origin is Mapping:
        return {_shape(arguments[0], spell): _shape(arguments[1], spell)}
    if arguments:  # It is a union, and errors name its first member.
        return Adapted(_shape(arguments[0], spell), tuple(kind for kind in arguments[1:] if kind in _JSON_TYPES))
    if isinstance(declared, type) and dataclasses.is_dataclass(declared):
        fields = {spell(field.name): field for field in dataclasses.fields(declared)}
        shapes = {key: _shape(field.type, spell) for key, field in fields.items()}
        return Adapted(shapes, (declared,), lambda given: {fields[key].name: value for key, value in given.items()})
    return object if declared is Any else declared


def _message(problem: Problem, spell: Spelling) -> str:
    path = problem.place.path
    if problem.flaw is Flaw.UNKNOWN:
        return unknown_key(path, list(problem.shape))
    if problem.flaw is Flaw.TYPE:
        return f"invalid value {problem.value!r} for {path}: {problem.cause}"
    if spell is str and path.isalpha():
        return f'invalid argument "{problem.value}" for "--{path}" flag: {problem.cause}'
    return f'invalid value "{problem.value}" for {path}: {problem.cause}'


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
