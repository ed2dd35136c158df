"""Pure: checks an object against its schema's x-kubernetes-validations (apiextensions-apiserver's schema/cel).

A value is *correlated* with the old object's by its field's name, or in a list of type map by its keys. Rules with
`oldSelf` need that. So does *ratcheting*: a rule that fails on a value that the update leaves as it was is a warning
only.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from kubette.api.cel import schemas, values
from kubette.api.cel.program import BUDGET, OUT_OF_BUDGET, Program, Unusable, as_message
from kubette.api.cel.schemas import Schema
from kubette.api.cel.values import NONE, CostExceeded, Optional
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import FieldError, invalid
from kubette.kube_apiserver.expressions.rule import KEYWORD, Rule, field_path, subject_of
from kubette.stdx import go_quoting

_VALUE_SHOWN_SINCE = 35  # before, a failed rule showed the name of the value's type
_NO_FURTHER = "no further validation rules will be run"
_ROOT = "<nil>"


class _Node:
    """A schema with rules in it or below it. They are compiled when the first value comes."""

    def __init__(self, schema: Schema, is_resource: bool = False) -> None:
        self.schema = schema
        self.is_resource = is_resource
        self.rules: list[Rule] = schema.get(KEYWORD) or []
        self.properties = {
            name: node for name, one in (schema.get("properties") or {}).items() if (node := _node_of(one))
        }
        self.items = _node_of(schemas.items_schema(schema))
        self.values = _node_of(schemas.values_schema(schema))

    @cached_property
    def read(self) -> schemas.Reader:
        return schemas.reader(self.schema) or (lambda value: value)

    @cached_property
    def programs(self) -> list[tuple[Rule, Program, Program | None]]:
        """Return the rules with their programs.

        Raises Unusable, since a later release may have stored the definition.
        """
        subject = subject_of(self.schema, self.is_resource)
        return [
            (rule, subject.condition(rule), subject.message(rule) if rule.get("messageExpression") else None)
            for rule in self.rules
        ]


def _node_of(schema: Schema | None, is_resource: bool = False) -> _Node | None:
    node = _Node(schema, is_resource) if schema else None
    return node if node and (node.rules or node.properties or node.items or node.values) else None


class Rules:
    def __init__(self, schema: Schema, resource_root: bool = True, minor: int = NEWEST_MINOR) -> None:
        self._root = _node_of(schema, resource_root)
        self._minor = minor

    def validate(
        self, obj: object, old: object = None, path: str = "", ratchet: bool = True, warnings: list[str] | None = None
    ) -> list[FieldError]:
        """Check an object against the rules. Errors that ratcheting lets pass are added to `warnings`."""
        walk = _Walk(self._minor, ratchet, [] if warnings is None else warnings)
        try:
            if self._root:
                walk.value(self._root, obj, old, path, None)
        except _Stop as stop:
            walk.errors.append(stop.error)
        return walk.errors


class _Stop(Exception):
    def __init__(self, error: FieldError) -> None:
        self.error = error


@dataclass
class _Correlated:
    schema: Schema
    new: Any
    old: Any

    @cached_property
    def is_unchanged(self) -> bool:
        return _same(self.schema, self.new, self.old)


def _with_old_items(schema: Schema, items: list[Any], old: Any) -> Iterator[tuple[Any, Any]]:
    keys = schemas.list_keys(schema)
    olds = {values.identity(one, keys): one for one in reversed(old)} if keys and isinstance(old, list) else {}
    return ((item, olds.get(values.identity(item, keys)) if olds else None) for item in items)


def _same(schema: Schema | None, new: Any, old: Any) -> bool:
    """Return whether a value is unchanged. One without a schema, like any resource's metadata, counts as changed."""
    if schema is None:
        return False
    if isinstance(new, dict) and isinstance(old, dict):
        fields = schema.get("properties") or {}
        return new.keys() == old.keys() and all(
            _same(fields.get(key, schemas.values_schema(schema)), new[key], old[key]) for key in new
        )
    if isinstance(new, list) and isinstance(old, list) and schemas.list_keys(schema):
        return len(new) == len(old) and all(
            _same(schemas.items_schema(schema), *pair) for pair in _with_old_items(schema, new, old)
        )
    return values.equal(new, old)


@dataclass(slots=True)
class _Walk:
    minor: int
    ratchets: bool
    warnings: list[str]
    errors: list[FieldError] = field(default_factory=list)
    budget: int = BUDGET

    def value(self, node: _Node, new: Any, old: Any, path: str, nearest: _Correlated | None) -> None:
        """Check a value and its children. `nearest` is the closest ancestor with an old value, and decides on
        ratcheting for values that have none.
        """
        if new is None:
            return
        if old is not None and self.ratchets:
            nearest = None if path in ("apiVersion", "kind") else _Correlated(node.schema, new, old)
        if node.rules:
            self._rules(node, new, old, path, nearest)
        if isinstance(new, list) and node.items:
            for at, (item, old_item) in enumerate(_with_old_items(node.schema, new, old)):
                self.value(node.items, item, old_item, field_errors.child(path, at), nearest)
        elif isinstance(new, dict):
            olds = old if isinstance(old, dict) else {}
            for key, one in new.items():
                if node.values:
                    self.value(node.values, one, olds.get(key), field_errors.key(path, key), nearest)
                elif key in node.properties:
                    self.value(node.properties[key], one, olds.get(key), field_errors.child(path, key), nearest)

    def _rules(self, node: _Node, new: Any, old: Any, path: str, nearest: _Correlated | None) -> None:
        try:
            programs = node.programs
        except Unusable as error:
            self.errors.append(_trouble(node, path, f"rule compile error: {error}"))
            return
        variables = {"self": node.read(new)}
        if old is not None and any("oldSelf" in program.variables for _, program, _ in programs):
            variables["oldSelf"] = node.read(old)
        for rule, program, message in programs:
            given = variables
            is_transition = "oldSelf" in program.variables
            if rule.get("optionalOldSelf"):
                given = {**variables, "oldSelf": Optional(variables["oldSelf"]) if "oldSelf" in variables else NONE}
            elif is_transition and old is None:
                continue
            if self._is_broken(node, rule, program, given, path):
                below = field_path(rule.get("fieldPath") or "", node.schema)
                at = field_errors.child(path, below) if below else path
                failure = self._failure(
                    node, rule, new, at, self._message(node, rule, message, variables, at) if message else ""
                )
                if is_transition or nearest is None or not nearest.is_unchanged:
                    self.errors.append(failure)
                elif str(failure) not in self.warnings:
                    self.warnings.append(str(failure))

    def _is_broken(self, node: _Node, rule: Rule, program: Program, variables: dict[str, Any], path: str) -> bool:
        """Return whether the value violates the rule. A failure to evaluate it is recorded as a separate error."""
        holds, error, cost = program.run(variables)
        self.budget -= cost
        if self.budget < 0:
            raise _Stop(_trouble(node, path, OUT_OF_BUDGET))
        if error is None:
            return holds is not True
        name = (rule.get("message") or rule["rule"]).strip()
        if isinstance(error, CostExceeded):
            raise _Stop(
                _trouble(node, path, f"'{error}': {_NO_FURTHER} due to call cost exceeds limit for rule: {name}")
            )
        if str(error).startswith(values.NO_SUCH_OVERLOAD):
            detail = (
                f"'{error}': call arguments did not match a supported operator, function or macro signature "
                f"for rule: {name}"
            )
        else:
            detail = f"{error} evaluating rule: {name}"
        self.errors.append(_trouble(node, path, detail))
        return False

    def _message(self, node: _Node, rule: Rule, program: Program, variables: dict[str, Any], path: str) -> str:
        text, error, cost = program.run(variables)
        self.budget -= cost
        if self.budget < 0:
            raise _Stop(
                _trouble(
                    node, path, f"messageExpression evaluation failed due to running out of cost budget, {_NO_FURTHER}"
                )
            )
        if isinstance(error, CostExceeded):
            source = go_quoting.quoted(rule["messageExpression"])
            raise _Stop(
                _trouble(node, path, f"{_NO_FURTHER} due to call cost exceeds limit for messageExpression: {source}")
            )
        return as_message(text)

    def _failure(self, node: _Node, rule: Rule, value: object, path: str, computed: str) -> FieldError:
        detail = computed or (rule.get("message") or "").strip() or f"failed rule: {rule['rule'].strip()}"
        if self.minor < _VALUE_SHOWN_SINCE:
            value = node.schema.get("type", "")
        elif isinstance(value, dict | list):
            value = field_errors.OMITTED
        match rule.get("reason"):
            case "FieldValueForbidden":
                return field_errors.forbidden(path or _ROOT, detail)
            case "FieldValueRequired":
                return field_errors.required(path or _ROOT, detail)
            case "FieldValueDuplicate":
                return field_errors.duplicate(path or _ROOT, value)
        return invalid(path or _ROOT, value, detail)


def _trouble(node: _Node, path: str, detail: str) -> FieldError:
    return invalid(path or _ROOT, node.schema.get("type", ""), detail)
