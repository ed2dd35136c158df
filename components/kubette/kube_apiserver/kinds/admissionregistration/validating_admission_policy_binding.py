"""Pure: ValidatingAdmissionPolicyBinding: where a policy holds, with which parameters, and what follows when it is broken."""

from collections.abc import Iterator

from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import FieldError
from kubette.kube_apiserver.kinds.admissionregistration.policy_bindings import PolicyBindingStrategy
from kubette.kube_apiserver.kinds.shared.rules import Errors, word
from kubette.kube_apiserver.kinds.strategy import Object

_TWICE = "must not contain both Deny and Warn (repeating the same validation failure information in the API response and headers serves no purpose)"
_ACTION = word("Audit", "Deny", "Warn")


def _actions(actions: list[str], path: str) -> Iterator[FieldError]:
    for at, action in enumerate(actions):
        yield from _ACTION(action, f"{path}[{at}]")
        if actions.index(action) < at:
            yield field_errors.duplicate(f"{path}[{at}]", action)
    if "Deny" in actions and "Warn" in actions:
        yield field_errors.invalid(path, actions, _TWICE)
    if not actions:
        yield field_errors.required(path, "at least one validation action is required")


class ValidatingAdmissionPolicyBindingStrategy(PolicyBindingStrategy):
    def validate_spec(self, obj: Object) -> Errors:
        return [*super().validate_spec(obj), *_actions(obj["spec"].get("validationActions", []), "spec.validationActions")]
