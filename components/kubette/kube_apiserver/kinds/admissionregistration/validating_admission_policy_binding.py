"""Pure: ValidatingAdmissionPolicyBinding: where a policy holds, with which parameters, and what follows when it is broken."""

from kubette.apimachinery import field_errors
from kubette.kube_apiserver.kinds.admissionregistration.policy_bindings import PolicyBindingStrategy
from kubette.kube_apiserver.kinds.shared.rules import Errors, each, holds, unique, word
from kubette.kube_apiserver.kinds.strategy import Object

_TWICE = "must not contain both Deny and Warn (repeating the same validation failure information in the API response and headers serves no purpose)"
_ACTIONS = each(word("Audit", "Deny", "Warn"), unique(), holds(lambda actions: not {"Deny", "Warn"} <= set(actions), _TWICE))


class ValidatingAdmissionPolicyBindingStrategy(PolicyBindingStrategy):
    def validate_spec(self, obj: Object) -> Errors:
        actions, path = obj["spec"].get("validationActions"), "spec.validationActions"
        errors = _ACTIONS(actions, path) if actions else [field_errors.required(path, "at least one validation action is required")]
        return super().validate_spec(obj) + errors
