"""Pure: horizontal pod autoscalers: what is scaled, by which metrics, how fast."""

import math
from collections.abc import Mapping
from typing import Any, cast

from kubette.api.kinds import Kind
from kubette.api.pod_spec import resource_validation
from kubette.api.releases import NEWEST_MINOR
from kubette.api.validation import field_checks
from kubette.api.validation.rules import counts, each
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, names, quantity
from kubette.apimachinery.field_errors import Errors, child
from kubette.apimachinery.objects import Object
from kubette.apimachinery.validation import copy
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Context, Strategy
from kubette.stdx.mappings import get_in

_SCALE_UP = {
    "stabilizationWindowSeconds": 0,
    "selectPolicy": "Max",
    "policies": [
        {"type": "Pods", "value": 4, "periodSeconds": 15},
        {"type": "Percent", "value": 100, "periodSeconds": 15},
    ],
}
_SCALE_DOWN = {"selectPolicy": "Max", "policies": [{"type": "Percent", "value": 100, "periodSeconds": 15}]}
_DIRECTIONS = (("scaleUp", _SCALE_UP), ("scaleDown", _SCALE_DOWN))
_VALID_API_VERSIONS_SINCE_MINOR = 34
_REQUIRED_MAXIMUM_SINCE_MINOR = 36  # Only the wording changed.
_WINDOW_S_MAX = 3600
_PERIOD_S_MAX = 1800
_SOURCES = {
    "ContainerResource": "containerResource",
    "External": "external",
    "Object": "object",
    "Pods": "pods",
    "Resource": "resource",
}


def _directions(obj: k8s.HorizontalPodAutoscaler) -> list[k8s.HPAScalingRules]:
    return [get_in(obj, "spec", "behavior", name) or {} for name, _ in _DIRECTIONS]


def _drop_tolerances(obj: k8s.HorizontalPodAutoscaler, context: Context) -> None:
    if not context.features["HPAConfigurableTolerance"]:
        for rules in _directions(obj):
            rules.pop("tolerance", None)


class HorizontalPodAutoscalerStrategy(Strategy[k8s.HorizontalPodAutoscaler]):
    rechecks_name = False
    initial_status = {"desiredReplicas": 0, "currentMetrics": None}
    printer_columns = cells.columns("Name", "Reference", "Targets", "MinPods", "MaxPods", "Replicas", "Age")

    def __init__(self, kind: Kind, minor: int = NEWEST_MINOR, features: FeatureGates | None = None) -> None:
        super().__init__(kind, minor, features)
        self.has_generation = self.has_feature("HPAGeneration")
        self._replicas_min = 0 if self.has_feature("HPAScaleToZero") else 1

    def default(self, obj: k8s.HorizontalPodAutoscaler) -> None:
        spec = obj.setdefault("spec", {})
        spec.setdefault("minReplicas", 1)
        if not spec.get("metrics"):
            target: k8s.MetricTarget = {"type": "Utilization", "averageUtilization": 80}
            spec["metrics"] = [{"type": "Resource", "resource": {"name": "cpu", "target": target}}]
        if spec.get("behavior") is not None:
            for name, defaults in _DIRECTIONS:
                rules = cast(Object, spec["behavior"]).setdefault(name, {})
                for field, value in defaults.items():
                    rules.setdefault(field, copy(value))

    def prepare_for_create(self, obj: k8s.HorizontalPodAutoscaler, context: Context) -> None:
        super().prepare_for_create(obj, context)
        _drop_tolerances(obj, context)

    def prepare_for_update(
        self,
        obj: k8s.HorizontalPodAutoscaler,
        old: k8s.HorizontalPodAutoscaler,
        subresource: str = "",
        context: Context | None = None,
    ) -> None:
        if context is not None and not subresource and not any("tolerance" in rules for rules in _directions(old)):
            _drop_tolerances(obj, context)
        super().prepare_for_update(obj, old, subresource, context)

    def validate_spec(self, obj: k8s.HorizontalPodAutoscaler) -> Errors:
        return self._spec_errors(obj, self._replicas_min)

    def validate_change(self, obj: k8s.HorizontalPodAutoscaler, old: k8s.HorizontalPodAutoscaler) -> Errors:
        """An autoscaler that scales to zero stays valid when the feature is switched off."""
        return self._spec_errors(obj, min(self._replicas_min, old["spec"].get("minReplicas", 1)))

    def _spec_errors(self, obj: k8s.HorizontalPodAutoscaler, replicas_min: int) -> Errors:
        spec = Field(obj)["spec"]
        low = spec["minReplicas"]
        high = spec["maxReplicas"].otherwise(0)
        metrics = spec["metrics"]
        errors: Errors = []
        if low.is_set and low.value < replicas_min:
            errors += low.invalid(f"must be greater than or equal to {replicas_min}")
        if high.value < 1 and self.minor < _REQUIRED_MAXIMUM_SINCE_MINOR:
            errors += high.invalid("must be greater than 0")
        elif high.value == 0:
            errors += high.required("must be set and greater than 0")
        elif high.value < 0:
            errors += high.invalid("must be greater than or equal to 1")
        if low.is_set and high.value < low.value:
            errors += high.invalid("must be greater than or equal to `minReplicas`")
        target = spec["scaleTargetRef"]
        errors += _reference(target, self.minor, needs_group=target["kind"].value != "ReplicationController")
        errors += [error for metric in metrics for error in metric.check(_metric, self.minor)]
        if low.value == 0 and not any(metric["type"].value in ("Object", "External") for metric in metrics):
            errors += metrics.forbidden(
                "must specify at least one Object or External metric to support scaling to zero replicas"
            )
        for name, _ in _DIRECTIONS:
            if spec["behavior"][name].is_set:
                errors += _rules(spec["behavior"][name])
        return errors

    def validate_status(self, obj: k8s.HorizontalPodAutoscaler, old: k8s.HorizontalPodAutoscaler) -> Errors:
        status = Field(obj)["status"]
        errors = status.check(counts("currentReplicas", "desiredReplicas"))
        return errors + status["conditions"].check(each(counts("observedGeneration")))

    def cells(self, obj: k8s.HorizontalPodAutoscaler, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        status = obj.get("status") or {}
        reference = spec.get("scaleTargetRef") or {}
        metrics = spec.get("metrics") or []
        current = status.get("currentMetrics") or []
        texts = [
            _metric_cell(metric, current[index] if index < len(current) else {}) for index, metric in enumerate(metrics)
        ]
        targets = (
            ", ".join(texts[:2]) + (f" + {len(texts) - 2} more..." if len(texts) > 2 else "") if texts else "<none>"
        )
        minimum = spec.get("minReplicas")
        return [
            cells.name(obj),
            f"{reference.get('kind')}/{reference.get('name')}",
            targets,
            "<unset>" if minimum is None else str(minimum),
            spec.get("maxReplicas") or 0,
            status.get("currentReplicas") or 0,
            cells.age(obj, now),
        ]


def _reference(reference: Field, minor: int, *, needs_group: bool) -> Errors:
    errors = reference["kind"].check(field_checks.segment) + reference["name"].check(field_checks.segment)
    if minor < _VALID_API_VERSIONS_SINCE_MINOR:
        return errors
    version = reference["apiVersion"].otherwise("")
    group = version.value.rpartition("/")[0]
    if "/" in group:
        errors += version.invalid(f"unexpected GroupVersion string: {version.value}")
    elif needs_group and not group:
        errors += version.invalid("apiVersion must specify API group")
    return errors


def _metric(metric: Mapping[str, Any], path: str, minor: int) -> Errors:
    kind = metric.get("type") or ""
    errors: Errors = []
    if not kind:
        errors.append(field_errors.required(child(path, "type"), "must specify a metric source type"))
    if kind not in _SOURCES:
        errors.append(field_errors.not_supported(child(path, "type"), kind, tuple(_SOURCES)))
    given = [
        name for name in ("object", "external", "pods", "resource", "containerResource") if metric.get(name) is not None
    ]
    if given:
        errors += _source(given[0], metric[given[0]], child(path, given[0]), minor)
    expected = _SOURCES.get(kind)
    if expected is not None and expected not in given:
        errors.append(
            field_errors.required(child(path, expected), "must populate information for the given metric source")
        )
    if len(given) > 1:
        text = "must populate the given metric source only"
        errors += [field_errors.forbidden(child(path, name), text) for name in given if name != expected]
    return errors


def _source(kind: str, source: Object, path: str, minor: int) -> Errors:
    errors: Errors = []
    target: k8s.MetricTarget = source.get("target") or {}
    where = child(path, "target")
    value = target.get("value")
    average = target.get("averageValue")
    utilization = target.get("averageUtilization")
    if kind in ("resource", "containerResource"):
        if kind == "containerResource":
            container = source.get("container") or ""
            if not container:
                errors.append(field_errors.required(child(path, "container"), "must specify a container"))
            errors += [
                field_errors.invalid(child(path, "container"), container, text)
                for text in names.dns1123_label(container)
                if container
            ]
        name = source.get("name") or ""
        if not name:
            errors.insert(0, field_errors.required(child(path, "name"), "must specify a resource name"))
        elif kind == "containerResource":
            errors = resource_validation.container_resource(name, child(path, "name")) + errors
        errors += _target(Field(target, where))
        if utilization is None and average is None:
            text = "must set either a target raw value or a target utilization"
            errors.append(field_errors.required(child(where, "averageUtilization"), text))
        elif utilization is not None and average is not None:
            text = "may not set both a target raw value and a target utilization"
            errors.append(field_errors.forbidden(child(where, "averageValue"), text))
        return errors
    if kind == "object":
        errors += _reference(Field(source, path)["describedObject"], minor, needs_group=False)
    metric = source.get("metric") or {}
    errors += field_checks.segment(metric.get("name") or "", child(path, "metric.name"), "must specify a metric name")
    errors += _target(Field(target, where))
    if kind == "pods":
        if average is None:
            errors.append(
                field_errors.required(child(where, "averageValue"), "must specify a positive target averageValue")
            )
    elif value is None and average is None:
        text = (
            "must set either a target value or averageValue"
            if kind == "object"
            else "must set either a target value for metric or a per-pod target"
        )
        errors.append(field_errors.required(child(where, "averageValue"), text))
    elif kind == "external" and value is not None and average is not None:
        errors.append(
            field_errors.forbidden(
                child(where, "value"), "may not set both a target value for metric and a per-pod target"
            )
        )
    return errors


def _target(target: Field) -> Errors:
    kind = target["type"].otherwise("")
    errors = [] if kind else kind.required("must specify a metric target type")
    if kind.value not in ("Utilization", "Value", "AverageValue"):
        errors += kind.invalid("must be either Utilization, Value, or AverageValue")
    for amount in (target["value"], target["averageValue"]):
        if amount.is_set and quantity.parse(amount.value).nanos <= 0:
            errors += amount.invalid("must be positive")
    utilization = target["averageUtilization"]
    if utilization.is_set and utilization.value < 1:
        errors += utilization.invalid("must be greater than 0")
    return errors


def _within(number: Field, limit: float, *, zero: bool = False) -> Errors:
    number = number.otherwise(0)
    if number.value < 0 or (number.value == 0 and not zero):
        return number.invalid("must be greater than or equal to zero" if zero else "must be greater than zero")
    return number.invalid(f"must be less than or equal to {limit}") if number.value > limit else []


def _rules(rules: Field) -> Errors:
    errors = _within(rules["stabilizationWindowSeconds"], _WINDOW_S_MAX, zero=True)
    errors += rules["selectPolicy"].if_set_one_of("Disabled", "Max", "Min")
    if not rules["policies"]:
        errors += rules["policies"].required("must specify at least one Policy")
    for policy in rules["policies"]:
        errors += policy["type"].otherwise("").one_of("Percent", "Pods")
        errors += _within(policy["value"], math.inf)
        errors += _within(policy["periodSeconds"], _PERIOD_S_MAX)
    if rules["tolerance"] and quantity.parse(rules["tolerance"].value).nanos < 0:
        errors += rules["tolerance"].invalid(field_checks.NOT_NEGATIVE)
    return errors


def _pair(current: str | None, target: str | None) -> str:
    return f"{'<unknown>' if current is None else current}/{target}"


def _metric_cell(metric: Mapping[str, Any], current: Mapping[str, Any]) -> str:
    field = str(metric.get("type") or "")
    field = field[:1].lower() + field[1:]
    source = metric.get(field) or {}
    seen = get_in(current, field, "current") or {}
    target = source.get("target") or {}
    match field:
        case "resource" | "containerResource":
            if target.get("averageValue") is not None:
                text = _pair(seen.get("averageValue"), target["averageValue"])
            else:
                used = seen.get("averageUtilization")
                wanted = target.get("averageUtilization")
                text = _pair(None if used is None else f"{used}%", "<auto>" if wanted is None else f"{wanted}%")
            return f"{source.get('name')}: {text}"
        case "pods":
            return _pair(seen.get("averageValue"), target.get("averageValue"))
        case "external" | "object":
            if target.get("averageValue") is not None:
                return _pair(seen.get("averageValue"), target["averageValue"]) + " (avg)"
            return _pair(seen.get("value"), target.get("value"))
    return "<unknown type>"
