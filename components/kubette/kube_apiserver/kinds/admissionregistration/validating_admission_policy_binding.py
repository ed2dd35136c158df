"""Pure: a ValidatingAdmissionPolicyBinding says where a policy applies, with which parameters, and what a violation
causes.
"""

from collections.abc import Iterator

from kubette.api.validation.rules import word
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors, FieldError
from kubette.kube_apiserver.kinds.admissionregistration.policy_bindings import PolicyBindingStrategy

_TWICE = (
    "must not contain both Deny and Warn (repeating the same validation failure information in the API response and "
    "headers serves no purpose)"
)
_ACTION = word("Audit", "Deny", "Warn")


def _actions(actions: Field) -> Iterator[FieldError]:
    seen = set()
    for action in actions:
        yield from action.check(_ACTION)
        if action.value in seen:
            yield from action.duplicate()
        seen.add(action.value)
    if {"Deny", "Warn"} <= seen:
        yield from actions.invalid(_TWICE)
    if not actions:
        yield from actions.required("at least one validation action is required")


class ValidatingAdmissionPolicyBindingStrategy(PolicyBindingStrategy[k8s.ValidatingAdmissionPolicyBinding]):
    def validate_spec(self, obj: k8s.ValidatingAdmissionPolicyBinding) -> Errors:
        return [*super().validate_spec(obj), *_actions(Field(obj)["spec"]["validationActions"])]
