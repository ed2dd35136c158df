"""Pure: functions of lists: Kubernetes' own, sets, and cel-go's extension in version 3."""

from collections.abc import Callable, Iterable
from functools import partial
from itertools import pairwise
from typing import Any

from kubette.api.cel import values
from kubette.api.cel.library.overload import LIST_COST, UNKNOWN, Operand, Price, by_size, overload, reserve, scan
from kubette.api.cel.values import NO_SUCH_OVERLOAD, Duration, EvaluationError, contains, equal, type_of

_ORDERED = ("int", "uint", "double", "bool", "duration", "timestamp", "string", "bytes")
_SUMS: dict[str, Callable[[list[Any]], Any]] = {
    "int": lambda items: values.checked_int(sum(items)),
    "uint": lambda items: values.checked_uint(sum(items)),
    "double": lambda items: sum(items, 0.0),
    "duration": lambda items: Duration(values.checked_int(sum(item.nanos for item in items))),
}


def _type_names(items: list[object]) -> set[str]:
    one_of_each_type = {type(item): item for item in items}
    return {type_of(item).name for item in one_of_each_type.values()}


def _comparable(items: list[Any]) -> list[Any]:
    names = _type_names(items)
    if names <= {"int", "uint", "double"} or (len(names) == 1 and names <= set(_ORDERED)):
        return items
    raise EvaluationError(NO_SUCH_OVERLOAD)


def _extreme(pick: Callable[[list[Any]], Any], items: list[Any]) -> Any:
    if not items:
        raise EvaluationError(f"{pick.__name__} called on empty list")
    return pick(_comparable(items))


def _sum(declared: str, items: list[Any]) -> Any:
    name, *others = _type_names(items) or {declared}
    if others or name not in _SUMS:
        raise EvaluationError(NO_SUCH_OVERLOAD if others else f"{NO_SUCH_OVERLOAD}: sum(list)")
    return _SUMS[name](items)


def _position(items: list[object], wanted: object, order: Iterable[int]) -> int:
    return next((at for at in order if equal(items[at], wanted)), -1)


def _has_all(items: list[object], wanted: list[object]) -> bool:
    return all(contains(items, one) for one in wanted)


def _walk_cost(value: Any, *_: Any) -> int:
    if isinstance(value, str | bytes):
        return len(value) // 10
    if isinstance(value, dict):
        return _walk_cost([*value, *value.values()])
    return sum(map(_walk_cost, value)) if isinstance(value, list) else 1


def _worst_walk(items: Operand, *_: Operand) -> int:
    if not items.type.params:
        return scan(items.size)
    return items.size * (1 + (scan(items.item_size) if items.type.params[0].name in ("string", "bytes") else 0))


def _worst_inclusion(held: Operand, *_: Operand) -> int:
    return _worst_walk(held) if held.type.name == "list" else held.size


_WALK = Price(_walk_cost, _worst_walk)
_PAIRS = by_size(lambda one, other: 1 + one * other)


def _is_sorted(items: list[object]) -> bool:
    return not any(one > following for one, following in pairwise(_comparable(items)))


OVERLOADS = [
    *(overload(f".isSorted(list({one})) bool", _is_sorted, _WALK) for one in _ORDERED),
    *(overload(f".min(list({one})) {one}", partial(_extreme, min), _WALK) for one in _ORDERED),
    *(overload(f".max(list({one})) {one}", partial(_extreme, max), _WALK) for one in _ORDERED),
    *(overload(f".sum(list({one})) {one}", partial(_sum, one), _WALK) for one in _SUMS),
    overload(".indexOf(list(A), A) int", lambda items, wanted: _position(items, wanted, range(len(items))), _WALK),
    overload(
        ".lastIndexOf(list(A), A) int",
        lambda items, wanted: _position(items, wanted, reversed(range(len(items)))),
        _WALK,
    ),
    overload("sets.contains(list(T), list(T)) bool", _has_all, _PAIRS),
    overload(
        "sets.intersects(list(T), list(T)) bool", lambda one, other: any(contains(other, item) for item in one), _PAIRS
    ),
    overload(
        "sets.equivalent(list(T), list(T)) bool",
        lambda a, b: _has_all(a, b) and _has_all(b, a),
        by_size(lambda a, b: 1 + 2 * a * b),
    ),
]


def _includes(held: object, wanted: object) -> bool:
    """Treat a single value as a list of one, because a device's attribute may be either."""
    return any(equal(one, wanted) for one in (held if isinstance(held, list) else [held]))


INCLUDES = [overload(".includes(dyn, dyn) bool", _includes, Price(_walk_cost, _worst_inclusion))]


def _slice(items: list[object], start: int, end: int) -> list[object]:
    if start < 0 or end < 0:
        raise EvaluationError(f"cannot slice({start}, {end}), negative indexes not supported")
    if start > end:
        raise EvaluationError(f"cannot slice({start}, {end}), start index must be less than or equal to end index")
    if end > len(items):
        raise EvaluationError(f"cannot slice({start}, {end}), list is length {len(items)}")
    return items[start:end]


def _flatten(items: list[object], depth: int = 1) -> list[object]:
    if depth < 0:
        raise EvaluationError("level must be non-negative")
    flat: list[Any] = []
    for item in items:
        flat += _flatten(item, depth - 1) if depth and isinstance(item, list) else [item]
        reserve(len(flat))
    return flat


def _sort_by(items: list[Any], keys: list[Any]) -> list[Any]:
    if keys and type_of(keys[0]).name not in _ORDERED:
        raise EvaluationError("list elements must be comparable")
    if len(_type_names(keys)) > 1:
        raise EvaluationError("list elements must have the same type")
    return [items[at] for at in sorted(range(len(items)), key=keys.__getitem__)]


def _distinct(items: list[object]) -> list[object]:
    seen: list[Any] = []
    for item in items:
        if not contains(seen, item):
            seen.append(item)
    return seen


def _known(number: Operand, otherwise: int) -> int:
    return otherwise if number.literal is None else max(int(number.literal), 0)


def _new_list(steps: Callable[..., int], steps_max: Callable[..., int], factor: float = 1) -> Price:
    return Price(
        lambda *args: int(max(steps(*args), 0) * factor) + 1 + LIST_COST,
        lambda *args: int(steps_max(*args) * factor) + 1 + LIST_COST,
        steps_max,
    )


def _each_with_each(item_type: str = "") -> Price:
    return _new_list(
        lambda *args: len(args[-1]) ** 2,
        lambda *args: args[-1].size ** 2,
        2.1 if item_type in ("string", "bytes") else 2,
    )


_EACH = _new_list(len, lambda items: items.size)
_SLICE = _new_list(
    lambda items, start, end: len(items[start:end]),
    lambda items, start, end: (_known(end, items.size) - _known(start, 0)) % 2**64,
)
_LEVELS = _new_list(lambda items, depth: len(items) * depth, lambda items, depth: items.size * _known(depth, UNKNOWN))

EXTENSION = [
    overload(".slice(list(T), int, int) list(T)", _slice, _SLICE),
    overload(".flatten(list(list(T))) list(T)", _flatten, _EACH),
    overload(".flatten(list(dyn), int) list(dyn)", _flatten, _LEVELS),
    overload(".reverse(list(T)) list(T)", lambda items: items[::-1], _EACH),
    overload(".distinct(list(T)) list(T)", _distinct, _each_with_each()),
    overload(
        "lists.range(int) list(int)",
        lambda count: list(range(count)),
        _new_list(int, lambda count: _known(count, UNKNOWN)),
    ),
    *(
        overload(f".sort(list({one})) list({one})", lambda items: _sort_by(items, items), _each_with_each(one))
        for one in _ORDERED
    ),
    *(
        overload(f".@sortByAssociatedKeys(list(T), list({one})) list(T)", _sort_by, _each_with_each(one))
        for one in _ORDERED
    ),
]
