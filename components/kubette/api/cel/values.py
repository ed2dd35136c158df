"""Pure: the values of a running expression.

JSON values use Python's own types, so an object needs no conversion. This module defines the other values.
"""

import json
import math
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, ClassVar

from kubette.api.cel.types import OPTIONAL, Type

INT_MIN = -(2**63)
INT_MAX = 2**63 - 1
UINT_MAX = 2**64 - 1
NO_SUCH_OVERLOAD = "no such overload"


class EvaluationError(Exception):
    """CEL's error value. `||`, `&&`, `all` and `exists` may still produce a result despite it."""


class CostExceeded(Exception):
    """The cost limit was exceeded. No enclosing operator can absorb this error."""

    def __init__(self) -> None:
        super().__init__("operation cancelled: actual cost limit exceeded")


class Uint(int):
    cel_type = "uint"


@dataclass(frozen=True, slots=True, order=True)
class Duration:
    cel_type: ClassVar[str] = "duration"
    nanos: int

    def __bool__(self) -> bool:
        return self.nanos != 0


@dataclass(frozen=True, slots=True)
class Optional:
    cel_type: ClassVar[str] = OPTIONAL
    value: Any
    has_value: bool = True


NONE = Optional(None, has_value=False)


class UnorderedList(list[Any]):
    """A list of x-kubernetes-list-type `map`, or `set` if it has no keys. Comparison ignores order, and `+` merges."""

    cel_type = "list"

    def __init__(self, items: list[Any], keys: list[str]) -> None:
        super().__init__(items)
        self.keys = keys

    def by_identity(self, items: list[Any]) -> dict[str, Any]:
        return {identity(item, self.keys): item for item in items}


def identity(item: Any, keys: list[str]) -> str:
    """Return a string that identifies an item within its list."""
    if keys and isinstance(item, dict):
        return repr([item.get(key) for key in keys])
    return (
        json.dumps(item, sort_keys=True, default=repr)
        if isinstance(item, dict) and all(type(key) is str for key in item)
        else repr(item)
    )


class Constructed(dict[str, Any]):
    """An object that an expression has built, as in `Object.spec{replicas: 1}`."""

    def __init__(self, cel_type: str, fields: dict[str, Any]) -> None:
        super().__init__(fields)
        self.cel_type = cel_type


_TYPE_NAMES = {
    bool: "bool",
    int: "int",
    float: "double",
    str: "string",
    bytes: "bytes",
    list: "list",
    dict: "map",
    type(None): "null",
    Type: "type",
}


def type_of(value: Any) -> Type:
    return Type(
        _TYPE_NAMES.get(type(value))
        or getattr(value, "cel_type", "")
        or next(n for c, n in _TYPE_NAMES.items() if isinstance(value, c))
    )


def equal(one: Any, other: Any) -> bool:
    """Compare like `==`, except that a number never equals a boolean and unordered lists ignore their order."""
    if isinstance(one, dict):
        return (
            isinstance(other, dict)
            and len(one) == len(other)
            and all(key in other and equal(value, other[key]) for key, value in one.items())
        )
    if isinstance(one, list):
        if not isinstance(other, list) or len(one) != len(other):
            return False
        return (
            equal(one.by_identity(one), one.by_identity(other))
            if isinstance(one, UnorderedList)
            else all(map(equal, one, other))
        )
    if isinstance(one, Optional):
        return isinstance(other, Optional) and one.has_value == other.has_value and equal(one.value, other.value)
    return bool(one == other) and (type(one) is bool) == (type(other) is bool)


def contains(items: list[object], wanted: object) -> bool:
    return wanted in items if type(wanted) is str else any(equal(wanted, item) for item in items)


def is_key(value: object) -> bool:
    return isinstance(value, (str, int, float))


def size_of(value: Any) -> int:
    """Return the size of a value for the calculation of costs."""
    if isinstance(value, (str, list, dict, bytes)):
        return len(value)
    return size_of(value.value) if isinstance(value, Optional) else 1


def checked_int(value: int) -> int:
    if not INT_MIN <= value <= INT_MAX:
        raise EvaluationError("integer overflow")
    return value


def checked_uint(value: int) -> Uint:
    if not 0 <= value <= UINT_MAX:
        raise EvaluationError("unsigned integer overflow")
    return Uint(value)


def double_text(value: float) -> str:
    """Format a float like Go's `%g`."""
    if not math.isfinite(value):
        return "NaN" if math.isnan(value) else "+Inf" if value > 0 else "-Inf"
    shortest = Decimal(repr(value)).normalize()
    exponent = shortest.adjusted()
    return f"{shortest:f}" if -4 <= exponent < 6 else f"{shortest.scaleb(-exponent):f}e{exponent:+03d}"
