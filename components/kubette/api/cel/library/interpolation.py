"""Pure: `'%s has %d'.format([…])`, with the numbers of the locale en-US."""

import math
import re
from collections.abc import Iterator
from typing import Any

from kubette.api.cel.library.overload import SCAN, overload, reserve
from kubette.api.cel.library.standard import text_of_bytes
from kubette.api.cel.library.times import Timestamp, duration_text
from kubette.api.cel.types import Type
from kubette.api.cel.values import Duration, EvaluationError, double_text, type_of
from kubette.apimachinery import go_values
from kubette.stdx import go_integers
from kubette.stdx.go_quoting import quoted

_CLAUSE = re.compile(r"%%|%(\.[0-9]*)?(.?)", re.DOTALL)
_BAD_PRECISION = "could not parse formatting clause: error while parsing precision"
_PRECISION_MAX = 999_999
_HEX = ("int uint string bytes", "only integers, byte buffers, and strings can be formatted as hex")
_VERBS = {
    "s": (
        "string bool bytes int uint double map list type duration timestamp null",
        (
            "string clause can only be used on strings, bools, bytes, ints, doubles, maps, lists, types, "
            "durations, and timestamps"
        ),
    ),
    "d": ("int uint", "decimal clause can only be used on integers"),
    "f": ("double string", "fixed-point clause can only be used on doubles"),
    "e": ("double string", "scientific clause can only be used on doubles"),
    "b": ("int uint bool", "only integers and bools can be formatted as binary"),
    "o": ("int uint", "octal clause can only be used on integers"),
    "x": _HEX,
    "X": _HEX,
}
_SUPERSCRIPT = str.maketrans("-0123456789", "⁻⁰¹²³⁴⁵⁶⁷⁸⁹", "+")


def clauses(template: str, argument_count: int) -> Iterator[tuple[str, int]]:
    """Yield the verb and precision for each argument that is used. Raises EvaluationError."""
    for position, clause in enumerate(one for one in _CLAUSE.finditer(template) if one[0] != "%%"):
        precision, verb = clause.groups()
        if position >= argument_count:
            raise EvaluationError(f"index {position} out of range")
        if clause[0] == "%":
            raise EvaluationError("unexpected end of string")
        if not verb:
            raise EvaluationError(f"{_BAD_PRECISION}: could not find end of precision specifier")
        try:
            digits = go_integers.atoi(precision[1:]) if precision else 6
        except ValueError as error:
            raise EvaluationError(f"{_BAD_PRECISION}: error while converting precision to integer: {error}") from None
        if verb not in _VERBS:
            raise EvaluationError(f'could not parse formatting clause: unrecognized formatting clause "{verb}"')
        yield verb, min(digits, _PRECISION_MAX)


def fits(verb: str, given: Type) -> bool:
    return given.is_dynamic or given.name in _VERBS[verb][0].split()


def misfit(verb: str, given: Type) -> str:
    return f"error during formatting: {_VERBS[verb][1]}, was given {Type(given.name).full_name}"


def _plain(value: Any) -> str:
    match value:
        case None:
            return "null"
        case float():
            return double_text(value)
        case bytes():
            return text_of_bytes(value)
        case Duration():
            return duration_text(value)
        case Type():
            return value.full_name
        case list():
            return f"[{', '.join(_bounded(map(_nested, value)))}]"
        case dict():
            return (
                "{"
                + ", ".join(_bounded(f"{_nested(key)}:{_nested(value[key])}" for key in sorted(value, key=_nested)))
                + "}"
            )
    return go_values.text(value)


def _bounded(texts: Iterator[str]) -> Iterator[str]:
    size = 0
    for text in texts:
        size += len(text)
        reserve(size)
        yield text


def _nested(value: Any) -> str:
    """Format a value inside a list or a map, where it is written as a literal."""
    match value:
        case str():
            return quoted(value)
        case bytes():
            return f"b{quoted(_plain(value))}"
        case float():
            return f"{value:.6f}" if math.isfinite(value) else quoted(_plain(value))
        case Duration() | Timestamp():
            return f'{value.cel_type}("{_plain(value)}")'
    if not fits("s", type_of(value)):
        raise EvaluationError(f"error during formatting: no formatting function for {type_of(value)}")
    return _plain(value)


def _decimal(verb: str, precision: int, value: float) -> str:
    if not math.isfinite(value):
        return "NaN" if math.isnan(value) else "∞" if value > 0 else "-∞"
    if verb == "f":
        return f"{value:,.{precision}f}"
    mantissa, _, exponent = f"{value:e}".partition("e")
    # Upstream uses the precision as the width.
    return f"{mantissa}×10{exponent.translate(_SUPERSCRIPT)}".rjust(precision)


def _written(verb: str, precision: int, value: Any) -> str:
    if not fits(verb, type_of(value)) or (
        verb in "fe" and isinstance(value, str) and value not in ("NaN", "Infinity", "-Infinity")
    ):
        raise EvaluationError(misfit(verb, type_of(value)))
    if verb == "s":
        return _plain(value)
    if verb in "fe":
        return _decimal(verb, precision, float(value))
    if isinstance(value, str | bytes):
        digits = (value.encode() if isinstance(value, str) else value).hex()
        return digits.upper() if verb == "X" else digits
    return format(value, verb)


def _format(template: str, args: list[Any]) -> str:
    texts = _bounded(
        _written(verb, precision, args[at]) for at, (verb, precision) in enumerate(clauses(template, len(args)))
    )
    return _CLAUSE.sub(lambda clause: "%" if clause[0] == "%%" else next(texts), template)


OVERLOADS = [overload(".format(string, list(dyn)) string", _format, SCAN)]
