"""Pure: expands the macros, which look like calls: `has`, the comprehensions and `cel.bind`."""

from dataclasses import dataclass, field, replace

from kubette.api.cel.nodes import Aggregate, Bind, Call, CompileError, Entry, Loop, Name, Node, Select, qualified_name

# (macro, arguments) → how many of them are variables, and the first release that has it.
_LOOPS = {
    **dict.fromkeys([("all", 2), ("exists", 2), ("exists_one", 2), ("filter", 2), ("map", 2), ("map", 3)], (1, 0)),
    **dict.fromkeys([("all", 3), ("exists", 3), ("exists_one", 3), ("existsOne", 3)], (2, 32)),
    **{(macro, count): (2, 32) for macro in ("transformList", "transformMap", "transformMapEntry") for count in (3, 4)},
    ("sortBy", 2): (1, 34),
}
_SYNONYMS = {"existsOne": "exists_one", "transformList": "map", "filter": "map"}


def expand(text: str, tree: Node, minor: int, has_bind: bool) -> Node:
    """Expand the macros into a new tree, whose loops are all, exists, exists_one, map, transformMap and
    transformMapEntry. Raises CompileError.
    """
    expansion = _Expansion(minor, has_bind)
    expanded = expansion.node(tree)
    if expansion.issues:
        raise CompileError(text, expansion.issues)
    return expanded


@dataclass(slots=True)
class _Expansion:
    minor: int
    has_bind: bool
    issues: list[tuple[int, str]] = field(default_factory=list)

    def node(self, node: Node) -> Node:
        match node:
            case Select():
                return Select(node.at, self.node(node.operand), node.field, node.is_optional)
            case Call():
                return self._call(Call(node.at, node.function, [self.node(one) for one in node.args], node.is_member))
            case Aggregate():
                return replace(
                    node,
                    entries=[
                        Entry(one.key and self.node(one.key), self.node(one.value), one.is_optional)
                        for one in node.entries
                    ],
                )
            case Bind():
                return Bind(node.at, node.name, self.node(node.value), self.node(node.body))
        return node

    def _refuse(self, node: Node, message: str) -> Node:
        self.issues.append((node.at, message))
        return node

    def _call(self, call: Call) -> Node:
        match call.function, call.is_member, call.args:
            case "has", False, [Select(is_optional=False) as select]:
                return Select(call.at, select.operand, select.field, is_test=True)
            case "has", False, [other]:
                return self._refuse(other, "invalid argument to has() macro")
            case "bind", True, [target, variable, value, body] if self.has_bind and qualified_name(target) == "cel":
                if not isinstance(variable, Name):
                    return self._refuse(variable, "cel.bind() variable names must be simple identifiers")
                return Bind(call.at, variable.name, value, body)
        count, since = _LOOPS.get((call.function, len(call.args) - 1), (0, 0))
        return self._loop(call, count) if count and call.is_member and since <= self.minor else call

    def _loop(self, call: Call, count: int) -> Node:
        at = call.at
        macro = call.function
        over = call.args[0]
        rest = call.args[1 + count :]
        names: list[str] = []
        for variable in call.args[1 : 1 + count]:
            if not isinstance(variable, Name):
                return self._refuse(
                    variable,
                    "argument is not an identifier"
                    if macro in ("map", "filter", "sortBy")
                    else "argument must be a simple name",
                )
            if variable.name in names:
                return self._refuse(variable, f"duplicate variable name: {variable.name}")
            if variable.name == "__result__":
                return self._refuse(variable, "iteration variable overwrites accumulator variable")
            names.append(variable.name)
        if macro == "sortBy":
            keys = Loop(at, "map", Name(at, "@unsorted"), names, None, rest[0])
            return Bind(
                at, "@unsorted", over, Call(at, "@sortByAssociatedKeys", [Name(at, "@unsorted"), keys], is_member=True)
            )
        if macro == "filter":
            rest.append(call.args[1])
        return Loop(at, _SYNONYMS.get(macro, macro), over, names, rest[0] if len(rest) == 2 else None, rest[-1])
