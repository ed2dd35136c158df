"""Pure: what is wrong with the x-kubernetes-validations of a CustomResourceDefinition that is being written."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from kubette.api.cel import schemas
from kubette.api.cel.checker import usable_minor
from kubette.api.cel.library.overload import UNKNOWN
from kubette.api.cel.program import Unusable
from kubette.api.cel.schemas import Schema
from kubette.apimachinery.field_errors import FieldError, Struct, forbidden, invalid, not_supported, required
from kubette.kube_apiserver.expressions.rule import KEYWORD, Rule, Subject, field_path, subject_of

_EXPRESSION_COST_MAX = 10_000_000
_SCHEMA_COST_MAX = 100_000_000
_REASONS = ("FieldValueDuplicate", "FieldValueForbidden", "FieldValueInvalid", "FieldValueRequired")
_LINE_BREAK = re.compile("[\n\r]")


class _Place(NamedTuple):
    schema: Schema
    path: str
    # How often the value can occur in one object, or None if only the request's size limits that.
    count_max: int | None = 1
    uncorrelatable: str = ""  # the outermost list above whose items have no keys


def check_rules(
    schema: Schema, path: str, old_schemas: Iterable[Schema], compile: bool, minor: int
) -> list[FieldError]:
    """Validate the CEL rules of a schema. `old_schemas` are those of the stored definition.

    If the schema has errors of its own, nothing should be compiled against it.
    """
    places = list(_places(_Place(schema, path)))
    errors = [
        error
        for one in places
        for at, rule in enumerate(one.schema[KEYWORD])
        for error in _malformed(rule, one.schema, f"{one.path}.{KEYWORD}[{at}]")
    ]
    if errors or not compile:
        return errors
    olds = list(old_schemas)
    stored = {
        rule.get(key)
        for old in olds
        for one in _places(_Place(old, ""))
        for rule in one.schema[KEYWORD]
        for key in ("rule", "messageExpression")
    }
    compilation = _Compilation(minor, stored, is_unchanged=schema in olds)
    errors = [error for place in places for error in compilation.place(place, is_resource=place.schema is schema)]
    return [*errors, *compilation.total(path)]


def _places(place: _Place) -> Iterator[_Place]:
    """Yield the places in a schema that have rules, innermost first."""
    schema, path, count, uncorrelatable = place
    if schema.get("type") == "array" or schema.get("additionalProperties") is not None:
        limit = schema.get("maxItems" if schema.get("type") == "array" else "maxProperties")
        count = None if limit is None or count is None else count * max(limit, 0)
    if values := schemas.values_schema(schema):
        yield from _places(_Place(values, f"{path}.additionalProperties", count, uncorrelatable))
    for name, one in (schema.get("properties") or {}).items():
        yield from _places(_Place(one or {}, f"{path}.properties[{name}]", count, uncorrelatable))
    if items := schemas.items_schema(schema):
        yield from _places(
            _Place(items, f"{path}.items", count, uncorrelatable or ("" if schemas.list_keys(schema) else path))
        )
    if schema.get(KEYWORD):
        yield place


def _malformed(rule: Rule, schema: Schema, path: str) -> Iterator[FieldError]:
    text = rule.get("rule") or ""
    message = rule.get("message") or ""
    target = rule.get("fieldPath") or ""
    if not text.strip():
        yield required(f"{path}.rule", "rule is not specified")
    elif message.isspace():
        yield invalid(f"{path}.message", message, "must be non-empty if specified")
    elif _LINE_BREAK.search(message.strip()):
        yield invalid(f"{path}.message", message, "must not contain line breaks")
    elif _LINE_BREAK.search(text.strip()) and not message:
        yield required(f"{path}.message", "message must be specified if rule contains line breaks")
    if (rule.get("messageExpression") or "").isspace():
        yield required(f"{path}.messageExpression", "messageExpression must be non-empty if specified")
    if rule.get("reason") not in (None, *_REASONS):
        yield not_supported(f"{path}.reason", rule["reason"], _REASONS)
    if target.isspace():
        yield invalid(f"{path}.fieldPath", target, "must be non-empty if specified")
    if _LINE_BREAK.search(target):
        yield invalid(f"{path}.fieldPath", target, "must not contain line breaks")
    if field_path(target, schema) is None:
        yield invalid(f"{path}.fieldPath", target, "must be a valid path")


def _shown(rule: Rule) -> Struct:
    zeros = {
        "rule": "",
        "message": "",
        "messageExpression": "",
        "reason": None,
        "fieldPath": "",
        "optionalOldSelf": None,
    }
    return Struct({key[0].upper() + key[1:]: rule.get(key, zero) for key, zero in zeros.items()})


def _too_costly(path: str, what: str, factor: float) -> FieldError:
    times = "more than 100" if factor > 100 else f"{factor:f}" if factor < 1.5 else f"{factor:.1f}"
    advice = (
        "try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and "
        "strings are declared"
    )
    return forbidden(path, f"{what} exceeds budget by factor of {times}x ({advice})")


@dataclass(slots=True)
class _Compilation:
    minor: int
    stored: set[str]
    is_unchanged: bool  # An accepted rule stays valid, even if a release estimates its cost differently.
    costs: dict[str, int] = field(default_factory=dict)

    def place(self, place: _Place, is_resource: bool) -> Iterator[FieldError]:
        subject = subject_of(place.schema, is_resource)
        if subject.type is None:
            cause = (
                f"failed to construct type information for {KEYWORD} rules: unable to convert structural schema to "
                "CEL declarations"
            )
            yield FieldError("Internal error", f"{place.path}.{KEYWORD}", None, f"internal error: {cause}")
            return
        for at, rule in enumerate(place.schema[KEYWORD]):
            yield from self._rule(rule, subject, place, f"{place.path}.{KEYWORD}[{at}]")

    def _rule(self, rule: Rule, subject: Subject, place: _Place, path: str) -> Iterator[FieldError]:
        count = (
            schemas.REQUEST_BYTES_MAX // (schemas.bytes_min(place.schema) + 1)
            if place.count_max is None
            else place.count_max
        )
        uses_old_self = False
        for key, compile_one, times in (("rule", subject.condition, count), ("messageExpression", subject.message, 1)):
            if not rule.get(key):
                break
            try:
                program = compile_one(rule, usable_minor(self.minor, rule[key] in self.stored))
            except Unusable as error:
                yield invalid(f"{path}.{key}", _shown(rule), str(error))
                break
            uses_old_self |= key == "rule" and "oldSelf" in program.variables
            cost = self.costs[f"{path}.{key}"] = min(subject.worst_cost(program, self.minor) * times, UNKNOWN)
            if cost > _EXPRESSION_COST_MAX and not self.is_unchanged:
                yield _too_costly(f"{path}.{key}", f"estimated {key} cost", cost / _EXPRESSION_COST_MAX)
        if uses_old_self and place.uncorrelatable:
            yield invalid(
                f"{path}.rule",
                rule["rule"],
                f"oldSelf cannot be used on the uncorrelatable portion of the schema within {place.uncorrelatable}",
            )
        if not uses_old_self and rule.get("optionalOldSelf") is not None:
            yield invalid(
                f"{path}.optionalOldSelf", rule["optionalOldSelf"], "may not be set if oldSelf is not used in rule"
            )

    def total(self, path: str) -> Iterator[FieldError]:
        if (total := sum(self.costs.values())) <= _SCHEMA_COST_MAX:
            return
        for costly in sorted(self.costs, key=self.costs.__getitem__, reverse=True)[:4]:
            if self.costs[costly] >= _SCHEMA_COST_MAX // 100:
                yield forbidden(
                    costly, "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema"
                )
        yield _too_costly(
            path, f"{KEYWORD} estimated rule cost total for entire OpenAPIv3 schema", total / _SCHEMA_COST_MAX
        )
