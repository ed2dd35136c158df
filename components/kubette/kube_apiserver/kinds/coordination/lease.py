"""Pure: leases: who holds something, and until when."""

from typing import Any

from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Strategy

Errors = list[FieldError]


class LeaseStrategy(Strategy):
    gated = {"CoordinatedLeaderElection": ("spec.strategy", "spec.preferredHolder")}
    rechecks_name = False
    qualified_finalizers = False
    allow_create_on_update = True
    allow_unconditional_update = False
    printer_columns = cells.columns("Name", "Holder", "Age")

    def validate_spec(self, obj: Object) -> Errors:
        spec = Field(obj)["spec"]
        duration = spec["leaseDurationSeconds"]
        errors = duration.invalid("must be greater than 0") if duration.is_set and duration.value <= 0 else []
        return errors + spec["leaseTransitions"].not_negative()

    def cells(self, obj: Object, now: float) -> list[Any]:
        return [cells.name(obj), cells.spec(obj).get("holderIdentity") or "", cells.age(obj, now)]
