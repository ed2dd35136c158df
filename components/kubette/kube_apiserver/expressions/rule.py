"""Pure: one entry of x-kubernetes-validations, compiled for the schema that it stands in."""

import re
from collections.abc import Mapping
from functools import cache, lru_cache
from typing import Any

import orjson

from kubette.api.cel import schemas, types
from kubette.api.cel.checker import Environment
from kubette.api.cel.estimate import worst_cost
from kubette.api.cel.program import Program, Unusable
from kubette.api.cel.schemas import Schema
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import field_errors

KEYWORD = "x-kubernetes-validations"
_REMEMBERED_BYTES_MAX = 256 * 1024
_SELF_TYPE = "selfType0"  # Upstream's number varies.
_BOUNDED_NAMES_SINCE_MINOR = 37
Rule = Mapping[str, Any]

_STEP = re.compile(r"\.([^.\[\]]+)|\['((?:[^'\\]|\\[abfnrtv'\\])*)'\]")
_ESCAPED = dict(zip("abfnrtv'\\", "\a\b\f\n\r\t\v'\\", strict=True))


class Subject:
    """The type of `self` at one place of a schema, and the expressions that have been compiled for it."""

    def __init__(self, packed_schema: bytes, is_resource: bool) -> None:
        schema = orjson.loads(packed_schema)
        self.type = schemas.type_of(schema, _SELF_TYPE, is_resource)
        self._type_with_bounded_names = schemas.type_of(schema, _SELF_TYPE, is_resource, bounds_names=True)
        self._program = cache(self._compile)
        self.worst_cost = cache(self._estimate)

    def _estimate(self, program: Program, minor: int = NEWEST_MINOR) -> int:
        root = self._type_with_bounded_names if minor >= _BOUNDED_NAMES_SINCE_MINOR else self.type
        return worst_cost(program.checked, root or types.DYN, minor=minor)

    def _compile(self, text: str, is_old_optional: bool, minor: int) -> Program:
        own = self.type or types.DYN
        return Program(
            text,
            Environment(
                {"self": own, "oldSelf": types.optional_of(own) if is_old_optional else own}, minor, escapes_fields=True
            ),
        )

    def condition(self, rule: Rule, minor: int = NEWEST_MINOR) -> Program:
        """Compile a rule's condition. Raises Unusable."""
        program = self._program(rule.get("rule") or "", bool(rule.get("optionalOldSelf")), minor)
        if program.type != types.BOOL:
            raise Unusable("cel expression must evaluate to a bool")
        return program

    def message(self, rule: Rule, minor: int = NEWEST_MINOR) -> Program:
        """Compile a rule's message expression. Raises Unusable."""
        try:
            program = self._program(rule["messageExpression"], bool(rule.get("optionalOldSelf")), minor)
        except Unusable as error:
            raise Unusable(f"messageExpression {str(error).removeprefix('program ')}") from None
        if program.type != types.STRING:
            raise Unusable("messageExpression must evaluate to a string")
        return program


_recent_subject = lru_cache(maxsize=64)(Subject)


def subject_of(schema: Schema, is_resource: bool) -> Subject:
    """Return a schema's Subject from a cache, because generated CRDs repeat their parts in many places and versions."""
    packed = orjson.dumps(schema)
    return (_recent_subject if len(packed) <= _REMEMBERED_BYTES_MAX else Subject)(packed, is_resource)


def field_path(text: str, schema: Schema) -> str | None:
    """Convert `.labels['a.b']` to the form in errors, `labels[a.b]`. Return None if the schema has no such field."""
    path = ""
    at = 0
    while at < len(text):
        if not (step := _STEP.match(text, at)):
            return None
        name = step[1] or re.sub(r"\\(.)", lambda escape: _ESCAPED[escape[1]], step[2])
        at = step.end()
        if name in (schema.get("properties") or ()):
            path = field_errors.child(path, name)
            schema = schema["properties"][name]
        elif not schema.get("properties") and schema.get("additionalProperties") is not None:
            path = field_errors.key(path, name)
            schema = schemas.values_schema(schema) or {}
        else:
            return None
    return path
