"""Pure: device classes: which devices a request may mean."""

from kubette.api.validation.field_checks import is_extended_resource
from kubette.api.validation.rules import (
    holds,
    optional,
    struct,
)
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.resource import devices, limited
from kubette.kube_apiserver.kinds.shared.long_names import LongNameStrategy

_RESOURCE_NAME = optional(holds(is_extended_resource, "must be a valid extended resource name"))


class DeviceClassStrategy(LongNameStrategy[k8s.DeviceClass]):
    has_generation = True
    gated = {
        "DRAExtendedResource": ("spec.extendedResourceName",),
        "DRAExtendedResourceCapacity": ("spec.extendedResourceRequest",),
    }
    printer_columns = cells.columns("Name", "Age")

    def default(self, obj: k8s.DeviceClass) -> None:
        obj.setdefault("spec", {})

    def validate_spec(self, obj: k8s.DeviceClass) -> Errors:
        rule = struct(
            selectors=devices.selectors(self.minor),
            config=limited.items(self.minor, 32, devices.CONFIGURATION),
            extendedResourceName=_RESOURCE_NAME,
        )
        return Field(obj)["spec"].check(rule)

    def cells(self, obj: k8s.DeviceClass, now: float) -> list[object]:
        return [cells.name(obj), cells.age(obj, now)]
