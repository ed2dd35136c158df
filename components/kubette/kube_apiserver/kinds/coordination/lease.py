"""Pure: leases: who holds something, and until when."""

from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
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
        errors += spec["leaseTransitions"].not_negative()
        return errors + _coordination(spec) if spec.has_any("strategy", "preferredHolder") else errors

    def cells(self, obj: k8s.Lease, now: float) -> list[object]:
        return [cells.name(obj), get_in(obj, "spec", "holderIdentity") or "", cells.age(obj, now)]


def _coordination(spec: Field) -> Errors:
    # Upstream's path names the field twice.
    strategy = spec.named_as(spec["strategy"])["strategy"]
    if "/" in (strategy.value or ""):
        return strategy.text(names.qualified_name)
    errors = strategy.if_set_one_of("OldestEmulationVersion")
    if spec["preferredHolder"] and not strategy:
        errors += spec["preferredHolder"].forbidden("may only be specified if `strategy` is defined")
    return errors
