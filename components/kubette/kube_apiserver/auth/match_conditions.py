"""Pure: the CEL conditions that decide whether an authorization webhook is asked about a request."""

from collections.abc import Sequence
from dataclasses import dataclass

from kubette.api.cel.checker import Environment
from kubette.api.cel.program import Program, Unusable
from kubette.api.cel.types import BOOL, STRING, Type, list_of, map_of, object_of
from kubette.apimachinery.objects import Object
from kubette.component_base.configuration.versioned_config import aggregate

_STRINGS = list_of(STRING)
_RESOURCE_FIELDS = ("namespace", "verb", "group", "version", "resource", "subresource", "name")


class ConditionError(Exception):
    """No condition is false, and at least one could not be evaluated. The failure policy decides."""


@dataclass(frozen=True, slots=True)
class Condition:
    text: str
    program: Program


def _request_type(has_selectors: bool) -> Type:
    resource = dict.fromkeys(_RESOURCE_FIELDS, STRING)
    if has_selectors:
        term = object_of("kubernetes.SelectorRequirement", {"key": STRING, "operator": STRING, "values": _STRINGS})
        selector = {"rawSelector": STRING, "requirements": list_of(term)}
        resource["fieldSelector"] = object_of("kubernetes.FieldSelectorAttributes", selector)
        resource["labelSelector"] = object_of("kubernetes.LabelSelectorAttributes", selector)
    fields = {
        "resourceAttributes": object_of("kubernetes.ResourceAttributes", resource),
        "nonResourceAttributes": object_of("kubernetes.NonResourceAttributes", {"path": STRING, "verb": STRING}),
        "user": STRING,
        "groups": _STRINGS,
        "extra": map_of(STRING, _STRINGS),
        "uid": STRING,
    }
    return object_of("kubernetes.SubjectAccessReviewSpec", fields)


def compile_condition(text: str, has_selectors: bool) -> Condition:
    """Compile one condition, which must give a boolean. Raises Unusable."""
    program = Program(text, Environment({"request": _request_type(has_selectors)}))
    if program.type != BOOL:
        raise Unusable(f"must evaluate to bool but got {program.type.full_name}")
    return Condition(text, program)


def matches(conditions: Sequence[Condition], spec: Object) -> bool:
    """Return whether all conditions hold for the spec of a SubjectAccessReview. Raises ConditionError."""
    variables = {"request": _with_empty_fields(spec)}
    errors = []
    for condition in conditions:
        outcome = condition.program.run(variables)
        if outcome.error is not None:
            errors.append(f"cel evaluation error: expression '{condition.text}' resulted in error: {outcome.error}")
        elif not outcome.value:
            return False
    if errors:
        raise ConditionError(aggregate(errors))
    return True


def _with_empty_fields(spec: Object) -> Object:
    """Add the empty fields, which JSON omits but expressions can read."""
    request = {"user": "", "uid": "", "groups": [], "extra": {}} | spec
    if "resourceAttributes" not in spec:
        return request | {"nonResourceAttributes": {"path": "", "verb": ""} | spec["nonResourceAttributes"]}
    resource = dict.fromkeys(_RESOURCE_FIELDS, "") | spec["resourceAttributes"]
    if "labelSelector" in resource:
        requirements = [{"values": []} | one for one in resource["labelSelector"]["requirements"]]
        resource["labelSelector"] = {"requirements": requirements}
    return request | {"resourceAttributes": resource}
