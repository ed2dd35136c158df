"""Pure: classes of the attributes that a volume may change while it lives."""

from typing import Any

from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.storage.storage_class import driver_name, fixed
from kubette.kube_apiserver.kinds.strategy import Strategy

Errors = list[FieldError]


class VolumeAttributesClassStrategy(Strategy):
    printer_columns = cells.columns("Name", "DriverName", "Age")

    def validate_spec(self, obj: Object) -> Errors:
        errors = Field(obj)["driverName"].check(driver_name)
        parameters = Field(obj)["parameters"]
        return errors if parameters else errors + parameters.required("must contain at least one key/value pair")

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        return fixed(obj, old, "driverName", "parameters")

    def cells(self, obj: Object, now: float) -> list[Any]:
        return [cells.name(obj), obj.get("driverName") or "", cells.age(obj, now)]
