"""Pure: the kinds that are served in more versions than they are stored in.

Everything else is stored as it is served. Upstream converts through an internal type; so few pairs do not need one.
"""

import json
from collections.abc import Callable
from typing import Any

from kubette.api.autoscaler_annotations import behavior_of, flat_metric, nested_metric
from kubette.apimachinery import go_structs, meta, protobuf_encoding
from kubette.apimachinery.gvk import GroupVersion
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_in

_CORE_EVENTS = GroupVersion("", "v1")
_HPA_V1 = GroupVersion("autoscaling", "v1")
_HPA_V2 = GroupVersion("autoscaling", "v2")
_FLOW_CONTROL_V1BETA3 = GroupVersion("flowcontrol.apiserver.k8s.io", "v1beta3")

# In v1beta3, zero shares mean the default, unless the priority level has this annotation.
ZERO_SHARES_ANNOTATION = "flowcontrol.k8s.io/v1beta3-preserve-zero-concurrency-shares"
DEFAULT_SHARES = 30

# (events.k8s.io/v1, v1)
_EVENT_FIELDS = (
    ("regarding", "involvedObject"),
    ("note", "message"),
    ("deprecatedCount", "count"),
    ("deprecatedFirstTimestamp", "firstTimestamp"),
    ("deprecatedLastTimestamp", "lastTimestamp"),
    ("deprecatedSource", "source"),
    ("reportingController", "reportingComponent"),
)
_METRICS = "autoscaling.alpha.kubernetes.io/metrics"
_BEHAVIOR = "autoscaling.alpha.kubernetes.io/behavior"
_CONDITIONS = "autoscaling.alpha.kubernetes.io/conditions"
_CURRENT_METRICS = "autoscaling.alpha.kubernetes.io/current-metrics"


def convert(obj: Object, to: GroupVersion) -> Object:
    """Convert an object to another version of its kind, without modifying the argument.

    An object that already has that version is returned itself.
    """
    if obj.get("apiVersion") == str(to):
        return obj
    kind = obj.get("kind")
    if kind == "Event":
        return _rename(
            obj, _EVENT_FIELDS if to == _CORE_EVENTS else tuple((core, new) for new, core in _EVENT_FIELDS), to
        )
    if kind == "HorizontalPodAutoscaler":
        return _hpa_to_v2(obj) if to == _HPA_V2 else _hpa_to_v1(obj)
    if kind == "PriorityLevelConfiguration" and to == _FLOW_CONTROL_V1BETA3:
        return _level_to_v1beta3(obj)
    if kind == "PriorityLevelConfiguration" and obj.get("apiVersion") == str(_FLOW_CONTROL_V1BETA3):
        return _level_from_v1beta3(obj, to)
    return {**obj, "apiVersion": str(to)}


def _level_to_v1beta3(obj: Object) -> Object:
    level = {**obj, "apiVersion": str(_FLOW_CONTROL_V1BETA3)}
    if get_in(obj, "spec", "limited", "nominalConcurrencyShares") == 0:
        annotations = {**meta.annotations(obj), ZERO_SHARES_ANNOTATION: ""}
        level["metadata"] = {**obj["metadata"], "annotations": annotations}
    return level


def _level_from_v1beta3(obj: Object, to: GroupVersion) -> Object:
    level = {**obj, "apiVersion": str(to), "metadata": _annotations(obj, {}, (ZERO_SHARES_ANNOTATION,))}
    limited = get_in(obj, "spec", "limited")
    if limited is not None and not limited.get("nominalConcurrencyShares"):
        shares = 0 if ZERO_SHARES_ANNOTATION in meta.annotations(obj) else DEFAULT_SHARES
        level["spec"] = {**obj["spec"], "limited": {**limited, "nominalConcurrencyShares": shares}}
    return level


def _rename(obj: Object, pairs: tuple[tuple[str, str], ...], to: GroupVersion) -> Object:
    names = dict(pairs)
    return {names.get(name, name): value for name, value in obj.items()} | {"apiVersion": str(to)}


def _annotations(obj: Object, changes: dict[str, Any], dropped: tuple[str, ...]) -> dict[str, Any]:
    metadata = dict(obj.get("metadata") or {})
    annotations = {name: value for name, value in (metadata.get("annotations") or {}).items() if name not in dropped}
    for name, value in changes.items():
        if value:
            annotations[name] = json.dumps(value, separators=(",", ":"))
    metadata.pop("annotations", None)
    if annotations:
        metadata["annotations"] = annotations
    return metadata


def _is_cpu_utilization(metric: dict[str, Any], value_field: str) -> bool:
    resource = metric.get("resource") or {}
    return (
        metric.get("type") == "Resource"
        and resource.get("name") == "cpu"
        and get_in(resource, value_field, "averageUtilization") is not None
    )


def _v1_condition(condition: Object) -> Object:
    """Return a condition as Go writes it, so that the annotation does not depend on a client's order of keys."""
    optional = {name: condition[name] for name in ("reason", "message") if name in condition}
    return {"type": "", "status": "", "lastTransitionTime": None} | optional | condition


def _conditions(carried: list[Object]) -> list[Object]:
    conditions = []
    for condition in carried:
        conditions.append({name: value for name, value in condition.items() if value is not None})
    return conditions


def _hpa_to_v1(obj: Object) -> Object:
    """Convert a HorizontalPodAutoscaler to v1. As upstream, fields that v1 lacks are kept in annotations."""
    spec = dict(obj.get("spec") or {})
    status = dict(obj.get("status") or {})
    metrics = spec.pop("metrics", None) or []
    current = status.pop("currentMetrics", None) or []
    others = []
    behavior = spec.pop("behavior", None)
    if status:
        status.setdefault("currentReplicas", 0)  # v1 always writes it
    for metric in metrics:
        if _is_cpu_utilization(metric, "target") and "targetCPUUtilizationPercentage" not in spec:
            spec["targetCPUUtilizationPercentage"] = metric["resource"]["target"]["averageUtilization"]
        else:
            others.append(flat_metric(metric, "target"))
    for metric in current:
        if _is_cpu_utilization(metric, "current") and "currentCPUUtilizationPercentage" not in status:
            status["currentCPUUtilizationPercentage"] = metric["resource"]["current"]["averageUtilization"]
    changes = {
        _METRICS: others,
        _BEHAVIOR: behavior and go_structs.printed(behavior, "autoscaling.HorizontalPodAutoscalerBehavior"),
        _CONDITIONS: [_v1_condition(condition) for condition in status.pop("conditions", None) or ()],
        _CURRENT_METRICS: [flat_metric(metric, "current") for metric in current],
    }
    return {
        **obj,
        "apiVersion": str(_HPA_V1),
        "metadata": _annotations(obj, changes, ()),
        "spec": spec,
        "status": status,
    }


def _metrics_reader(side: str) -> Callable[[Any], list[Object]]:
    return lambda metrics: [nested_metric(metric, side) for metric in metrics]


def _hpa_to_v2(obj: Object) -> Object:
    spec = dict(obj.get("spec") or {})
    status = dict(obj.get("status") or {})
    annotations = get_in(obj, "metadata", "annotations") or {}

    def carried(name: str, part: str, field: str, read: Callable[[Any], Any]) -> Any:
        """Read a field from its annotation. As upstream, drop a value of the wrong type: no schema has checked it, and
        it would break every list response.
        """
        try:
            value = read(json.loads(annotations[name]))
            protobuf_encoding.message({"apiVersion": str(_HPA_V2), "kind": obj["kind"], part: {field: value}})
        except (KeyError, ValueError, TypeError, AttributeError):
            return None
        return value

    metrics = carried(_METRICS, "spec", "metrics", _metrics_reader("target")) or []
    utilization = spec.pop("targetCPUUtilizationPercentage", None)
    if utilization is not None:
        metrics.append(
            {
                "type": "Resource",
                "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": utilization}},
            }
        )
    current = carried(_CURRENT_METRICS, "status", "currentMetrics", _metrics_reader("current")) or []
    if status.get("currentReplicas") == 0:
        del status["currentReplicas"]  # v2 leaves out a zero.
    used = status.pop("currentCPUUtilizationPercentage", None)
    if used is not None and not current:
        current.append({"type": "Resource", "resource": {"name": "cpu", "current": {"averageUtilization": used}}})
    for target, name, value in (
        (spec, "metrics", metrics),
        (spec, "behavior", carried(_BEHAVIOR, "spec", "behavior", behavior_of)),
        (status, "conditions", carried(_CONDITIONS, "status", "conditions", _conditions)),
        (status, "currentMetrics", current),
    ):
        if value:
            target[name] = value
    metadata = _annotations(obj, {}, (_METRICS, _BEHAVIOR, _CONDITIONS, _CURRENT_METRICS))
    return {**obj, "apiVersion": str(_HPA_V2), "metadata": metadata, "spec": spec, "status": status}
