"""Pure: deployments."""

from kubette.api.validation import rules
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, meta
from kubette.apimachinery.field_errors import Errors, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.apps import numeric_annotations
from kubette.kube_apiserver.kinds.shared import delegation, workload
from kubette.kube_apiserver.kinds.strategy import Context

_ROLLBACK_TO = "deprecated.deployment.rollback.to"
_STATUS = rules.all_of(
    rules.counts(
        "observedGeneration", "replicas", "updatedReplicas", "readyReplicas", "availableReplicas", "unavailableReplicas"
    ),
    rules.counts("terminatingReplicas", "collisionCount"),
    rules.not_above("replicas", "updatedReplicas", "readyReplicas", "availableReplicas"),
    rules.not_above("readyReplicas", "availableReplicas", called="readyReplicas"),
)


class DeploymentStrategy(workload.WorkloadStrategy[k8s.Deployment]):
    status_keeps = ("labels",)
    initial_status = {}
    gated = {
        "DeploymentReplicaSetTerminatingReplicas": ("status.terminatingReplicas",),
        "WorkloadWithDeployment": ("spec.scheduling",),
    }
    status_rule = staticmethod(_STATUS)
    printer_columns = cells.columns(
        "Name", "Ready", "Up-to-date", "Available", "Age", "Containers*", "Images*", "Selector*"
    )

    def default(self, obj: k8s.Deployment) -> None:
        spec = obj.setdefault("spec", {})
        workload.default_template(spec)
        spec.setdefault("replicas", 1)
        strategy = spec.setdefault("strategy", {})
        if not strategy.get("type"):
            strategy["type"] = "RollingUpdate"
        if strategy["type"] == "RollingUpdate":
            rolling = strategy.setdefault("rollingUpdate", {})
            rolling.setdefault("maxUnavailable", "25%")
            rolling.setdefault("maxSurge", "25%")
        spec.setdefault("revisionHistoryLimit", 10)
        spec.setdefault("progressDeadlineSeconds", 600)

    def prepare_for_create(self, obj: k8s.Deployment, context: Context) -> None:
        _check_rollback(obj, {})
        super().prepare_for_create(obj, context)

    def prepare_for_update(
        self, obj: k8s.Deployment, old: k8s.Deployment, subresource: str = "", context: Context | None = None
    ) -> None:
        _check_rollback(obj, old)
        super().prepare_for_update(obj, old, subresource, context)

    def generation_changes(self, obj: k8s.Deployment, old: k8s.Deployment) -> bool:
        # Annotations of a deployment count too: rollbacks and pauses of old were written there.
        return super().generation_changes(obj, old) or meta.annotations(obj) != meta.annotations(old)

    def validate(self, obj: k8s.Deployment) -> Errors:
        return super().validate(obj) + delegation.incomplete(Field(obj), self.minor)

    def validate_metadata_update(self, obj: k8s.Deployment, old: k8s.Deployment) -> Errors:
        return super().validate_metadata_update(obj, old) + delegation.changed(obj, old, self.minor)

    def validate_spec(self, obj: k8s.Deployment) -> Errors:
        spec = Field(obj)["spec"]
        errors = spec["replicas"].not_negative() + workload.selected_template(spec, "deployment")
        errors += workload.runs_for_ever(spec["template"], "ReplicaSet") + spec["strategy"].check_struct(_strategy)
        errors += spec.check(rules.counts("minReadySeconds", "revisionHistoryLimit", "progressDeadlineSeconds"))
        if _ROLLBACK_TO in meta.annotations(obj):
            errors += spec["rollback"]["version"].showing(numeric_annotations.number(obj, _ROLLBACK_TO)).not_negative()
        deadline = spec["progressDeadlineSeconds"]
        if deadline.is_set and deadline.value <= (spec["minReadySeconds"].value or 0):
            errors += deadline.invalid("must be greater than minReadySeconds")
        return errors

    def cells(self, obj: k8s.Deployment, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        status = obj.get("status") or {}
        ready = f"{status.get('readyReplicas') or 0}/{spec.get('replicas', 1)}"
        counts = [status.get("updatedReplicas") or 0, status.get("availableReplicas") or 0]
        return [
            cells.name(obj),
            ready,
            *counts,
            cells.age(obj, now),
            *cells.containers(cells.template(obj)),
            cells.selector(spec.get("selector")),
        ]


def _check_rollback(obj: k8s.Deployment, old: k8s.Deployment) -> None:
    if text := meta.annotations(obj).get(_ROLLBACK_TO):
        preface = f"failed to parse annotation[{_ROLLBACK_TO}]={text} as int64: "
        numeric_annotations.check(obj, old, _ROLLBACK_TO, preface)


def _strategy(strategy: k8s.DeploymentStrategy, path: str) -> Errors:
    kind = strategy.get("type")
    rolling = strategy.get("rollingUpdate")
    if kind == "Recreate":
        if rolling is not None:
            text = "may not be specified when strategy `type` is 'Recreate'"
            return [field_errors.forbidden(child(path, "rollingUpdate"), text)]
        return []
    if kind != "RollingUpdate":
        return [field_errors.not_supported(path, strategy, ("Recreate", "RollingUpdate"))]
    if rolling is None:
        return [field_errors.required(child(path, "rollingUpdate"), "this should be defaulted and never be nil")]
    return _rolling_update(rolling, child(path, "rollingUpdate"))


def _rolling_update(rolling: k8s.RollingUpdateDeployment, path: str) -> Errors:
    unavailable = rolling.get("maxUnavailable")
    surge = rolling.get("maxSurge")
    where = child(path, "maxUnavailable")
    errors = workload.int_or_percent(unavailable, where) + workload.int_or_percent(surge, child(path, "maxSurge"))
    if workload.is_zero(unavailable) and workload.is_zero(surge):
        errors.append(field_errors.invalid(where, unavailable, "may not be 0 when `maxSurge` is 0"))
    return errors + workload.at_most_all(unavailable, where)
