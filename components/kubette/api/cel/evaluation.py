"""Pure: turns a checked tree into nested functions that compute its value and count its cost.

Most of the cost is known beforehand: a name, a field and a comparison of numbers cost one unit each. It is summed while
the functions are built, and charged at once where a branch or an iteration begins. The limit is checked where cost can
pile up: in loops, and before calls that have a price.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from kubette.api.cel.checker import Checked
from kubette.api.cel.library import standard
from kubette.api.cel.library.overload import LIST_COST, MAP_COST, OBJECT_COST, Overload, scan
from kubette.api.cel.nodes import Aggregate, Bind, Call, Literal, Loop, Node, Select
from kubette.api.cel.regex import compile_pattern
from kubette.api.cel.values import (
    NO_SUCH_OVERLOAD,
    NONE,
    Constructed,
    CostExceeded,
    EvaluationError,
    Optional,
    equal,
    is_key,
    size_of,
    type_of,
)
from kubette.apimachinery import go_values

COST_MAX = 1_000_000  # for one evaluation of one expression
_CONVERSIONS = frozenset({"bool", "bytes", "double", "duration", "dyn", "int", "string", "timestamp", "type", "uint"})


class Frame:
    """The state of one evaluation. Each loop variable has its own key, so nothing needs restoring after a loop."""

    __slots__ = ("cost", "variables")

    def __init__(self, variables: dict[Any, Any], cost: int = 0) -> None:
        self.variables = variables
        self.cost = cost


Run = Callable[[Frame], Any]
_Scope = Mapping[str, object]


class Step(NamedTuple):
    run: Run
    cost: int  # The caller charges this cost. The step charges any further cost itself.
    is_constant: bool = False
    is_path: bool = False  # a name with fields and indexes: the first unit of its cost is for the path as a whole


def build(checked: Checked) -> Step:
    """Return the function that evaluates a checked expression.

    Raises EvaluationError if a part that is constant fails.
    """
    return _Builder(checked).node(checked.tree, {})


def _constant(value: object) -> Step:
    return Step(lambda _: value, 0, is_constant=True)


def _truth(value: object) -> bool:
    if type(value) is not bool:
        raise EvaluationError(NO_SUCH_OVERLOAD)
    return value


class _Builder(NamedTuple):
    checked: Checked

    def node(self, node: Node, scope: _Scope) -> Step:
        if name := self.checked.variables.get(node):
            return Step(_variable(scope.get(name, name)), 1, is_path=True)
        if named := self.checked.type_names.get(node):
            return _constant(named)
        match node:
            case Select():
                return _select(node, self.node(node.operand, scope), self.checked.keys.get(node, node.field))
            case Call():
                overloads, args = self.checked.calls.get(node, ([], node.args))
                return _call(node.function, overloads, [self.node(one, scope) for one in args])
            case Aggregate():
                keys = [
                    self.node(entry.key, scope) if entry.key else _constant(at) for at, entry in enumerate(node.entries)
                ]
                return _aggregate(node, keys, [self.node(entry.value, scope) for entry in node.entries])
            case Loop():
                slots = {name: object() for name in node.variables}
                inner = {**scope, **slots}
                condition = self.node(node.condition, inner) if node.condition else _constant(True)
                return _loop(
                    node.macro,
                    self.node(node.over, scope),
                    list(slots.values()),
                    condition,
                    self.node(node.body, inner),
                )
            case Bind():
                return _bind(node, self.node(node.value, scope), self.node(node.body, {**scope, node.name: node}))
        assert isinstance(node, Literal)
        return _constant(node.value)


def _variable(slot: object) -> Run:
    def run(frame: Frame) -> object:
        try:
            return frame.variables[slot]
        except KeyError:
            raise EvaluationError(f"no such attribute(s): {slot}") from None

    return run


def _bind(slot: object, value: Step, body: Step) -> Step:
    def run(frame: Frame) -> object:
        frame.variables[slot] = value.run(frame)
        return body.run(frame)

    return Step(run, value.cost + body.cost)


def _refunded(frame: Frame, found: Any) -> Any:
    """Refund the cost of an optional access that found nothing."""
    frame.cost -= found is NONE
    return found


def _select(node: Select, operand: Step, key: str) -> Step:
    holder_of = operand.run

    def get(frame: Frame) -> object:
        holder = holder_of(frame)
        try:
            return holder[key]
        except KeyError:
            raise EvaluationError(f"no such key: {node.field}") from None
        except TypeError:
            return _refunded(frame, standard.index(holder, key))

    def test(frame: Frame) -> bool:
        holder = holder_of(frame)
        return key in holder if type(holder) is dict else standard.find(holder, key).has_value

    def find(frame: Frame) -> object:
        return _refunded(frame, standard.find(holder_of(frame), key))

    cost = operand.cost + (not operand.is_path)
    if node.is_test:
        return Step(test, cost)
    return Step(find if node.is_optional else get, cost + 1, is_path=True)


def _call(function: str, overloads: list[Overload], args: list[Step]) -> Step:
    match function, args:
        case "_&&_" | "_||_", [left, right]:
            return Step(_logical(function == "_||_", left.run, right.run, right.cost), left.cost)
        case "_?_:_", [condition, one, other]:
            return Step(_conditional(condition.run, one, other), condition.cost)
        case "or" | "orValue", [optional, other]:
            return Step(_fallback(overloads[0], optional.run, other), optional.cost)
        case "_==_" | "_!=_", [left, right]:
            return Step(_equality(function == "_==_", left.run, right.run), left.cost + right.cost)
        case "_[_]" | "_[?_]", [container, key]:
            cost = container.cost + (not container.is_path) + key.cost + (not key.is_path)
            return Step(
                lambda frame: _refunded(frame, overloads[0].run(container.run(frame), key.run(frame))),
                cost,
                is_path=True,
            )
        case "@in", [item, items] if (
            items.is_constant and isinstance(known := items.run(Frame({})), list) and all(map(is_key, known))
        ):
            return (
                Step(lambda frame: overloads[0].run(item.run(frame), known), item.cost) if known else _constant(False)
            )
        case "matches" | "find" | "findAll", [_, pattern, *_] if pattern.is_constant and isinstance(
            text := pattern.run(Frame({})), str
        ):
            try:
                compile_pattern(text)
            except ValueError as error:
                raise EvaluationError(str(error)) from None
    if overloads[1:] and (function in _CONVERSIONS or not function[0].isalpha()):
        # Upstream knows the price of these by the overload that the checker has chosen.
        overloads = [replace(one, price=None) for one in overloads]
    run = _dispatch(overloads, [one.run for one in args])
    if function in _CONVERSIONS and args[0].is_constant:
        return _constant(run(Frame({})))
    return Step(run, sum(one.cost for one in args))


def _logical(decisive: bool, left: Run, right: Run, right_cost: int) -> Run:
    """Build `&&` or `||`. Either operand can decide the result, even if the other one fails."""

    def run(frame: Frame) -> bool:
        try:
            if _truth(left(frame)) is decisive:
                return decisive
        except EvaluationError:
            frame.cost += right_cost
            try:
                is_decided = right(frame) is decisive
            except EvaluationError:
                is_decided = False
            if not is_decided:
                raise
            return decisive
        frame.cost += right_cost
        return _truth(right(frame))

    return run


def _conditional(condition: Run, one: Step, other: Step) -> Run:
    def run(frame: Frame) -> object:
        branch = one if _truth(condition(frame)) else other
        frame.cost += branch.cost - branch.is_path
        return branch.run(frame)

    return run


def _fallback(choose: Overload, first: Run, other: Step) -> Run:
    def run(frame: Frame) -> object:
        optional = first(frame)
        if not isinstance(optional, Optional):
            return optional
        if optional.has_value:
            return choose.run(optional, None)
        frame.cost += other.cost
        return other.run(frame)

    return run


def _equality(wanted: bool, left: Run, right: Run) -> Run:
    def run(frame: Frame) -> bool:
        one = left(frame)
        other = right(frame)
        if type(one) is str and type(other) is str:
            frame.cost += (min(len(one), len(other)) + 9) // 10
            return (one == other) is wanted
        frame.cost += scan(min(size_of(one), size_of(other)))
        return equal(one, other) is wanted

    return run


def _dispatch(overloads: list[Overload], args: list[Run]) -> Run:
    """Choose overloads by runtime values instead of checked types, because a nullable `string` may be null."""
    chosen: dict[tuple[type, ...], Overload] = {}

    def run(frame: Frame) -> object:
        given = [one(frame) for one in args]
        classes = tuple(map(type, given))
        overload = chosen.get(classes) or chosen.setdefault(classes, _choose(overloads, given))
        frame.cost += overload.price.actual(*given) if overload.price else 1
        if frame.cost > COST_MAX:
            raise CostExceeded
        return overload.run(*given)

    return run


def _choose(overloads: list[Overload], given: list[Any]) -> Overload:
    found = [type_of(one) for one in given]
    for overload in overloads:
        if all(
            wanted.is_variable or wanted.name == one.name for wanted, one in zip(overload.params, found, strict=True)
        ):
            return overload
    function = overloads[0].function
    if function in _RECEIVERS:
        raise EvaluationError(
            NO_SUCH_OVERLOAD if found[0].name in _RECEIVERS[function].split() else f"{NO_SUCH_OVERLOAD}: {function}"
        )
    if function in ("!_", "@in", "matches", "contains", "startsWith", "endsWith"):
        raise EvaluationError(NO_SUCH_OVERLOAD)
    raise EvaluationError(f"{NO_SUCH_OVERLOAD}: {function}({', '.join(one.full_name for one in found)})")


# Upstream dispatches these functions to their first argument. The listed types reject a call without naming the
# function.
_REFUSE_ANY = "string duration timestamp"
_RECEIVERS = {
    **dict.fromkeys(("_<_", "_<=_", "_>_", "_>=_"), f"{_REFUSE_ANY} int uint double bool bytes"),
    **dict.fromkeys(("_-_", "_*_", "_/_"), f"{_REFUSE_ANY} int uint double"),
    "-_": f"{_REFUSE_ANY} int double bool",
    "size": _REFUSE_ANY,
    "_+_": f"{_REFUSE_ANY} int uint double bytes list",
    "_%_": f"{_REFUSE_ANY} int uint",
}


def _key(value: Any) -> Any:
    if not is_key(value):
        raise EvaluationError(f"unsupported key type: {type_of(value).full_name}")
    return value


def _aggregate(node: Aggregate, keys: list[Step], values: list[Step]) -> Step:
    def run(frame: Frame) -> object:
        made = {}
        for entry, key_step, value_step in zip(node.entries, keys, values, strict=True):
            key = _key(key_step.run(frame))
            value = value_step.run(frame)
            if not entry.is_optional:
                made[key] = value
            elif not isinstance(value, Optional):
                what = f"entry '{key}'" if entry.key else "list element"
                raise EvaluationError(
                    f"cannot initialize optional {what} from non-optional value {go_values.text(value)}"
                )
            elif value.has_value:
                made[key] = value.value
        if node.is_object:
            return Constructed(node.type_name, made)
        return list(made.values()) if node.type_name == "list" else made

    if not node.is_object and all(one.is_constant for one in keys + values):
        return _constant(run(Frame({})))
    return Step(
        run,
        {"list": LIST_COST, "map": MAP_COST}.get(node.type_name, OBJECT_COST) + sum(one.cost for one in keys + values),
    )


def _rounds(frame: Frame, collection: Any, slots: list[object], cost: int) -> Iterator[Any]:
    """Set the loop's variables for each iteration, and yield the value of the first variable."""
    variables = frame.variables
    if not isinstance(collection, list | dict):
        raise EvaluationError(f"got 'types.{type_of(collection).name.capitalize()}', expected iterable type")
    first = slots[0]
    last = slots[-1]
    pairs: Iterable[tuple[Any, Any]] = (
        collection.items() if isinstance(collection, dict) and first is not last else enumerate(collection)
    )
    for key, value in pairs:
        variables[first] = key
        variables[last] = value
        frame.cost += cost
        if frame.cost > COST_MAX:
            raise CostExceeded
        yield variables[first]


def _loop(macro: str, over: Step, slots: list[object], condition: Step, body: Step) -> Step:
    compute = body.run

    def quantify(frame: Frame) -> bool:
        decisive = macro == "exists"
        failure = None
        collection = over.run(frame)
        for done, _ in enumerate(_rounds(frame, collection, slots, body.cost + 3 + decisive), 1):
            try:
                if _truth(compute(frame)) is decisive:
                    # Upstream notices the result only in the next iteration.
                    frame.cost += 2 + decisive if done < len(collection) else 0
                    return decisive
            except EvaluationError as error:
                failure = failure or error
        if failure:
            raise failure
        return not decisive

    def count(frame: Frame) -> bool:
        # Upstream's iterations may cost nothing, because the request's deadline ends them. Nothing can interrupt ours.
        found = sum(_truth(compute(frame)) for _ in _rounds(frame, over.run(frame), slots, body.cost or 1))
        frame.cost += 2 * found + 1
        return found == 1

    def chosen(frame: Frame, cost: int) -> Iterator[tuple[Any, Any]]:
        for key in _rounds(frame, over.run(frame), slots, condition.cost):
            if _truth(condition.run(frame)):
                frame.cost += body.cost + cost
                yield key, compute(frame)
            elif not condition.cost:
                frame.cost += 1

    def merge(frame: Frame) -> dict[Any, Any]:
        made: dict[Any, Any] = {}
        for _, entries in chosen(frame, 2):
            if not isinstance(entries, dict):
                raise EvaluationError(f"{NO_SUCH_OVERLOAD}: cel.@mapInsert(map, {type_of(entries).full_name})")
            for key in entries.keys() & made.keys():
                raise EvaluationError(f"insert failed: key {go_values.text(key)} already exists")
            made |= entries
        return made

    runs: dict[str, Run] = {
        "all": quantify,
        "exists": quantify,
        "exists_one": count,
        "map": lambda frame: [value for _, value in chosen(frame, 2 if body.is_constant else 2 + LIST_COST)],
        "transformMap": lambda frame: dict(chosen(frame, 3)),
        "transformMapEntry": merge,
    }
    return Step(runs[macro], over.cost + 1)
