"""Pure: the one checker of configurations. It finds the fields and values that do not fit a shape.

A shape is written like the document: `{"steps": [{"name": str, "timeout": duration}]}`. `{str: X}` is a map, and
`object` takes any value. A tuple lists the allowed words, and a function parses a text or raises ValueError.

`check` only finds the problems, because each program has its own words for them. `decode` uses the words of upstream's
validation, and `versioned_config.unmarshal` those of Go's JSON decoder.
"""

import enum
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from kubette.component_base.cli import flags

TYPE_NAMES = {
    str: "a string",
    int: "an integer",
    float: "a number",
    bool: "true or false",
    dict: "a mapping",
    list: "a list",
}
_ALSO_TAKEN: dict[type, type] = {float: int, list: tuple, dict: Mapping}


class ShapeError(ValueError):
    """A configuration does not fit its shape or its rules. `fields` are the paths of the fields at fault."""

    def __init__(self, message: str, *fields: str) -> None:
        super().__init__(message)
        self.fields = fields


@dataclass(frozen=True, slots=True)
class Required:
    shape: object


@dataclass(frozen=True, slots=True)
class Between:
    """A number in a range. It must have the same type as `least`."""

    least: float
    most: float = 2**31 - 1


@dataclass(frozen=True, slots=True)
class Struct:
    """A mapping with known fields, and the name that Go's errors give it."""

    go_name: str
    fields: Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Adapted:
    """A value of one of the types in `passing` is taken as it is. Any other must fit `shape`, and is converted."""

    shape: object
    passing: tuple[type, ...] = ()
    convert: Callable[[Any], object] = lambda value: value


class Dialect(enum.Enum):
    OWN = enum.auto()  # A null field or entry is left out, and a number may stand for a text that is parsed.
    GO = enum.auto()  # A null field is left out, and a null in a list or a map is the zero value.
    PYTHON = enum.auto()  # None is a value like any other.


class Flaw(enum.Enum):
    UNKNOWN = enum.auto()
    MISSING = enum.auto()
    TYPE = enum.auto()
    VALUE = enum.auto()


class Place(NamedTuple):
    """A position in a document.

    Go's errors name the innermost `struct`, and `fields`, which is the path without indexes and keys.
    """

    path: str = ""
    struct: str = ""
    fields: tuple[str, ...] = ()

    def below(self, name: object) -> "Place":
        return self._replace(path=f"{self.path}.{name}" if self.path else str(name))


class Problem(NamedTuple):
    """A mismatch between a value and its shape.

    For an unknown field, `value` and `shape` are those of the mapping that has it.
    """

    flaw: Flaw
    place: Place
    value: object
    shape: Any
    cause: str = ""

    def __str__(self) -> str:
        path = self.place.path or "the document"
        if self.flaw is Flaw.UNKNOWN:
            return f'unknown field "{path}"'
        if self.flaw is Flaw.MISSING:
            return f"{path}: Required value"
        if isinstance(self.shape, tuple):
            supported = ", ".join(map(_shown, self.shape))
            return f"{path}: Unsupported value: {_shown(self.value)}: supported values: {supported}"
        return f"{path}: Invalid value: {_shown(self.value)}: {self.cause}"


def duration(text: str) -> float:
    """Parse a duration that is not negative, and return its seconds."""
    if (seconds := flags.parse_duration(text)) < 0:
        raise ValueError("must not be negative")
    return seconds


def check(value: object, shape: object, path: str = "", dialect: Dialect = Dialect.OWN) -> tuple[Any, list[Problem]]:
    """Return the value without its unknown fields and with its texts parsed, and all its problems."""
    walk = _Walk(dialect)
    return walk.visit(value, shape, Place(path)), walk.problems


def decode(value: object, shape: object, path: str = "") -> Any:
    """Return the value without its nulls and with its texts parsed. Raises ShapeError for the first problem."""
    decoded, problems = check(value, shape, path)
    if problems and problems[0].flaw is Flaw.UNKNOWN:
        siblings = [str(each) for each in problems if each.flaw is Flaw.UNKNOWN and each.value is problems[0].value]
        raise ShapeError(f"strict decoding error: {', '.join(siblings)}")
    if problems:
        raise ShapeError(str(problems[0]))
    return decoded


@dataclass(slots=True)
class _Walk:
    dialect: Dialect
    problems: list[Problem] = field(default_factory=list)

    def visit(self, value: Any, shape: Any, place: Place) -> object:
        if isinstance(shape, Required):
            return self.visit(value, shape.shape, place)
        if isinstance(shape, Adapted):
            return value if _is_any_of(value, shape.passing) else self._converted(value, shape, place)
        wanted = _python_type(shape)
        if value is None and self.dialect is Dialect.GO and wanted is not object:
            value = wanted()
        taken = [wanted, _ALSO_TAKEN.get(wanted, wanted)]
        if self.dialect is Dialect.OWN and wanted is str and shape is not str:
            taken += [int, float]
        if wanted is not object and not _is_any_of(value, tuple(taken)):
            self.problems.append(Problem(Flaw.TYPE, place, value, shape, f"must be {TYPE_NAMES[wanted]}"))
            return value
        match shape:
            case list():
                places = [place._replace(path=f"{place.path}[{index}]") for index in range(len(value))]
                return [self.visit(item, shape[0], at) for item, at in zip(value, places, strict=True)]
            case Struct():
                return self._fields(value, shape.fields, place._replace(struct=shape.go_name))
            case dict() if all(isinstance(name, str) for name in shape):
                return self._fields(value, shape, place)
            case dict():
                return self._entries(value, shape, place)
        try:
            return _scalar(value, shape)
        except ValueError as error:
            self.problems.append(Problem(Flaw.VALUE, place, value, shape, str(error)))
            return value

    def _converted(self, value: object, shape: Adapted, place: Place) -> object:
        decoded = self.visit(value, shape.shape, place)
        return decoded if self.problems else shape.convert(decoded)

    def _fields(self, given: Mapping[str, object], shapes: Mapping[str, object], place: Place) -> dict[str, object]:
        unknown = [name for name in given if name not in shapes]
        self.problems += [Problem(Flaw.UNKNOWN, place.below(name), given, shapes) for name in unknown]
        for name, shape in shapes.items():
            if isinstance(shape, Required) and given.get(name) in (None, "", []):
                self.problems.append(Problem(Flaw.MISSING, place.below(name), None, shape))
        return {
            name: self.visit(value, shapes[name], place.below(name)._replace(fields=(*place.fields, name)))
            for name, value in given.items()
            if name in shapes and (value is not None or self.dialect is Dialect.PYTHON)
        }

    def _entries(self, given: Mapping[object, object], shape: dict[object, object], place: Place) -> object:
        ((key_shape, value_shape),) = shape.items()
        if self.dialect is Dialect.PYTHON:  # The keys of a parsed file are always strings.
            for key in given:
                self.visit(key, key_shape, Place(f"a key of {place.path}"))
        return {
            key: self.visit(value, value_shape, place.below(key))
            for key, value in given.items()
            if value is not None or self.dialect is not Dialect.OWN
        }


def _python_type(shape: object) -> type:
    match shape:
        case type():
            return shape
        case Between():
            return type(shape.least)
        case Struct() | dict():
            return dict
        case list():
            return list
    return object if isinstance(shape, tuple) else str


def _is_any_of(value: object, types: tuple[type, ...]) -> bool:
    return bool in types if isinstance(value, bool) else isinstance(value, types)


def _scalar(value: Any, shape: object) -> object:
    """Return a value of the right type, parsed if its shape is a function. Raises ValueError."""
    if isinstance(shape, Between) and not shape.least <= value <= shape.most:
        raise ValueError(f"not in valid range [{shape.least}, {shape.most}]")
    if isinstance(shape, tuple) and value not in shape:
        raise ValueError(f"must be one of {', '.join(map(str, shape))}")
    return shape(str(value)) if callable(shape) and not isinstance(shape, type) else value


def _shown(value: object) -> str:
    return json.dumps(value, default=str)[:80]
