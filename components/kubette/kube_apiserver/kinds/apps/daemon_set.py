"""Pure: daemon sets."""

from typing import Any

from kubette.apimachinery import field_errors, meta, object_meta
from kubette.apimachinery.field_errors import FieldError, child
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.pod_spec import pod_validation
from kubette.kube_apiserver.kinds.shared import rules, workload
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Context
from kubette.stdx.mappings import get_in

Errors = list[FieldError]

# The template's own generation, from before ControllerRevisions; kubectl still shows it.
_TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"

_STATUS = rules.all_of(
    rules.counts(
        "currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady", "observedGeneration"
    ),
    rules.counts("updatedNumberScheduled", "numberAvailable", "numberUnavailable", "collisionCount"),
)


class DaemonSetStrategy(workload.WorkloadStrategy):
    initial_status = {
        "currentNumberScheduled": 0,
        "numberMisscheduled": 0,
        "desiredNumberScheduled": 0,
        "numberReady": 0,
    }
    status_rule = staticmethod(_STATUS)
    printer_columns = cells.columns(
        "Name",
        "Desired#",
        "Current#",
        "Ready#",
        "Up-to-date#",
        "Available#",
        "Node Selector",
        "Age",
        "Containers*",
        "Images*",
        "Selector*",
    )

    def default(self, obj: Object) -> None:
        spec = workload.spec_of(obj)
        workload.default_template(spec)
        strategy = spec.setdefault("updateStrategy", {})
        if not strategy.get("type"):
            strategy["type"] = "RollingUpdate"
        if strategy["type"] == "RollingUpdate":
            rolling = strategy.setdefault("rollingUpdate", {})
            rolling.setdefault("maxUnavailable", 1)
            rolling.setdefault("maxSurge", 0)
        spec.setdefault("revisionHistoryLimit", 10)

    def prepare_for_create(self, obj: Object, context: Context) -> None:
        super().prepare_for_create(obj, context)
        meta.metadata(obj).setdefault("annotations", {}).setdefault(_TEMPLATE_GENERATION, "1")

    def prepare_for_update(
        self, obj: Object, old: Object, subresource: str = "", context: Context | None = None
    ) -> None:
        super().prepare_for_update(obj, old, subresource, context)
        if subresource == "status":
            return
        generation = int(meta.annotations(old).get(_TEMPLATE_GENERATION) or 0)
        if get_in(obj, "spec", "template") != get_in(old, "spec", "template"):
            generation += 1
        if generation:
            meta.metadata(obj).setdefault("annotations", {})[_TEMPLATE_GENERATION] = str(generation)

    def validate_spec(self, obj: Object) -> Errors:
        spec = Field(obj)["spec"]
        selector = spec["selector"]
        template = spec["template"]
        strategy = spec["updateStrategy"].otherwise({})
        errors = selector.check(object_meta.label_selector) or workload.unmatched(template, selector.value)
        if selector.is_set and not selector["matchLabels"] and not selector["matchExpressions"]:
            errors += selector.invalid("empty selector is invalid for daemonset")
        errors += template.check_struct(pod_validation.pod_template) + workload.runs_for_ever(template, "DaemonSet")
        errors += spec["minReadySeconds"].not_negative()
        if strategy["type"].value == "RollingUpdate":
            errors += strategy["rollingUpdate"].check_struct(_rolling_update)
        elif strategy["type"].value != "OnDelete":
            errors += strategy.not_supported(("RollingUpdate", "OnDelete"))
        return errors + spec["revisionHistoryLimit"].not_negative()

    def validate_change(self, obj: Object, old: Object) -> Errors:
        return self.validate_transition(obj, old) + self.validate_spec(obj)

    def cells(self, obj: Object, now: float) -> list[Any]:
        fields = (
            "desiredNumberScheduled",
            "currentNumberScheduled",
            "numberReady",
            "updatedNumberScheduled",
            "numberAvailable",
        )
        node_selector = cells.labels(get_in(cells.template(obj), "spec", "nodeSelector"))
        counts = [cells.status(obj).get(field) or 0 for field in fields]
        return [
            cells.name(obj),
            *counts,
            node_selector,
            cells.age(obj, now),
            *cells.containers(cells.template(obj)),
            cells.selector(cells.spec(obj).get("selector")),
        ]


def _rolling_update(rolling: Object, path: str) -> Errors:
    fields = [(rolling.get(name), child(path, name)) for name in ("maxUnavailable", "maxSurge")]
    errors = [error for value, where in fields for error in workload.int_or_percent(value, where)]
    errors += [error for value, where in fields for error in workload.at_most_all(value, where)]
    unavailable, surge = (not workload.is_zero(value) for value, _ in fields)
    if unavailable and surge:
        errors.append(
            field_errors.invalid(fields[1][1], fields[1][0], "may not be set when maxUnavailable is non-zero")
        )
    elif not unavailable and not surge:
        errors.append(field_errors.required(fields[0][1], "cannot be 0 when maxSurge is 0"))
    return errors
