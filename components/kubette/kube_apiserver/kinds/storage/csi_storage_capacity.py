"""Pure: how much room a class of storage has, and where."""

from kubette.apimachinery import k8s, names, object_meta, quantity
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds.shared import field_checks
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Strategy


class CSIStorageCapacityStrategy(Strategy[k8s.CSIStorageCapacity]):
    allow_unconditional_update = False

    def validate_spec(self, obj: k8s.CSIStorageCapacity) -> Errors:
        new = Field(obj)
        errors = new["storageClassName"].text(names.dns1123_subdomain) + new["nodeTopology"].check(
            object_meta.label_selector
        )
        if quantity.parse(obj.get("capacity", "0")).nanos < 0:
            errors += new["capacity"].invalid(field_checks.NOT_NEGATIVE)
        return errors

    def validate_transition(self, obj: k8s.CSIStorageCapacity, old: k8s.CSIStorageCapacity) -> Errors:
        return [
            error
            for name in ("nodeTopology", "storageClassName")
            for error in Field(obj)[name].same_as(Field(old)[name])
        ]
