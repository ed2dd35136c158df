"""Pure: MutatingAdmissionPolicyBinding: where a policy changes objects, and with which parameters."""

from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds.admissionregistration import match_resources
from kubette.kube_apiserver.kinds.admissionregistration.policy_bindings import PolicyBindingStrategy
from kubette.kube_apiserver.kinds.shared.rules import Errors
from kubette.kube_apiserver.kinds.shared.walk import Field


class MutatingAdmissionPolicyBindingStrategy(PolicyBindingStrategy):
    def validate_spec(self, obj: Object) -> Errors:
        return super().validate_spec(obj) + match_resources.only_mutable(Field(obj)["spec"]["matchResources"])
