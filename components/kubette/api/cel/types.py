"""Pure: the types of expressions, and the rules for their compatibility."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cache

_FULL_NAMES = {
    "timestamp": "google.protobuf.Timestamp",
    "duration": "google.protobuf.Duration",
    "null": "null_type",
    "any": "google.protobuf.Any",
}
_NEVER_NULL = frozenset({"bool", "bytes", "double", "int", "uint", "string", "list", "map", "type"})


@dataclass(frozen=True, slots=True)
class Type:
    name: str
    params: tuple["Type", ...] = ()
    # For an object type, this maps a field's name in an expression to its key in the value and its type.
    find_field: Callable[[str], tuple[str, "Type"] | None] | None = field(default=None, compare=False)
    # How many characters, items or entries a value may have, where a schema says so.
    size_max: int = field(default=0, compare=False)

    def __str__(self) -> str:
        return f"{self.name}({', '.join(map(str, self.params))})" if self.params else self.name

    @property
    def full_name(self) -> str:
        """Return the type's name as it is written everywhere except in the checker."""
        name = _FULL_NAMES.get(self.name, self.name)
        return f"{name}({', '.join(one.full_name for one in self.params)})" if self.params else name

    @property
    def parts(self) -> int:
        return 1 + sum(one.parts for one in self.params)

    @property
    def is_variable(self) -> bool:
        return self.name[0] == "_"

    @property
    def is_dynamic(self) -> bool:
        return self.name in ("dyn", "any", "!error!")


BOOL = Type("bool")
BYTES = Type("bytes")
DOUBLE = Type("double")
INT = Type("int")
STRING = Type("string")
DYN = Type("dyn")
ERROR = Type("!error!")
NULL = Type("null")
TIMESTAMP = Type("timestamp")
OPTIONAL = "optional_type"


def list_of(item: Type, size_max: int = 0) -> Type:
    return Type("list", (item,), size_max=size_max)


def map_of(key: Type, value: Type, size_max: int = 0) -> Type:
    return Type("map", (key, value), size_max=size_max)


def optional_of(value: Type) -> Type:
    return Type(OPTIONAL, (value,))


def object_of(name: str, fields: Mapping[str, Type]) -> Type:
    return Type(name, find_field=lambda wanted: (wanted, fields[wanted]) if wanted in fields else None)


@cache
def read(text: str) -> tuple[Type, ...]:
    """Parse comma-separated types, such as `list(A), int`. A single letter is a type variable."""
    levels: list[list[Type]] = [[]]
    for token in re.findall(r"[\w.]+|[()]", text):
        if token == "(":
            levels.append([])
        elif token == ")":
            params = tuple(levels.pop())
            levels[-1][-1] = Type(levels[-1][-1].name, params)
        else:
            levels[-1].append(Type(f"_{token}" if len(token) == 1 else token))
    return tuple(levels[0])


def more_general(one: Type, other: Type) -> Type:
    return one if _covers(one, other) else other


def _covers(one: Type, other: Type) -> bool:
    if one.name in ("dyn", "any") or one.is_variable:
        return True
    return one.name == other.name and (one.name == "type" or all(map(_covers, one.params, other.params)))


class Bindings:
    """The types inferred for the type variables of one expression."""

    def __init__(self) -> None:
        self._bound: dict[str, Type] = {}
        self._attempt: dict[str, Type] = {}
        self._count = 0

    def fresh(self) -> Type:
        self._count += 1
        return Type(f"_var{self._count - 1}")

    def renamed(self, generic: Type, names: dict[str, Type]) -> Type:
        """Return the type with fresh type variables. `names` keeps them for the other types of the same signature."""
        if generic.is_variable:
            return names.get(generic.name) or names.setdefault(generic.name, self.fresh())
        return (
            Type(generic.name, tuple(self.renamed(one, names) for one in generic.params)) if generic.params else generic
        )

    def resolved(self, found: Type, unbound: Type | None = None) -> Type:
        if found.is_variable:
            bound = self._lookup(found)
            return self.resolved(bound, unbound) if bound else unbound or found
        return Type(found.name, tuple(self.resolved(one, unbound) for one in found.params)) if found.params else found

    def maybe_unify(self, *pairs: tuple[Type, Type]) -> bool:
        """Bind type variables so that all pairs match, and return whether they do. A failure binds nothing."""
        fits = all(self._fit(one, other) for one, other in pairs)
        if fits:
            self._bound.update(self._attempt)
        self._attempt.clear()
        return fits

    def _lookup(self, variable: Type) -> Type | None:
        return self._attempt.get(variable.name) or self._bound.get(variable.name)

    def _fit(self, one: Type, other: Type) -> bool:
        if other.is_variable:
            return self._bind(other, one)
        if one.is_variable:
            return self._bind(one, other)
        if one.is_dynamic or other.is_dynamic:
            return True
        if "null" in (one.name, other.name):
            return one.name not in _NEVER_NULL and other.name not in _NEVER_NULL
        return one.name == other.name and (one.name == "type" or all(map(self._fit, one.params, other.params)))

    def _bind(self, variable: Type, value: Type) -> bool:
        bound = self._lookup(variable)
        if value in (variable, bound):
            return True
        if bound is not None:
            if not self._fit(value, bound):
                return False
            value = more_general(value, bound)
        if self._occurs(variable, value):
            return bound is not None or self.resolved(value) == variable
        self._attempt[variable.name] = value
        return True

    def _occurs(self, variable: Type, within: Type) -> bool:
        if within.is_variable and within != variable and (bound := self._lookup(within)):
            return self._occurs(variable, bound)
        return within == variable or any(self._occurs(variable, one) for one in within.params)
