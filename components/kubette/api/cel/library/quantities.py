"""Pure: `quantity('1.5Gi')`."""

import re
from dataclasses import dataclass, field
from typing import ClassVar

from kubette.api.cel.library.overload import SCAN, comparisons, overload, succeeds
from kubette.api.cel.values import INT_MAX, EvaluationError
from kubette.apimachinery import quantity

_NANO = 10**9


@dataclass(frozen=True, slots=True, order=True)
class Amount:
    cel_type: ClassVar[str] = "kubernetes.Quantity"
    nanos: int
    # Upstream decides by the spelling: 1.5k is an integer, but 1000m, 1.0 and 1.5Gi are not.
    is_written_whole: bool = field(compare=False)


def parse(text: str) -> Amount:
    try:
        parsed = quantity.parse(text)
    except ValueError as error:
        raise EvaluationError(str(error)) from None
    suffix = text.lstrip("+-.0123456789")
    whole, _, fraction = text.removesuffix(suffix).lstrip("+-0").partition(".")
    if parsed.format == quantity.BINARY_SI:
        return Amount(parsed.nanos, not fraction and len(whole) + 3 * " KMGTPE".index(suffix[0]) < 15)
    last_digit = quantity.parse(re.sub(r"0$", "1", f"0.{'0' * len(fraction)}".rstrip(".")) + suffix)
    return Amount(parsed.nanos, last_digit.nanos >= _NANO and len(whole + fraction) <= 18)


def _as_integer(amount: Amount) -> int:
    if not amount.is_written_whole or abs(amount.nanos) >= INT_MAX * _NANO:
        raise EvaluationError("cannot convert value to integer")
    return amount.nanos // _NANO


def _add(one: Amount, other: Amount | int, sign: int = 1) -> Amount:
    if isinstance(other, int):
        other = Amount(other * _NANO, is_written_whole=True)
    return Amount(one.nanos + sign * other.nanos, one.is_written_whole and other.is_written_whole)


_TYPE = Amount.cel_type
OVERLOADS = [
    overload(f"quantity(string) {_TYPE}", parse, SCAN),
    overload("isQuantity(string) bool", succeeds(parse), SCAN),
    overload(f"sign({_TYPE}) int", lambda amount: (amount.nanos > 0) - (amount.nanos < 0)),
    overload(f".asApproximateFloat({_TYPE}) double", lambda amount: amount.nanos / _NANO),
    overload(f".asInteger({_TYPE}) int", _as_integer),
    overload(f".isInteger({_TYPE}) bool", succeeds(_as_integer)),
    *(overload(f".add({_TYPE}, {other}) {_TYPE}", _add) for other in (_TYPE, "int")),
    *(overload(f".sub({_TYPE}, {other}) {_TYPE}", lambda one, less: _add(one, less, -1)) for other in (_TYPE, "int")),
    *comparisons(_TYPE),
]
