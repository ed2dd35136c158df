"""Pure: daemon sets."""

from kubette.api.pod_spec import pod_validation
from kubette.api.validation import rules
from kubette.api.validation.walk import Field
from kubette.apimachinery import go_structs, k8s, meta, object_meta
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.apps import numeric_annotations
from kubette.kube_apiserver.kinds.shared import workload
from kubette.kube_apiserver.kinds.strategy import Context
from kubette.stdx.mappings import get_in

# The template's own generation, from before ControllerRevisions; kubectl still shows it.
_TEMPLATE_GENERATION = "deprecated.daemonset.template.generation"
_GENERATION_MAX = 2**63 - 1

_STATUS = rules.all_of(
    rules.counts(
        "currentNumberScheduled", "numberMisscheduled", "desiredNumberScheduled", "numberReady", "observedGeneration"
    ),
    rules.counts("updatedNumberScheduled", "numberAvailable", "numberUnavailable", "collisionCount"),
)


class DaemonSetStrategy(workload.WorkloadStrategy[k8s.DaemonSet]):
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

    def default(self, obj: k8s.DaemonSet) -> None:
        spec = obj.setdefault("spec", {})
        workload.default_template(spec)
        strategy = spec.setdefault("updateStrategy", {})
        if not strategy.get("type"):
            strategy["type"] = "RollingUpdate"
        if strategy["type"] == "RollingUpdate":
            rolling = strategy.setdefault("rollingUpdate", {})
            rolling.setdefault("maxUnavailable", 1)
            rolling.setdefault("maxSurge", 0)
        spec.setdefault("revisionHistoryLimit", 10)
        # Upstream's conversion always writes this annotation, so a manager that leaves it out comes to own it.
        meta.metadata(obj).setdefault("annotations", {}).setdefault(_TEMPLATE_GENERATION, "0")

    def prepare_for_create(self, obj: k8s.DaemonSet, context: Context) -> None:
        super().prepare_for_create(obj, context)
        numeric_annotations.check(obj, {}, _TEMPLATE_GENERATION)
        generation = max(numeric_annotations.number(obj, _TEMPLATE_GENERATION), 1)
        meta.metadata(obj).setdefault("annotations", {})[_TEMPLATE_GENERATION] = str(generation)

    def prepare_for_update(
        self, obj: k8s.DaemonSet, old: k8s.DaemonSet, subresource: str = "", context: Context | None = None
    ) -> None:
        super().prepare_for_update(obj, old, subresource, context)
        numeric_annotations.check(obj, old, _TEMPLATE_GENERATION)
        generation = numeric_annotations.number(old, _TEMPLATE_GENERATION)
        if not go_structs.same(
            get_in(obj, "spec", "template"), get_in(old, "spec", "template"), "core.PodTemplateSpec"
        ):
            generation = generation + 1 if generation < _GENERATION_MAX else -_GENERATION_MAX - 1  # Go overflows.
        if generation:
            meta.metadata(obj).setdefault("annotations", {})[_TEMPLATE_GENERATION] = str(generation)

    def validate_spec(self, obj: k8s.DaemonSet) -> Errors:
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
            errors += _rolling_update(strategy["rollingUpdate"])
        elif strategy["type"].value != "OnDelete":
            errors += strategy.not_supported(("RollingUpdate", "OnDelete"))
        return errors + spec["revisionHistoryLimit"].not_negative()

    def validate_change(self, obj: k8s.DaemonSet, old: k8s.DaemonSet) -> Errors:
        errors = self.validate_transition(obj, old)
        generation = Field(numeric_annotations.number(obj, _TEMPLATE_GENERATION), "spec.templateGeneration")
        if generation.value < numeric_annotations.number(old, _TEMPLATE_GENERATION):
            errors += generation.invalid("must not be decremented") + generation.not_negative()
        return errors + self.validate_spec(obj)

    def cells(self, obj: k8s.DaemonSet, now: float) -> list[object]:
        fields = (
            "desiredNumberScheduled",
            "currentNumberScheduled",
            "numberReady",
            "updatedNumberScheduled",
            "numberAvailable",
        )
        node_selector = cells.labels(get_in(cells.template(obj), "spec", "nodeSelector"))
        counts = [get_in(obj, "status", field) or 0 for field in fields]
        return [
            cells.name(obj),
            *counts,
            node_selector,
            cells.age(obj, now),
            *cells.containers(cells.template(obj)),
            cells.selector(get_in(obj, "spec", "selector")),
        ]


def _rolling_update(rolling: Field) -> Errors:
    unavailable = rolling["maxUnavailable"]
    surge = rolling["maxSurge"]
    errors = unavailable.check(workload.int_or_percent) + surge.check(workload.int_or_percent)
    errors += unavailable.check(workload.at_most_all) + surge.check(workload.at_most_all)
    if not workload.is_zero(unavailable.value) and not workload.is_zero(surge.value):
        errors += surge.invalid("may not be set when maxUnavailable is non-zero")
    elif workload.is_zero(unavailable.value) and workload.is_zero(surge.value):
        errors += unavailable.required("cannot be 0 when maxSurge is 0")
    return errors
