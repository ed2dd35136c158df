"""Pure: leases: who holds something, and until when."""

from typing import Any

from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import FieldError
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Object, Strategy

Errors = list[FieldError]


class LeaseStrategy(Strategy):
    gated = {"CoordinatedLeaderElection": ("spec.strategy", "spec.preferredHolder")}
    rechecks_name = False
    qualified_finalizers = False
    allow_create_on_update = True
    allow_unconditional_update = False
    printer_columns = cells.columns("Name", "Holder", "Age")

    def validate_spec(self, obj: Object) -> Errors:
        spec = obj.get("spec") or {}
        errors: Errors = []
        duration = spec.get("leaseDurationSeconds")
        if duration is not None and duration <= 0:
            errors.append(field_errors.invalid("spec.leaseDurationSeconds", duration, "must be greater than 0"))
        transitions = spec.get("leaseTransitions")
        if transitions is not None and transitions < 0:
            errors.append(field_errors.invalid("spec.leaseTransitions", transitions, "must be greater than or equal to 0"))
        return errors

    def cells(self, obj: Object, now: float) -> list[Any]:
        return [cells.name(obj), cells.spec(obj).get("holderIdentity") or "", cells.age(obj, now)]
