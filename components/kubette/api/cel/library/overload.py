"""Pure: one form of a function: its signature, what it does, and what it costs in cel-go's units."""

import math
import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, NamedTuple

from kubette.api.cel import types
from kubette.api.cel.types import Type
from kubette.api.cel.values import UINT_MAX, CostExceeded, EvaluationError, size_of

UNKNOWN = UINT_MAX  # a size or a cost without a bound
# The costs of creating a list, a map and an object.
LIST_COST = 10
MAP_COST = 30
OBJECT_COST = 40
_RESULT_SIZE_MAX = 10_000_000


class Operand(NamedTuple):
    """The facts about an argument that are known before evaluation."""

    type: Type
    size: int
    item_size: int
    literal: Any


@dataclass(frozen=True, slots=True)
class Price:
    actual: Callable[..., int]  # called with the arguments
    worst: Callable[..., int]  # called with the arguments' Operands
    result_size: Callable[..., int] | None = None  # called with the arguments' Operands


@dataclass(frozen=True, slots=True)
class Overload:
    function: str
    is_member: bool
    params: tuple[Type, ...]
    result: Type
    run: Callable[..., Any]
    price: Price | None  # None means a cost of one unit.


def overload(signature: str, run: Callable[..., object], price: Price | None = None) -> Overload:
    """Parse a signature like `size(list(A)) int`. A leading dot makes the first argument the receiver."""
    parts = re.fullmatch(r"(\.?)([^(]+)\((.*)\) (.+)", signature)
    assert parts, signature
    return Overload(parts[2], bool(parts[1]), types.read(parts[3]), types.read(parts[4])[0], run, price)


def scan(size: int, times: int = 1) -> int:
    """Return the cost of scanning a string. Floating-point rounding is part of that cost."""
    return math.ceil(size * times * 0.1)


def by_size(cost: Callable[..., int], result_size: Callable[..., int] | None = None) -> Price:
    """Return a price that depends on the sizes of the arguments alone."""
    return Price(
        lambda *args: cost(*map(size_of, args)), lambda *operands: cost(*(one.size for one in operands)), result_size
    )


SCAN = by_size(lambda size, *_: scan(size))
COPY = by_size(lambda size, *_: scan(size), lambda text, *_: text.size)


def reserve(size: int) -> None:
    """Raise CostExceeded if a result would be too large.

    Call this before building a result whose cost does not grow with its size. Otherwise a cheap call could fill the
    memory.
    """
    if size > _RESULT_SIZE_MAX:
        raise CostExceeded


def succeeds(parse: Callable[..., object]) -> Callable[..., bool]:
    """Turn a parser such as `ip` into a predicate such as `isIP`."""

    def run(*args: object) -> bool:
        try:
            parse(*args)
        except EvaluationError:
            return False
        return True

    return run


def comparisons(type_name: str) -> list[Overload]:
    return [
        overload(f".isGreaterThan({type_name}, {type_name}) bool", lambda one, other: one > other),
        overload(f".isLessThan({type_name}, {type_name}) bool", lambda one, other: one < other),
        overload(f".compareTo({type_name}, {type_name}) int", lambda one, other: (one > other) - (one < other)),
    ]
