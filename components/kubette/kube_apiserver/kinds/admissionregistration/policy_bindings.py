"""Pure: what the bindings of validating and of mutating admission policies have in common."""

from typing import Any

from kubette.apimachinery import field_errors, names
from kubette.apimachinery.object_meta import label_selector
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.admissionregistration import match_resources
from kubette.kube_apiserver.kinds.shared.rules import SUBDOMAIN, Errors, optional, required, struct, text, word
from kubette.kube_apiserver.kinds.strategy import Object, Strategy


def _name_or_selector(reference: Object, path: str) -> Errors:
    given = {name: rule for name, rule in (("name", text(names.path_segment)), ("selector", label_selector)) if name in reference}
    errors = [] if given else [field_errors.required(path, "one of name or selector must be specified")]
    for name, rule in given.items():
        errors += rule(reference[name], f"{path}.{name}")
        if len(given) > 1:
            errors.append(field_errors.forbidden(f"{path}.{name}", "name and selector are mutually exclusive"))
    return errors


_SPEC = struct(
    policyName=required(SUBDOMAIN),
    paramRef=optional(_name_or_selector, struct(parameterNotFoundAction=required(word("Deny", "Allow")))),
    matchResources=optional(match_resources.VALID),
)


class PolicyBindingStrategy(Strategy):
    has_generation = True
    allow_unconditional_update = False
    qualified_finalizers = False
    printer_columns = cells.columns("Name", "PolicyName", "ParamRef", "Age")

    def default(self, obj: Object) -> None:
        match_resources.default(obj.setdefault("spec", {}).get("matchResources"))

    def validate_spec(self, obj: Object) -> Errors:
        return _SPEC(obj["spec"], "spec")

    def cells(self, obj: Object, now: float) -> list[Any]:
        spec = cells.spec(obj)
        return [cells.name(obj), spec.get("policyName", ""), _reference_text(spec.get("paramRef") or {}), cells.age(obj, now)]


def _reference_text(reference: Object) -> str:
    if "name" in reference:
        return f"{reference.get('namespace', '*')}/{reference['name']}"
    if "selector" not in reference:
        return "<unset>"
    # Upstream prints its struct.
    labels = "".join(f"{key}: {value}," for key, value in sorted(reference["selector"].get("matchLabels", {}).items()))
    requirements = "".join(
        f"LabelSelectorRequirement{{Key:{one['key']},Operator:{one['operator']},Values:[{' '.join(one.get('values', ()))}],}},"
        for one in reference["selector"].get("matchExpressions", ())
    )
    return f"&LabelSelector{{MatchLabels:map[string]string{{{labels}}},MatchExpressions:[]LabelSelectorRequirement{{{requirements}}},}}"
