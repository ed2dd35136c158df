"""Pure: what the bindings of validating and of mutating admission policies have in common."""

from typing import TypeVar

from kubette.api.validation.rules import SUBDOMAIN, optional, required, struct, text, word
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, names
from kubette.apimachinery.field_errors import Errors
from kubette.apimachinery.object_meta import label_selector
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.admissionregistration import match_resources
from kubette.kube_apiserver.kinds.admissionregistration.reserved_names import ReservedNamesStrategy


def _name_or_selector(reference: k8s.ParamRef, path: str) -> Errors:
    found = Field(reference, path)
    given = {
        name: rule
        for name, rule in (("name", text(names.path_segment)), ("selector", label_selector))
        if found[name].is_set
    }
    errors = [] if given else found.required("one of name or selector must be specified")
    for name, rule in given.items():
        errors += found[name].check(rule)
        if len(given) > 1:
            errors += found[name].forbidden("name and selector are mutually exclusive")
    return errors


_SPEC = struct(
    policyName=required(SUBDOMAIN),
    paramRef=optional(_name_or_selector, struct(parameterNotFoundAction=required(word("Deny", "Allow")))),
    matchResources=optional(match_resources.VALID),
)


_PolicyBinding = TypeVar("_PolicyBinding", k8s.ValidatingAdmissionPolicyBinding, k8s.MutatingAdmissionPolicyBinding)


class PolicyBindingStrategy(ReservedNamesStrategy[_PolicyBinding]):
    has_generation = True
    allow_unconditional_update = False
    qualified_finalizers = False
    printer_columns = cells.columns("Name", "PolicyName", "ParamRef", "Age")

    def default(self, obj: _PolicyBinding) -> None:
        match_resources.default(obj.setdefault("spec", {}).get("matchResources"))

    def validate_spec(self, obj: _PolicyBinding) -> Errors:
        return Field(obj)["spec"].check(_SPEC)

    def cells(self, obj: _PolicyBinding, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        return [
            cells.name(obj),
            spec.get("policyName", ""),
            _reference_text(spec.get("paramRef") or {}),
            cells.age(obj, now),
        ]


def _reference_text(reference: k8s.ParamRef) -> str:
    if "name" in reference:
        return f"{reference.get('namespace', '*')}/{reference['name']}"
    if "selector" not in reference:
        return "<unset>"
    # Upstream prints its struct.
    labels = "".join(f"{key}: {value}," for key, value in sorted(reference["selector"].get("matchLabels", {}).items()))
    requirements = "".join(
        (
            f"LabelSelectorRequirement{{Key:{one['key']},Operator:{one['operator']},"
            f"Values:[{' '.join(one.get('values', ()))}],}},"
        )
        for one in reference["selector"].get("matchExpressions", ())
    )
    return (
        f"&LabelSelector{{MatchLabels:map[string]string{{{labels}}},"
        f"MatchExpressions:[]LabelSelectorRequirement{{{requirements}}},}}"
    )
