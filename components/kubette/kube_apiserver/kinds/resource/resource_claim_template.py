"""Pure: templates from which each pod gets a claim for devices of its own."""

from kubette.api.kinds import Kind
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, object_meta
from kubette.apimachinery.field_errors import Errors
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.resource import device_requests
from kubette.kube_apiserver.kinds.strategy import Strategy


class ResourceClaimTemplateStrategy(Strategy[k8s.ResourceClaimTemplate]):
    gated = device_requests.gated("spec.spec")
    printer_columns = cells.columns("Name", "Age")

    def __init__(self, kind: Kind, minor: int, features: FeatureGates | None = None) -> None:
        super().__init__(kind, minor, features)
        self.gated = device_requests.gated_in_release(self.gated, "spec.spec", minor)

    def default(self, obj: k8s.ResourceClaimTemplate) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("metadata", {})
        device_requests.default(spec.setdefault("spec", {}))

    def validate_spec(self, obj: k8s.ResourceClaimTemplate) -> Errors:
        spec = Field(obj)["spec"]
        errors = spec["metadata"].check(object_meta.of_template)
        has_capacities = self.has_feature("DRAConsumableCapacity")
        return errors + spec["spec"].check(device_requests.validate, self.minor, has_capacities)

    def validate_transition(self, obj: k8s.ResourceClaimTemplate, old: k8s.ResourceClaimTemplate) -> Errors:
        return Field(obj)["spec"].same_as(Field(old)["spec"])

    def cells(self, obj: k8s.ResourceClaimTemplate, now: float) -> list[object]:
        return [cells.name(obj), cells.age(obj, now)]
