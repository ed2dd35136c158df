"""Pure: replica sets: so many pods of one template."""

from typing import Any

from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared import rules, workload
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.stdx.mappings import get_in

Errors = list[FieldError]

_STATUS = rules.all_of(
    rules.counts(
        "replicas",
        "fullyLabeledReplicas",
        "readyReplicas",
        "availableReplicas",
        "observedGeneration",
        "terminatingReplicas",
    ),
    rules.not_above("replicas", "fullyLabeledReplicas", "readyReplicas", "availableReplicas"),
    rules.not_above("readyReplicas", "availableReplicas", called="readyReplicas"),
)


class ReplicaSetStrategy(workload.WorkloadStrategy):
    initial_status = {"replicas": 0}
    selectable = ("status.replicas",)
    gated = {"DeploymentReplicaSetTerminatingReplicas": ("status.terminatingReplicas",)}
    status_rule = staticmethod(_STATUS)
    printer_columns = cells.columns(
        "Name", "Desired#", "Current#", "Ready#", "Age", "Containers*", "Images*", "Selector*"
    )

    def default(self, obj: Object) -> None:
        spec = workload.spec_of(obj)
        workload.default_template(spec)
        spec.setdefault("replicas", 1)

    def selectable_fields(self, obj: Object) -> dict[str, str]:
        return super().selectable_fields(obj) | {"status.replicas": str(get_in(obj, "status", "replicas") or 0)}

    def validate_spec(self, obj: Object) -> Errors:
        spec = Field(obj)["spec"]
        errors = spec.check(rules.counts("replicas", "minReadySeconds"))
        errors += workload.selected_template(spec, "deployment")  # upstream says deployment here too
        return errors + workload.runs_for_ever(spec["template"], "ReplicaSet")

    def cells(self, obj: Object, now: float) -> list[Any]:
        spec = cells.spec(obj)
        status = cells.status(obj)
        counts = [spec.get("replicas", 1), status.get("replicas") or 0, status.get("readyReplicas") or 0]
        return [
            cells.name(obj),
            *counts,
            cells.age(obj, now),
            *cells.containers(cells.template(obj)),
            cells.selector(spec.get("selector")),
        ]
