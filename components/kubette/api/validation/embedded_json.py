"""Pure: decodes the JSON in an annotation or a Secret, as Go decodes into a struct.

A shape is a Python type for a scalar, a list with the shape of its items, or a dict with the shapes of its fields.
"""

import json
from typing import Any

from kubette.apimachinery import go_json, go_values


def decode(text: str, shape: object, go_type: str) -> Any:
    """Return the known fields, whose names may have any case. Raises ValueError."""
    if fault := go_json.fault(text):
        raise ValueError(fault)
    return _fitted(json.loads(text), shape, go_type)


def _fitted(value: Any, shape: Any, go_type: str) -> Any:
    wanted = shape if isinstance(shape, type) else type(shape)
    if value is None:
        return wanted()
    if type(value) is not wanted:
        raise ValueError(f"json: cannot unmarshal {go_values.kind(value)} into Go value of type {go_type}")
    if isinstance(value, list):
        return [_fitted(item, shape[0], go_type.removeprefix("[]")) for item in value]
    if isinstance(value, dict):
        given = {name.lower(): item for name, item in value.items() if item is not None}
        return {name: _fitted(given[name.lower()], shape[name], go_type) for name in shape if name.lower() in given}
    return value
