"""Finds the public names in a module's source, and the arguments that each takes.

The names are functions, classes, constants and the entries of `__all__`. A class also has its methods and attributes,
including those that it inherits from kubette's other classes.
"""

import ast
import functools
import re
from collections.abc import Callable, Iterator
from inspect import Parameter, Signature

# A member's name is `Class.member`. A name has no signature if it cannot be called, or if the source does not tell.
Definitions = dict[str, Signature | None]

_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
_SPECIAL_METHODS = ("__call__", "__enter__", "__exit__", "__iter__", "__next__")
_PROPERTY = re.compile(r"(property|\.setter)$")


def is_public(name: str) -> bool:
    return not any(part.startswith("_") and part not in _SPECIAL_METHODS for part in name.split("."))


class Source:
    """The source of one commit. `read` returns a module's text."""

    def __init__(self, read: Callable[[str], str]) -> None:
        self._read = read

    def has(self, module: str) -> bool:
        return bool(self._body(module))

    def definitions(self, module: str) -> Definitions:
        found: Definitions = {}
        for node in self._body(module):
            if isinstance(node, _FUNCTIONS):
                found[node.name] = _signature(node, is_bound=False)
            elif isinstance(node, ast.ClassDef):
                found |= self._of_class(module, node)
            else:
                found |= dict.fromkeys(_constants(node))
        return {name: signature for name, signature in found.items() if is_public(name)}

    def _body(self, module: str) -> list[ast.stmt]:
        return _parse(self._read(module))

    def _of_class(self, module: str, node: ast.ClassDef) -> Definitions:
        members: Definitions = {}
        fields: dict[str, Parameter] = {}
        for ancestor in self._lineage(module, node):
            if _has_fields(ancestor):
                fields |= {field.name: field for field in _fields(ancestor)}
                members["__init__"] = Signature(sorted(fields.values(), key=lambda field: field.kind))
            members |= _members(ancestor)
        return {node.name: members.get("__init__")} | {f"{node.name}.{name}": one for name, one in members.items()}

    def _lineage(self, module: str, node: ast.ClassDef) -> Iterator[ast.ClassDef]:
        """Yield a class's ancestors in kubette and then the class, so that a later one overrides an earlier one."""
        for base in reversed(node.bases):
            home, name = self._origin(module, ast.unparse(base).partition("[")[0])
            for other in self._body(home):
                if isinstance(other, ast.ClassDef) and other.name == name and other is not node:
                    yield from self._lineage(home, other)
        yield node

    def _origin(self, module: str, dotted: str) -> tuple[str, str]:
        """Return the module and the name that `Base` or `other.Base` stands for in a module."""
        first, dot, rest = dotted.partition(".")
        imports = [node for node in self._body(module) if isinstance(node, ast.ImportFrom)]
        for node in imports:
            for alias in node.names:
                if (alias.asname or alias.name) == first:
                    home, _, name = f"{node.module}.{alias.name}{dot}{rest}".rpartition(".")
                    return home, name
        return module, dotted


@functools.cache
def _parse(text: str) -> list[ast.stmt]:
    return ast.parse(text).body


def _targets(node: ast.stmt) -> list[ast.expr]:
    if isinstance(node, ast.AnnAssign):
        return [node.target]
    targets = []
    for target in node.targets if isinstance(node, ast.Assign) else []:
        targets += target.elts if isinstance(target, ast.Tuple) else [target]
    return targets


def _assigned_names(node: ast.stmt) -> list[str]:
    return [target.id for target in _targets(node) if isinstance(target, ast.Name)]


def _constants(node: ast.stmt) -> list[str]:
    """Return the constants and type aliases that a statement defines. A logger or a type variable is neither."""
    names = _assigned_names(node)
    value = getattr(node, "value", None)
    if names == ["__all__"] and isinstance(value, ast.List):
        return ast.literal_eval(value)
    if value is None or (isinstance(value, ast.Call) and ast.unparse(value.func) in ("TypeVar", "ParamSpec")):
        return []
    return [name for name in names if name[0].isupper()]


@functools.cache
def _members(node: ast.ClassDef) -> Definitions:
    found: Definitions = dict.fromkeys(instance_attributes(node))
    for member in node.body:
        if isinstance(member, _FUNCTIONS):
            decorators = [ast.unparse(decorator) for decorator in member.decorator_list]
            is_property = any(map(_PROPERTY.search, decorators))
            found[member.name] = None if is_property else _signature(member, is_bound="staticmethod" not in decorators)
        else:
            found |= dict.fromkeys(_assigned_names(member))
    return found


def instance_attributes(node: ast.stmt) -> Iterator[str]:
    for target in _targets(node):
        if isinstance(target, ast.Attribute) and getattr(target.value, "id", "") == "self":
            yield target.attr
    for inner in [*getattr(node, "body", ()), *getattr(node, "orelse", ())]:
        yield from instance_attributes(inner)


def _signature(function: ast.FunctionDef | ast.AsyncFunctionDef, is_bound: bool) -> Signature:
    given = function.args
    positional = [*given.posonlyargs, *given.args]
    required_count = len(positional) - len(given.defaults)
    parameters = []
    for index, one in enumerate(positional):
        kind = Parameter.POSITIONAL_ONLY if one in given.posonlyargs else Parameter.POSITIONAL_OR_KEYWORD
        parameters.append(_parameter(one.arg, kind, is_optional=index >= required_count))
    if is_bound:
        del parameters[:1]
    if given.vararg:
        parameters.append(Parameter(given.vararg.arg, Parameter.VAR_POSITIONAL))
    for one, default in zip(given.kwonlyargs, given.kw_defaults, strict=True):
        parameters.append(_parameter(one.arg, Parameter.KEYWORD_ONLY, is_optional=default is not None))
    if given.kwarg:
        parameters.append(Parameter(given.kwarg.arg, Parameter.VAR_KEYWORD))
    return Signature(parameters)


def _parameter(name: str, kind: int, is_optional: bool) -> Parameter:
    return Parameter(name, kind, default=... if is_optional else Parameter.empty)


def _head(node: ast.ClassDef) -> str:
    return " ".join(map(ast.unparse, [*node.decorator_list, *node.bases]))


def _has_fields(node: ast.ClassDef) -> bool:
    return bool(re.search(r"\b(dataclass|NamedTuple)\b", _head(node)))


def _fields(node: ast.ClassDef) -> Iterator[Parameter]:
    """Yield the parameters that a dataclass or a named tuple makes of its fields."""
    is_keyword_only = "kw_only=True" in _head(node)
    for member in node.body:
        if not isinstance(member, ast.AnnAssign):
            continue
        annotation = ast.unparse(member.annotation)
        options = _field_options(member.value)
        if annotation.endswith("KW_ONLY"):
            is_keyword_only = True
        elif "ClassVar" not in annotation and options.get("init") != "False":
            by_keyword = is_keyword_only or options.get("kw_only") == "True"
            kind = Parameter.KEYWORD_ONLY if by_keyword else Parameter.POSITIONAL_OR_KEYWORD
            is_optional = "default" in options or "default_factory" in options
            yield _parameter(ast.unparse(member.target), kind, is_optional)


def _field_options(value: ast.expr | None) -> dict[str | None, str]:
    if isinstance(value, ast.Call) and ast.unparse(value.func) in ("field", "dataclasses.field"):
        return {keyword.arg: ast.unparse(keyword.value) for keyword in value.keywords}
    return {"default": ast.unparse(value)} if value else {}
