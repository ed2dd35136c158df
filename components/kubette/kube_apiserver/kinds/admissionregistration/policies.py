"""Pure: what validating and mutating admission policies have in common."""

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, TypeVar

from kubette.api.validation.rules import optional, required, struct, word
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, names
from kubette.apimachinery.field_errors import Errors, FieldError, invalid
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.admissionregistration import match_resources
from kubette.kube_apiserver.kinds.admissionregistration.reserved_names import ReservedNamesStrategy
from kubette.stdx.mappings import get_in

if TYPE_CHECKING:
    from kubette.api.cel.admission import Compiler


def _api_version(given: str, path: str) -> Errors:
    if given.count("/") > 1:
        return [invalid(path, given, f"unexpected GroupVersion string: {given}")]
    group, _, version = given.rpartition("/")
    parts = ((group, names.dns1123_subdomain(group)), (version, names.dns1035_label(version)))
    errors = [invalid(path, part, ",".join(problems)) for part, problems in parts if part and problems]
    return errors if version else [*errors, invalid(path, given, "version must be specified")]


def _kind(given: str, path: str) -> Errors:
    problems = names.dns1035_label(given.lower())
    return (
        [invalid(path, given, f"may have mixed case, but should otherwise match: {','.join(problems)}")]
        if problems
        else []
    )


_SPEC = struct(
    failurePolicy=word("Fail", "Ignore"),
    paramKind=optional(struct(apiVersion=required(_api_version), kind=required(_kind))),
    matchConstraints=required(match_resources.VALID, struct(resourceRules=required())),
)


def _expressions(value: object) -> Iterator[str]:
    if isinstance(value, list):
        for item in value:
            yield from _expressions(item)
    elif isinstance(value, dict):
        for name, one in value.items():
            yield from (one, one.strip()) if name.lower().endswith("expression") else _expressions(one)


_Policy = TypeVar("_Policy", k8s.ValidatingAdmissionPolicy, k8s.MutatingAdmissionPolicy)


class PolicyStrategy(ReservedNamesStrategy[_Policy]):
    has_generation = True
    allow_unconditional_update = False
    qualified_finalizers = False
    counted = ""  # the list whose length `kubectl get` shows

    def default(self, obj: _Policy) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("failurePolicy", "Fail")
        match_resources.default(spec.get("matchConstraints"))

    def validate(self, obj: _Policy) -> Errors:
        return self.validate_metadata(obj) + self._validate(obj, set())

    def validate_transition(self, obj: _Policy, old: _Policy) -> Errors:
        return self._validate(obj, set(_expressions(old.get("spec"))))

    def _validate(self, obj: _Policy, stored: set[str]) -> Errors:
        from kubette.api.cel.admission import Compiler
        from kubette.api.cel.types import DYN
        from kubette.kube_apiserver.expressions.match_conditions import check_match_conditions

        spec = Field(obj)["spec"]
        has_params = spec["paramKind"].is_set
        compiler: Compiler = Compiler(
            DYN if has_params else None,
            spec["variables"].is_set or spec["mutations"].is_set,
            minor=self.minor,
            stored=stored,
        )
        errors: Errors = spec.check(_SPEC) + self.validate_constraints(spec["matchConstraints"])
        errors += spec["matchConditions"].otherwise([]).check(check_match_conditions, has_params, stored, self.minor)
        for variable in spec["variables"]:
            errors += _variable(variable, compiler)
        return [*errors, *self.validate_effects(Field(obj), compiler)]

    def validate_constraints(self, constraints: Field) -> Errors:
        return []

    def validate_effects(self, policy: Field, compiler: "Compiler") -> Iterator[FieldError]:
        """Check the fields that say what the policy does with a matching request."""
        raise NotImplementedError

    def cells(self, obj: _Policy, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        kind = "{apiVersion}/{kind}".format(**spec["paramKind"]) if "paramKind" in spec else "<unset>"
        return [cells.name(obj), len(get_in(obj, "spec", self.counted, default=())), kind, cells.age(obj, now)]


def _variable(variable: Field, compiler: "Compiler") -> Iterator[FieldError]:
    from kubette.api.cel.nodes import RESERVED

    name = variable["name"].otherwise("")
    expression = variable["expression"].otherwise("")
    if not name.value.strip():
        yield from name.required("name is not specified")
    elif name.value in RESERVED or not re.fullmatch("[_a-zA-Z][_a-zA-Z0-9]*", name.value):
        yield from name.invalid("must be a valid CEL identifier")
    if expression.value.strip():
        yield from compiler.define(name.value, expression.value).errors(expression.path)
    else:
        yield from expression.required("expression is not specified")
