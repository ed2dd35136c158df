"""Pure: the most that an expression can cost, given the largest values that its variable's type allows.

The estimate decides whether a definition is accepted, and appears in the error. So it matches upstream's exactly, even
where that is too low (the keys of a map count as empty) or too high (the result of `string(1)` is unbounded).
"""

from collections.abc import Mapping
from typing import NamedTuple

from kubette.api.cel.checker import Checked
from kubette.api.cel.library.overload import LIST_COST, MAP_COST, OBJECT_COST, UNKNOWN, Operand
from kubette.api.cel.nodes import OPTIONAL_TARGET, Aggregate, Bind, Call, Literal, Loop, Node, Select
from kubette.api.cel.types import OPTIONAL, Type
from kubette.api.cel.values import size_of
from kubette.api.changes import Change
from kubette.api.releases import NEWEST_MINOR

_BOUNDS_URL_PARTS = Change(38)
# How many times as long as its URL a part can be.
_URL_PARTS = {"getScheme": 1, "getHost": 1, "getHostname": 1, "getPort": 1, "getEscapedPath": 3, "getQuery": 1}
_SCALARS = ("bool", "int", "uint", "double", "duration", "timestamp")
# The fixed cost of each expanded macro, and its cost per iteration.
_LOOP_COSTS = {
    "all": (1, 3),
    "exists": (1, 4),
    "exists_one": (2, 2),
    "map": (1 + LIST_COST, 2 + LIST_COST),
    "transformMap": (1 + MAP_COST, 3),
    "transformMapEntry": (1 + MAP_COST, 2),
}


class _Worst(NamedTuple):
    cost: int
    size: int | None = None
    path: tuple[str, ...] = ()  # from a variable to this value
    entries: tuple[int, int] | None = None  # the largest key and value of a collection that the expression has made

    @property
    def bound(self) -> int:
        return UNKNOWN if self.size is None else self.size


_Scope = Mapping[str, _Worst]


def worst_cost(checked: Checked, root: Type, root_name: str = "", minor: int = NEWEST_MINOR) -> int:
    """Estimate the worst-case cost. Without `root_name`, every path starts at `root`, as in the rules of a schema."""
    return _Estimate(checked, root, root_name, minor).node(checked.tree, {}).cost


def _wider(one: _Worst, other: _Worst) -> tuple[int, int] | None:
    return (
        (max(one.entries[0], other.entries[0]), max(one.entries[1], other.entries[1]))
        if one.entries and other.entries
        else None
    )


class _Estimate(NamedTuple):
    checked: Checked
    root: Type
    root_name: str
    minor: int

    def node(self, node: Node, scope: _Scope) -> _Worst:
        cost, size, path, entries = self._by_kind(node, scope)
        if size is None:
            size = self._declared_size(path)
        found = self.checked.types[node]
        if size is None and (found.params[0] if found.name == OPTIONAL else found).name in _SCALARS:
            size = 1
        return _Worst(min(cost, UNKNOWN), size and min(size, UNKNOWN), path, entries)

    def _declared_size(self, path: tuple[str, ...]) -> int | None:
        if not path or self.root_name not in ("", path[0]):
            return None
        at = self.root
        for step in path[1:]:
            if step == "@keys" and at.name == "map":
                at = at.params[0]
            elif at.params and (step == "@values" or at.params[-1].name == "any"):
                at = at.params[-1]
            elif at.find_field and (found := at.find_field(step)):
                at = found[1]
            else:
                return None
        return at.size_max

    def _by_kind(self, node: Node, scope: _Scope) -> _Worst:
        if node in self.checked.variables or node in self.checked.type_names:
            name = self.checked.variables.get(node, "")
            named = scope.get(name, _Worst(1, path=(name,)))
            return _Worst(1, named.size if self._declared_size(named.path) is None else None, named.path, named.entries)
        match node:
            case Select():
                operand = self.node(node.operand, scope)
                holder = self.checked.types[node.operand]
                if node.is_test or node.is_optional:
                    return _Worst(operand.cost + node.is_optional)
                return _Worst(
                    operand.cost + bool(holder.name == "map" or holder.find_field), path=(*operand.path, node.field)
                )
            case Call():
                return self._call(node, scope)
            case Aggregate():
                return self._aggregate(node, scope)
            case Loop():
                return self._loop(node, scope)
            case Bind():
                value = self.node(node.value, scope)
                body = self.node(node.body, {**scope, node.name: value})
                if node.name == OPTIONAL_TARGET:
                    return body._replace(cost=body.cost + 2 * (value.cost - 1))
                return _Worst(LIST_COST + value.cost + body.cost, body.size, entries=body.entries)
        assert isinstance(node, Literal)
        return _Worst(0, size_of(node.value))

    def _call(self, node: Call, scope: _Scope) -> _Worst:
        overloads, nodes = self.checked.calls.get(node, ([], node.args))
        args = [self.node(one, scope) for one in nodes]
        cost = sum(one.cost for one in args)
        match node.function, args:
            case "_&&_" | "_||_", _:
                return _Worst(cost)
            case "_?_:_", [condition, one, other]:
                return _Worst(
                    condition.cost + max(one.cost, other.cost), max(one.bound, other.bound), entries=_wider(one, other)
                )
            case "dyn", [value]:
                return _Worst(cost + 1, value.size, entries=value.entries)
            case "_[_]", [container, _] if overloads[0].params[0].name != OPTIONAL:
                return _Worst(
                    cost + 1, container.entries[1] if container.entries else None, (*container.path, "@values")
                )
            case part, [url] if part in _URL_PARTS and _BOUNDS_URL_PARTS.is_in(self.minor):
                return _Worst(cost + 1, url.bound * _URL_PARTS[part])
        operands = list(map(self._operand, nodes, args))
        cost += max(one.price.worst(*operands) if one.price else 1 for one in overloads)
        sizes = [one.price.result_size(*operands) for one in overloads if one.price and one.price.result_size]
        return _Worst(cost, max(sizes, default=None), entries=_wider(*args) if node.function == "_+_" else None)

    def _operand(self, node: Node, worst: _Worst) -> Operand:
        found = self.checked.types[node]
        item_size = self._declared_size((*worst.path, "@values")) if worst.path and found.params else None
        return Operand(
            found,
            worst.bound,
            UNKNOWN if item_size is None else item_size,
            node.value if isinstance(node, Literal) else None,
        )

    def _aggregate(self, node: Aggregate, scope: _Scope) -> _Worst:
        values = [self.node(entry.value, scope) for entry in node.entries]
        if node.is_object:
            return _Worst(OBJECT_COST + sum(one.cost for one in values))
        keys = [self.node(entry.key, scope) for entry in node.entries if entry.key]
        cost = (LIST_COST if node.type_name == "list" else MAP_COST) + sum(one.cost for one in keys + values)
        return _Worst(
            cost,
            len(values),
            entries=(max((one.bound for one in keys), default=1), max((one.bound for one in values), default=0)),
        )

    def _loop(self, node: Loop, scope: _Scope) -> _Worst:
        over = self.node(node.over, scope)
        is_list = self.checked.types[node.over].name == "list"
        key_size, value_size = over.entries or (None, None)
        key = _Worst(1, key_size, (*over.path, "@keys"))
        value = _Worst(1, value_size, (*over.path, "@values"))
        scope = {
            **scope,
            **dict(
                zip(node.variables, [value] if is_list and len(node.variables) == 1 else [key, value], strict=False)
            ),
        }
        body = self.node(node.body, scope)
        once, each = _LOOP_COSTS[node.macro]
        cost = (
            over.cost
            + once
            + over.bound * (each + body.cost + (self.node(node.condition, scope).cost if node.condition else 0))
        )
        if self.checked.types[node].name == "bool":
            return _Worst(cost)
        return _Worst(cost, over.bound, entries=(1, body.bound) if node.macro == "map" else None)
