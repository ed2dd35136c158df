"""Pure: CEL's operators, conversions and optional values."""

import math
import operator
import re
from collections.abc import Callable, Iterator
from typing import Any

from kubette.api.cel import values
from kubette.api.cel.library.overload import UNKNOWN, Operand, Overload, Price, by_size, overload, reserve, scan
from kubette.api.cel.values import NONE, EvaluationError, Optional, UnorderedList, checked_int, checked_uint, size_of
from kubette.apimachinery import go_values
from kubette.stdx import go_booleans, go_integers

_NUMBERS = ("int", "uint", "double")
_SMALL_TYPES = ("net.", "kubernetes.Quantity", "kubernetes.Semver", "kubernetes.authorization.")


def find(container: Any, key: Any) -> Optional:
    """Evaluate `container[?key]`."""
    if isinstance(container, Optional):
        container = container.value
    if not values.is_key(key):
        raise EvaluationError(f"invalid qualifier type: {go_values.TYPES.get(type(key)) or values.type_of(key)}")
    if isinstance(container, dict):
        return Optional(container[key]) if key in container else NONE
    if not isinstance(container, list):
        return NONE
    if isinstance(key, bool) or not isinstance(key, int | float):
        raise EvaluationError(f"unsupported index type '{values.type_of(key).full_name}' in list")
    if isinstance(key, float) and not key.is_integer():
        raise EvaluationError(f"unsupported index value {values.double_text(key)} in list")
    return Optional(container[int(key)]) if 0 <= key < len(container) else NONE


def index(container: Any, key: Any) -> Any:
    """Evaluate `container[key]`."""
    found = find(container, key)
    if isinstance(container, Optional):
        return found
    if not found.has_value:
        raise EvaluationError(
            f"{'index out of bounds' if isinstance(container, list) else 'no such key'}: {go_values.text(key)}"
        )
    return found.value


def _quotient(dividend: int, divisor: int) -> int:
    if divisor == 0:
        raise EvaluationError("division by zero")
    return abs(dividend) // abs(divisor) * (1 if (dividend < 0) == (divisor < 0) else -1)


def _remainder(dividend: int, divisor: int) -> int:
    if divisor == 0:
        raise EvaluationError("modulus by zero")
    if divisor == -1:
        checked_int(-dividend)
    return dividend - divisor * _quotient(dividend, divisor)


def _concatenate(one: Any, other: Any) -> Any:
    reserve(len(one) + len(other))
    return (
        UnorderedList(list(one.by_identity(one + other).values()), one.keys)
        if isinstance(one, UnorderedList)
        else one + other
    )


def _of_numbers(compare: Callable[[Any, Any], bool]) -> Callable[[Any, Any], bool]:
    def run(one: float, other: float) -> bool:
        if math.isnan(one) or math.isnan(other):
            raise EvaluationError("NaN values cannot be ordered")
        return compare(one, other)

    return run


def _worst_equality(one: Operand, other: Operand) -> int:
    if one.type == other.type:
        if one.type.name.startswith(_SMALL_TYPES):
            return 1
        if one.type.name == "kubernetes.NamedFormat":
            return scan(64)
        if one.type.name == "kubernetes.URL":
            return 1 if other.size == UNKNOWN else scan(other.size)
    return scan(min(one.size, other.size))


def _operators() -> Iterator[Overload]:
    shorter = Price(
        lambda one, other: scan(min(size_of(one), size_of(other))), lambda one, other: scan(min(one.size, other.size))
    )
    yield overload("_?_:_(bool, A, A) A", lambda condition, one, other: one if condition else other)
    yield overload("!_(bool) bool", operator.not_)
    yield overload("_==_(A, A) bool", values.equal, Price(shorter.actual, _worst_equality))
    yield overload("_!=_(A, A) bool", lambda one, other: not values.equal(one, other), shorter)
    for sign, compare in (("<", operator.lt), ("<=", operator.le), (">", operator.gt), (">=", operator.ge)):
        yield from (
            overload(f"_{sign}_({one}, {other}) bool", _of_numbers(compare)) for one in _NUMBERS for other in _NUMBERS
        )
        yield from (overload(f"_{sign}_({one}, {one}) bool", compare) for one in ("bool", "timestamp", "duration"))
        yield from (overload(f"_{sign}_({one}, {one}) bool", compare, shorter) for one in ("string", "bytes"))
    for sign, compute in (
        ("+", operator.add),
        ("-", operator.sub),
        ("*", operator.mul),
        ("/", _quotient),
        ("%", _remainder),
    ):
        yield overload(f"_{sign}_(int, int) int", lambda one, other, compute=compute: checked_int(compute(one, other)))
        yield overload(
            f"_{sign}_(uint, uint) uint", lambda one, other, compute=compute: checked_uint(compute(one, other))
        )
        if sign in "+-*":
            yield overload(f"_{sign}_(double, double) double", compute)
    yield overload(
        "_/_(double, double) double", lambda one, other: one / other if other else one * math.copysign(math.inf, other)
    )
    yield overload("-_(int) int", lambda value: checked_int(-value))
    yield overload("-_(double) double", operator.neg)
    both = by_size(lambda one, other: scan(one + other), lambda one, other: one.size + other.size)
    yield from (overload(f"_+_({one}, {one}) {one}", _concatenate, both) for one in ("string", "bytes"))
    yield overload("_+_(list(A), list(A)) list(A)", _concatenate, by_size(lambda *_: 1, both.result_size))
    yield overload(
        "@in(A, list(A)) bool", lambda item, items: values.contains(items, item), by_size(lambda _, items: items)
    )
    yield overload("@in(A, map(A, B)) bool", lambda key, entries: values.is_key(key) and key in entries)
    for container, key in (("list(V)", "int"), ("map(K, V)", "K")):
        yield overload(f"_[_]({container}, {key}) V", index)
        yield overload(f"_[_](optional_type({container}), {key}) optional_type(V)", index)
        yield overload(f"_[?_]({container}, {key}) optional_type(V)", find)
        yield overload(f"_[?_](optional_type({container}), {key}) optional_type(V)", find)
    yield from (
        overload(f"{dot}size({one}) int", len)
        for dot in ("", ".")
        for one in ("string", "bytes", "list(A)", "map(A, B)")
    )


def unconvertible(type_name: str) -> EvaluationError:
    return EvaluationError(f"type conversion error from 'string' to '{type_name}'")


def _int_of_text(text: str) -> int:
    number = go_integers.int_or_none(text)
    if number is None:
        raise unconvertible("int")
    return number


def _uint_of_text(text: str) -> int:
    number = go_integers.uint_or_none(text)
    if number is None:
        raise unconvertible("uint")
    return values.Uint(number)


def _double_of_text(text: str) -> float:
    found = re.fullmatch(
        r"[+-]?(?:(\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?|inf|infinity)|nan", text, re.IGNORECASE | re.ASCII
    )
    if not found or (found[1] and math.isinf(float(text))):
        raise unconvertible("double")
    return float(text)


def _bool_of_text(text: str) -> bool:
    if text not in go_booleans.WORDS:
        raise unconvertible("bool")
    return go_booleans.WORDS[text]


def text_of_bytes(raw: bytes) -> str:
    try:
        return raw.decode()
    except UnicodeDecodeError:
        raise EvaluationError("invalid UTF-8 in bytes, cannot convert to string") from None


def _conversions() -> Iterator[Overload]:
    yield from (
        overload(f"{one}({one}) {one}", lambda value: value)
        for one in (*_NUMBERS, "bool", "string", "bytes", "timestamp", "duration")
    )
    yield overload("dyn(A) dyn", lambda value: value)
    yield overload("type(A) type(A)", values.type_of)
    yield overload("int(uint) int", lambda value: checked_int(int(value)))
    yield overload("int(double) int", lambda value: checked_int(int(value) if abs(value) < 2**63 else 2**63))
    yield overload("int(string) int", _int_of_text)
    yield overload("uint(int) uint", checked_uint)
    yield overload("uint(double) uint", lambda value: checked_uint(int(value) if 0 <= value < math.inf else -1))
    yield overload("uint(string) uint", _uint_of_text)
    yield from (overload(f"double({one}) double", float) for one in ("int", "uint"))
    yield overload("double(string) double", _double_of_text)
    yield overload("bool(string) bool", _bool_of_text)
    yield from (overload(f"string({one}) string", go_values.text) for one in ("bool", "int", "uint"))
    yield overload("string(double) string", values.double_text)
    yield overload("string(bytes) string", text_of_bytes, by_size(scan, lambda raw: raw.size))
    yield overload("bytes(string) bytes", str.encode, by_size(scan, lambda text: text.size * 4))


def _value(optional: Optional) -> Any:
    if not optional.has_value:
        raise EvaluationError("optional.none() dereference")
    return optional.value


def _present(items: list[Any]) -> list[Any]:
    if not all(isinstance(item, Optional) for item in items):
        raise EvaluationError(values.NO_SUCH_OVERLOAD)
    return [item.value for item in items if item.has_value]


def _optionals() -> Iterator[Overload]:
    yield overload("optional.of(V) optional_type(V)", Optional)
    yield overload("optional.ofNonZeroValue(V) optional_type(V)", lambda value: Optional(value) if value else NONE)
    yield overload("optional.none() optional_type(V)", lambda: NONE)
    yield overload(".value(optional_type(V)) V", _value)
    yield overload(".hasValue(optional_type(V)) bool", lambda optional: optional.has_value)
    yield overload(
        ".or(optional_type(V), optional_type(V)) optional_type(V)", lambda one, other: one if one.has_value else other
    )
    yield overload(".orValue(optional_type(V), V) V", lambda one, other: one.value if one.has_value else other)
    yield overload(".first(list(V)) optional_type(V)", lambda items: find(items, 0))
    yield overload(".last(list(V)) optional_type(V)", lambda items: find(items, len(items) - 1))
    yield from (
        overload(f"{name}(list(optional_type(V))) list(V)", _present) for name in ("optional.unwrap", ".unwrapOpt")
    )


OVERLOADS = [*_operators(), *_conversions(), *_optionals()]
