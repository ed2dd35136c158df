"""Pure: the CSI drivers of one node."""

from typing import Any

from kubette.apimachinery import field_errors, names
from kubette.apimachinery.field_errors import FieldError, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.pod_spec import volume_sources
from kubette.kube_apiserver.kinds.shared import field_checks
from kubette.kube_apiserver.kinds.strategy import Object, Strategy

Errors = list[FieldError]

_MUTABLE_COUNT_SINCE_MINOR = 35
_NODE_ID_LENGTH_MAX = 256


class CSINodeStrategy(Strategy):
    printer_columns = cells.columns("Name", "Drivers#", "Age")

    def validate_spec(self, obj: Object) -> Errors:
        errors: Errors = []
        seen: set[str] = set()
        for index, driver in enumerate((obj.get("spec") or {}).get("drivers") or []):
            where, name, node = child("spec.drivers", index), driver.get("name") or "", driver.get("nodeID") or ""
            errors += volume_sources.csi_driver(name, child(where, "name"))
            if not node:
                errors.append(field_errors.required(child(where, "nodeID")))
            elif len(node) > _NODE_ID_LENGTH_MAX:
                errors.append(field_errors.invalid(child(where, "nodeID"), node, f"must be {_NODE_ID_LENGTH_MAX} characters or less"))
            count = (driver.get("allocatable") or {}).get("count")
            errors += field_checks.not_negative(count, child(where, "allocatable.count"))
            keys = driver.get("topologyKeys") or []
            errors += [field_errors.duplicate(where, one) for number, one in enumerate(keys) if one in keys[:number]]
            errors += [field_errors.invalid(where, one, text) for one in keys for text in names.qualified_name(one)]
            if name in seen:
                errors.append(field_errors.duplicate(child(where, "name"), name))
            seen.add(name)
        return errors

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        """Drivers come and go, but do not change; from some release on the number of their volumes may."""
        before = {driver.get("name"): driver for driver in cells.spec(old).get("drivers") or ()}
        free = {"allocatable": None} if self.minor >= _MUTABLE_COUNT_SINCE_MINOR else {}
        changed = [one for one in cells.spec(obj).get("drivers") or () if one | free != before.get(one.get("name"), one) | free]
        return [field_errors.invalid("spec.drivers", driver, field_errors.IMMUTABLE) for driver in changed]

    def cells(self, obj: Object, now: float) -> list[Any]:
        return [cells.name(obj), len(cells.spec(obj).get("drivers") or []), cells.age(obj, now)]
