"""Pure: infers the types in an expression and the possible overloads of its calls, and reports errors like cel-go."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from kubette.api.cel import macros, parser, schemas, types
from kubette.api.cel.library import table
from kubette.api.cel.library.overload import Overload
from kubette.api.cel.nodes import (
    Aggregate,
    Bind,
    Call,
    CompileError,
    Entry,
    Literal,
    Loop,
    Name,
    Node,
    Select,
    qualified_name,
)
from kubette.api.cel.types import BOOL, DYN, ERROR, INT, OPTIONAL, STRING, Type
from kubette.api.cel.values import type_of
from kubette.api.releases import NEWEST_MINOR

Scope = Mapping[str, Type]

_TYPE_PARTS_MAX = 100  # `{a: a}` doubles a type: thirty of them in one line would hold the server for hours
JSON_PATCH = types.object_of("JSONPatch", {"op": STRING, "path": STRING, "from": STRING, "value": DYN})
_NAMED_TYPES = {
    Type(one.name).full_name: one
    for one in types.read(
        "bool, bytes, double, int, uint, string, null, type, timestamp, duration, list(dyn), map(dyn, dyn), "
        "optional_type, net.IP, net.CIDR"
    )
}


@dataclass(frozen=True, slots=True)
class Environment:
    """The variables and features that an expression may use."""

    variables: Scope
    minor: int = NEWEST_MINOR  # the release whose libraries it may use
    has_patches: bool = False  # `Object{…}`, `JSONPatch{…}`
    has_bind: bool = False
    escapes_fields: bool = False  # `a__dash__b` means `a-b` also in a value of unknown type


def usable_minor(minor: int, is_stored: bool) -> int:
    """Return the release whose features are usable. A new expression gets the previous one, to allow a rollback."""
    return NEWEST_MINOR if is_stored else minor - 1


@dataclass(slots=True)
class Checked:
    """A tree and what has been found out about its nodes."""

    tree: Node
    types: dict[Node, Type] = field(default_factory=dict)
    variables: dict[Node, str] = field(default_factory=dict)  # variable names, including dotted ones
    type_names: dict[Node, Type] = field(default_factory=dict)  # `int` in `type(x) == int`
    keys: dict[Node, str] = field(default_factory=dict)  # the keys of fields, whose names may be escaped
    # Each call's overloads and arguments. A namespace does not count as an argument.
    calls: dict[Node, tuple[list[Overload], list[Node]]] = field(default_factory=dict)

    @property
    def type(self) -> Type:
        return self.types[self.tree]


def check(text: str, environment: Environment) -> Checked:
    """Parse an expression, expand its macros and infer its types. Raises CompileError."""
    found = Checked(macros.expand(text, parser.parse(text), environment.minor, environment.has_bind))
    checker = _Checker(environment, found)
    checker.node(found.tree, environment.variables)
    if checker.issues:
        raise CompileError(text, checker.issues)
    found.types = {node: checker.bindings.resolved(one, DYN) for node, one in found.types.items()}
    return found


class _Checker:
    def __init__(self, environment: Environment, found: Checked) -> None:
        self.bindings = types.Bindings()
        self.issues: list[tuple[int, str]] = []
        self._found = found
        self._escapes_fields = environment.escapes_fields
        self._has_patches = environment.has_patches
        self._functions = table.functions(environment.minor, environment.has_patches)

    def node(self, node: Node, scope: Scope) -> Type:
        match node:
            case Literal():
                found = type_of(node.value)
            case Name():
                found = self._named(node, scope) or self._undeclared(node, node.name)
            case Select():
                found = self._named(node, scope) or self._select(node, scope)
            case Call():
                found = self._call(node, scope)
            case Aggregate():
                found = self._object(node, scope) if node.is_object else self._collection(node, scope)
            case Loop():
                found = self._loop(node, scope)
            case Bind():
                found = self.node(node.body, {**scope, node.name: self.node(node.value, scope)})
        if found.params and self.bindings.resolved(found).parts > _TYPE_PARTS_MAX:
            found = self._refuse(node, "type is too deeply nested")
        self._found.types[node] = found
        return found

    def _refuse(self, node: Node, message: str) -> Type:
        self.issues.append((node.at, message))
        return ERROR

    def _undeclared(self, node: Node, name: str) -> Type:
        return self._refuse(node, f"undeclared reference to '{name}' (in container '')")

    def _no_overload(self, node: Node, function: str, given: list[Type], is_member: bool = False) -> Type:
        names = [str(self.bindings.resolved(one, DYN)) for one in given]
        receiver = f"{names.pop(0)}." if is_member else ""
        return self._refuse(
            node, f"found no matching overload for '{function}' applied to '{receiver}({', '.join(names)})'"
        )

    def _truth(self, node: Node, found: Type) -> Type:
        return (
            BOOL
            if self.bindings.maybe_unify((found, BOOL))
            else self._refuse(node, f"expected type 'bool' but found '{found}'")
        )

    def _type_named(self, name: str) -> Type | None:
        if self._has_patches and name.partition(".")[0] == "Object":
            return Type(name, find_field=lambda wanted: (wanted, DYN))
        return JSON_PATCH if self._has_patches and name == JSON_PATCH.name else _NAMED_TYPES.get(name)

    def _named(self, node: Node, scope: Scope) -> Type | None:
        name = qualified_name(node)
        if name in scope:
            self._found.variables[node] = name
            return scope[name]
        if named := self._type_named(name):
            self._found.type_names[node] = Type(named.name)
            return Type("type", (named,))
        return None

    def _select(self, node: Select, scope: Scope) -> Type:
        operand = self.bindings.resolved(self.node(node.operand, scope))
        holder = operand.params[0] if operand.name == OPTIONAL else operand
        found = DYN
        if holder.name == "map":
            found = holder.params[1]
        elif holder.find_field:
            self._found.keys[node], found = holder.find_field(node.field) or (
                "",
                self._refuse(node, f"undefined field '{node.field}'"),
            )
        elif holder == DYN and self._escapes_fields:
            self._found.keys[node] = schemas.unescaped(node.field)
        elif holder.is_variable:
            self.bindings.maybe_unify((DYN, holder))
        elif holder.name.startswith("kubernetes."):
            found = self._refuse(node, f"unexpected failed resolution of '{holder}'")
        elif not holder.is_dynamic:
            self._refuse(node, f"type '{holder}' does not support field selection")
        if node.is_test:
            return BOOL
        return types.optional_of(found) if node.is_optional or holder is not operand else found

    def _call(self, node: Call, scope: Scope) -> Type:
        function = node.function
        args = node.args
        is_member = node.is_member
        if is_member and (namespaced := f"{qualified_name(args[0])}.{function}") in self._functions:
            function = namespaced
            args = args[1:]
            is_member = False
        given = [self.node(one, scope) for one in args]
        if function in ("_&&_", "_||_"):
            return ERROR if ERROR in list(map(self._truth, args, given)) else BOOL
        if function not in self._functions:
            return self._undeclared(node, function)
        fitting = []
        results = []
        for one in self._functions[function]:
            names: dict[str, Type] = {}
            if one.is_member != is_member or len(one.params) != len(given):
                continue
            if self.bindings.maybe_unify(
                *zip(given, [self.bindings.renamed(param, names) for param in one.params], strict=True)
            ):
                fitting.append(one)
                results.append(self.bindings.resolved(self.bindings.renamed(one.result, names)))
        if not fitting:
            return self._no_overload(node, function, given, is_member)
        self._found.calls[node] = fitting, args
        return results[0] if len(set(results)) == 1 else DYN

    def _entry(self, entry: Entry, scope: Scope) -> Type:
        found = self.node(entry.value, scope)
        if entry.is_optional and found.name == OPTIONAL:
            return found.params[0]
        if entry.is_optional and found != DYN:
            self._refuse(entry.value, f"expected type '{types.optional_of(found)}' but found '{found}'")
        return found

    def _common(self, given: list[Type]) -> Type:
        common = given[0] if given else self.bindings.fresh()
        for one in given[1:]:
            common = types.more_general(common, one) if self.bindings.maybe_unify((common, one)) else DYN
        return common

    def _collection(self, node: Aggregate, scope: Scope) -> Type:
        given = [self._entry(entry, scope) for entry in node.entries]
        if node.type_name == "list":
            return types.list_of(self._common(given))
        return types.map_of(
            self._common([self.node(entry.key, scope) for entry in node.entries if entry.key]), self._common(given)
        )

    def _object(self, node: Aggregate, scope: Scope) -> Type:
        named = self._type_named(node.type_name)
        if named is None:
            return self._undeclared(node, node.type_name)
        if named.find_field is None:
            return self._refuse(node, f"'{node.type_name}' is not a message type")
        for entry in node.entries:
            assert isinstance(entry.key, Literal)
            name = entry.key.value
            given = self._entry(entry, scope)
            _, wanted = named.find_field(name) or ("", self._refuse(entry.key, f"undefined field '{name}'"))
            if not self.bindings.maybe_unify((wanted, given)):
                self._refuse(entry.key, f"expected type of field '{name}' is '{wanted}' but provided type is '{given}'")
        return named

    def _loop_variables(self, node: Loop, scope: Scope) -> tuple[Type, ...]:
        over = self.bindings.resolved(self.node(node.over, scope))
        if over.name == "list":
            return (INT, *over.params)[-len(node.variables) :]
        if over.name == "map":
            return over.params
        if over in (DYN, ERROR) or over.is_variable:
            self.bindings.maybe_unify((DYN, over))
            return DYN, DYN
        return self._refuse(
            node.over, f"expression of type '{over}' cannot be range of a comprehension (must be list, map, or dynamic)"
        ), ERROR

    def _loop(self, node: Loop, scope: Scope) -> Type:
        """Return the type of a comprehension.

        Upstream checks the expanded macro, so its errors name operators that the user never wrote.
        """
        variables = self._loop_variables(node, scope)
        scope = {**scope, **dict(zip(node.variables, variables, strict=False))}
        condition = self.node(node.condition, scope) if node.condition else BOOL
        body = self.node(node.body, scope)
        match node.macro:
            case "all" | "exists":
                self._truth(node.body, body)
                return BOOL
            case "exists_one":
                condition = body
                gathered = INT
            case "map":
                gathered = types.list_of(body)
            case "transformMap":
                gathered = types.map_of(variables[0], body)
            case _:
                gathered = types.map_of(self.bindings.fresh(), self.bindings.fresh())
                if not self.bindings.maybe_unify((body, gathered)):
                    self._no_overload(node, "cel.@mapInsert", [gathered, body])
        if not self.bindings.maybe_unify((condition, BOOL)):
            self._no_overload(node, "_?_:_", [condition, gathered, gathered])
        return BOOL if node.macro == "exists_one" else self.bindings.resolved(gathered)
