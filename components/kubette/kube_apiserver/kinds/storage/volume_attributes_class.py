"""Pure: classes of the attributes that a volume may change while it lives."""

from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.storage.storage_class import driver_name, fixed, parameter_errors
from kubette.kube_apiserver.kinds.strategy import Strategy


class VolumeAttributesClassStrategy(Strategy[k8s.VolumeAttributesClass]):
    printer_columns = cells.columns("Name", "DriverName", "Age")

    def validate_spec(self, obj: k8s.VolumeAttributesClass) -> Errors:
        errors = Field(obj)["driverName"].check(driver_name)
        parameters = Field(obj)["parameters"]
        errors += parameter_errors(parameters)
        return errors if parameters else errors + parameters.required("must contain at least one key/value pair")

    def validate_change(self, obj: k8s.VolumeAttributesClass, old: k8s.VolumeAttributesClass) -> Errors:
        return self.validate_transition(obj, old) + self.validate_spec(obj)

    def validate_transition(self, obj: k8s.VolumeAttributesClass, old: k8s.VolumeAttributesClass) -> Errors:
        return fixed(obj, old, "driverName", "parameters")

    def cells(self, obj: k8s.VolumeAttributesClass, now: float) -> list[object]:
        return [cells.name(obj), obj.get("driverName") or "", cells.age(obj, now)]
