"""Pure: the CSI drivers of one node."""

from kubette.api.pod_spec import volume_sources
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import USER_METADATA, Strategy
from kubette.stdx.mappings import get_in

_NODE_ID_LENGTH_MAX = 256


class CSINodeStrategy(Strategy[k8s.CSINode]):
    status_keeps = USER_METADATA
    allow_unconditional_update = False
    gated = {"CSIControllerGetNodeInfo": ("spec.driverRegistrations",), "CSIVolumeHealth": ("status.storageHealth",)}
    printer_columns = cells.columns("Name", "Drivers#", "Age")

    def validate_spec(self, obj: k8s.CSINode) -> Errors:
        errors: Errors = []
        seen: set[str] = set()
        for driver in Field(obj)["spec"]["drivers"]:
            name = driver["name"].otherwise("")
            node = driver["nodeID"]
            errors += name.check(volume_sources.csi_driver)
            if not node:
                errors += node.required()
            elif len(node.value) > _NODE_ID_LENGTH_MAX:
                errors += node.invalid(f"must be {_NODE_ID_LENGTH_MAX} characters or less")
            errors += driver["allocatable"]["count"].not_negative()
            if name.value in seen:
                errors += name.duplicate()
            seen.add(name.value)
            errors += _topology_keys(driver)
        return errors

    def validate_transition(self, obj: k8s.CSINode, old: k8s.CSINode) -> Errors:
        """Forbid changes to an existing driver's entry. Later releases allow its volume count to change."""
        before = {driver.get("name"): driver for driver in get_in(old, "spec", "drivers") or ()}
        free = {"allocatable": None} if self.has_feature("MutableCSINodeAllocatableCount") else {}
        changed = [
            one for one in get_in(obj, "spec", "drivers") or () if one | free != before.get(one.get("name"), one) | free
        ]
        return [
            error
            for driver in changed
            for error in Field(obj)["spec"]["drivers"].showing(driver).invalid(field_errors.IMMUTABLE)
        ]

    def cells(self, obj: k8s.CSINode, now: float) -> list[object]:
        return [cells.name(obj), len(get_in(obj, "spec", "drivers") or []), cells.age(obj, now)]


def _topology_keys(driver: Field) -> Errors:
    errors: Errors = []
    seen = set()
    for item in driver["topologyKeys"]:
        key = item.named_as(driver)
        if not key:
            errors += key.required()
        if key.value in seen:
            errors += key.duplicate()
        seen.add(key.value)
        errors += key.text(names.qualified_name)
    return errors
