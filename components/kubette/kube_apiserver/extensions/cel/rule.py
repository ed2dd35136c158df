"""Pure: one entry of x-kubernetes-validations, compiled for the schema that it stands in."""

import re
from collections.abc import Mapping
from typing import Any

from kubette.api.cel import schemas, types
from kubette.api.cel.checker import Environment
from kubette.api.cel.program import Program, Unusable
from kubette.api.cel.schemas import Schema
from kubette.api.cel.types import Type
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import field_errors

KEYWORD = "x-kubernetes-validations"
SELF_TYPE = "selfType0"  # upstream draws the number
Rule = Mapping[str, Any]

_STEP = re.compile(r"\.([^.\[\]]+)|\['((?:[^'\\]|\\[abfnrtv'\\])*)'\]")
_ESCAPED = dict(zip("abfnrtv'\\", "\a\b\f\n\r\t\v'\\", strict=True))


def _environment(rule: Rule, self_type: Type, minor: int) -> Environment:
    return Environment(
        {"self": self_type, "oldSelf": types.optional_of(self_type) if rule.get("optionalOldSelf") else self_type}, minor, escapes_fields=True
    )


def compile_condition(rule: Rule, self_type: Type, minor: int = NEWEST_MINOR) -> Program:
    """Raises Unusable."""
    program = Program(rule.get("rule") or "", _environment(rule, self_type, minor))
    if program.type != types.BOOL:
        raise Unusable("cel expression must evaluate to a bool")
    return program


def compile_message(rule: Rule, self_type: Type, minor: int = NEWEST_MINOR) -> Program:
    """Raises Unusable."""
    try:
        program = Program(rule["messageExpression"], _environment(rule, self_type, minor))
    except Unusable as error:
        raise Unusable(f"messageExpression {str(error).removeprefix('program ')}") from None
    if program.type != types.STRING:
        raise Unusable("messageExpression must evaluate to a string")
    return program


def field_path(text: str, schema: Schema) -> str | None:
    """`.labels['a.b']` as errors write it, `labels[a.b]`; None if the schema has no such field."""
    path, at = "", 0
    while at < len(text):
        if not (step := _STEP.match(text, at)):
            return None
        name, at = step[1] or re.sub(r"\\(.)", lambda escape: _ESCAPED[escape[1]], step[2]), step.end()
        if name in (schema.get("properties") or ()):
            path, schema = field_errors.child(path, name), schema["properties"][name]
        elif not schema.get("properties") and schema.get("additionalProperties") is not None:
            path, schema = field_errors.key(path, name), schemas.values_schema(schema) or {}
        else:
            return None
    return path
