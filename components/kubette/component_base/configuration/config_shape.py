"""Pure: whether a configuration file has the fields and types that it may have.

A shape is written as the document is: `{"steps": [{"name": str, "timeout": duration}]}`. `{str: X}` is a map, a tuple
lists the words that may stand there, and a function reads a text and raises ValueError for a bad one.
"""

import json
from dataclasses import dataclass
from typing import Any

from kubette.component_base.cli import flags

_WORDS = {
    str: "a string",
    int: "an integer",
    float: "a number",
    bool: "true or false",
    dict: "a mapping",
    list: "a list",
}


class ShapeError(ValueError):
    """Names the field."""


@dataclass(frozen=True, slots=True)
class Required:
    shape: Any


@dataclass(frozen=True, slots=True)
class Between:
    """A number of the type of `least`."""

    least: float
    most: float = 2**31 - 1


def duration(text: str) -> float:
    """In seconds."""
    if (seconds := flags.parse_duration(text)) < 0:
        raise ValueError("must not be negative")
    return seconds


def decode(value: Any, shape: Any, path: str = "") -> Any:
    """The value without its nulls, and with its texts read. Raises ShapeError."""
    match shape:
        case Required():
            return decode(value, shape.shape, path)
        case type():
            if type(value) is not shape and (shape, type(value)) != (float, int):
                raise ShapeError(f"{path or 'the document'}: Invalid value: {_shown(value)}: must be {_WORDS[shape]}")
        case Between():
            if not shape.least <= decode(value, type(shape.least), path) <= shape.most:
                raise ShapeError(f"{path}: Invalid value: {value}: not in valid range [{shape.least}, {shape.most}]")
        case tuple():
            if value not in shape:
                raise ShapeError(
                    f"{path}: Unsupported value: {_shown(value)}: supported values: {', '.join(map(_shown, shape))}"
                )
        case list():
            return [decode(item, shape[0], f"{path}[{index}]") for index, item in enumerate(decode(value, list, path))]
        case dict():
            return _fields(decode(value, dict, path), shape, f"{path}." if path else "")
        case _:
            text = str(value) if type(value) in (int, float) else decode(value, str, path)
            try:
                return shape(text)
            except ValueError as error:
                raise ShapeError(f"{path}: Invalid value: {_shown(value)}: {error}") from None
    return value


def _fields(given: dict[str, Any], shape: dict[Any, Any], prefix: str) -> dict[str, Any]:
    if str not in shape and (unknown := [f'unknown field "{prefix}{name}"' for name in given if name not in shape]):
        raise ShapeError(f"strict decoding error: {', '.join(unknown)}")
    for name, inner in shape.items():
        if isinstance(inner, Required) and given.get(name) in (None, "", []):
            raise ShapeError(f"{prefix}{name}: Required value")
    return {
        name: decode(value, shape.get(name, shape.get(str)), f"{prefix}{name}")
        for name, value in given.items()
        if value is not None
    }


def _shown(value: Any) -> str:
    return json.dumps(value, default=str)[:80]
