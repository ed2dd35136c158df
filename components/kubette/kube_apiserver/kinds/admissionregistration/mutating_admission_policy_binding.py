"""Pure: MutatingAdmissionPolicyBinding: where a policy changes objects, and with which parameters."""

from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds.admissionregistration import match_resources
from kubette.kube_apiserver.kinds.admissionregistration.policy_bindings import PolicyBindingStrategy


class MutatingAdmissionPolicyBindingStrategy(PolicyBindingStrategy[k8s.MutatingAdmissionPolicyBinding]):
    def validate_spec(self, obj: k8s.MutatingAdmissionPolicyBinding) -> Errors:
        return super().validate_spec(obj) + match_resources.only_mutable(Field(obj)["spec"]["matchResources"])
