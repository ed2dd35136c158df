"""Pure: replica sets: a number of pods from one template."""

from kubette.api.validation import rules
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared import delegation, workload
from kubette.kube_apiserver.object_type import Stored
from kubette.stdx.mappings import get_in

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


class ReplicasStrategy(workload.WorkloadStrategy[Stored]):
    """The behaviour that ReplicaSets and ReplicationControllers share."""

    initial_status = {"replicas": 0}
    selectable: tuple[str, ...] = ("status.replicas",)
    gated = {"DeploymentReplicaSetTerminatingReplicas": ("status.terminatingReplicas",)}
    status_rule = staticmethod(_STATUS)
    printer_columns = cells.columns(
        "Name", "Desired#", "Current#", "Ready#", "Age", "Containers*", "Images*", "Selector*"
    )

    def selectable_fields(self, obj: Stored) -> dict[str, str]:
        return super().selectable_fields(obj) | {"status.replicas": str(get_in(obj, "status", "replicas") or 0)}


class ReplicaSetStrategy(ReplicasStrategy[k8s.ReplicaSet]):
    selectable = ()  # Upstream refuses `status.replicas` for this kind.

    def default(self, obj: k8s.ReplicaSet) -> None:
        spec = obj.setdefault("spec", {})
        workload.default_template(spec)
        spec.setdefault("replicas", 1)

    def validate(self, obj: k8s.ReplicaSet) -> Errors:
        return super().validate(obj) + delegation.incomplete(Field(obj), self.minor)

    def validate_metadata_update(self, obj: k8s.ReplicaSet, old: k8s.ReplicaSet) -> Errors:
        return super().validate_metadata_update(obj, old) + delegation.changed(obj, old, self.minor)

    def validate_spec(self, obj: k8s.ReplicaSet) -> Errors:
        spec = Field(obj)["spec"]
        errors = spec.check(rules.counts("replicas", "minReadySeconds"))
        errors += workload.selected_template(spec, "deployment")  # upstream says deployment here too
        return errors + workload.runs_for_ever(spec["template"], "ReplicaSet")

    def cells(self, obj: k8s.ReplicaSet, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        status = obj.get("status") or {}
        counts = [spec.get("replicas", 1), status.get("replicas") or 0, status.get("readyReplicas") or 0]
        return [
            cells.name(obj),
            *counts,
            cells.age(obj, now),
            *cells.containers(cells.template(obj)),
            cells.selector(spec.get("selector")),
        ]
