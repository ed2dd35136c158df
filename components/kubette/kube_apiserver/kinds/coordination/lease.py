"""Pure: leases: who holds something, and until when."""

from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in


class LeaseStrategy(Strategy[k8s.Lease]):
    gated = {"CoordinatedLeaderElection": ("spec.strategy", "spec.preferredHolder")}
    rechecks_name = False
    qualified_finalizers = False
    allow_create_on_update = True
    allow_unconditional_update = False
    printer_columns = cells.columns("Name", "Holder", "Age")

    def validate_spec(self, obj: k8s.Lease) -> Errors:
        spec = Field(obj)["spec"]
        duration = spec["leaseDurationSeconds"]
        errors = duration.invalid("must be greater than 0") if duration.is_set and duration.value <= 0 else []
        return errors + spec["leaseTransitions"].not_negative()

    def cells(self, obj: k8s.Lease, now: float) -> list[object]:
        return [cells.name(obj), get_in(obj, "spec", "holderIdentity") or "", cells.age(obj, now)]
