"""Pure: the forms in which autoscaling/v1 keeps the fields of v2 in annotations.

Metrics have the flat form of the former v2beta1. The behaviour is upstream's internal struct, with Go's field names.
"""

from typing import Any

from kubette.apimachinery import quantity
from kubette.apimachinery.objects import Object
from kubette.stdx.mappings import get_dotted

# For each source of metrics, its flat fields and their paths in v2.
# `*` is `target` in a spec and `current` in a status.
_RESOURCE = {"name": "name", "*AverageUtilization": "*.averageUtilization", "*AverageValue": "*.averageValue"}
_SOURCES = {
    "object": {
        "target": "describedObject",
        "metricName": "metric.name",
        "*Value": "*.value",
        "selector": "metric.selector",
        "averageValue": "*.averageValue",
    },
    "pods": {"metricName": "metric.name", "*AverageValue": "*.averageValue", "selector": "metric.selector"},
    "resource": _RESOURCE,
    "containerResource": {**_RESOURCE, "container": "container"},
    "external": {
        "metricName": "metric.name",
        "metricSelector": "metric.selector",
        "*Value": "*.value",
        "*AverageValue": "*.averageValue",
    },
}
_NAMES = ("name", "container", "metricName")  # These are empty if they are absent.
# The quantities that are zero if they are absent.
_ALWAYS_SET = {
    "object": ("targetValue", "currentValue"),
    "pods": ("targetAverageValue", "currentAverageValue"),
    "resource": ("currentAverageValue",),
    "containerResource": ("currentAverageValue",),
    "external": ("currentValue",),
}


def flat_metric(metric: Object, side: str) -> Object:
    """Convert a metric of v2. `side` is `target` or `current`."""
    flat: Object = {"type": metric.get("type", "")}
    for source in _SOURCES:
        if source not in metric:
            continue
        flat[source] = {}
        for name, path in _fields(source, side):
            if (value := _or_zero(get_dotted(metric[source], path), source, name)) is not None:
                flat[source][name] = value
    return flat


def nested_metric(flat: Object, side: str) -> Object:
    """Convert a metric to v2. Raises ValueError, TypeError or AttributeError if it is malformed."""
    metric: Object = {"type": flat.get("type") or ""}
    for source in _SOURCES:
        if flat.get(source) is None:
            continue
        metric[source] = {side: {}}
        for name, path in _fields(source, side):
            if (value := _or_zero(flat[source].get(name), source, name)) is None:
                continue
            parent, _, last = path.rpartition(".")
            holder = metric[source].setdefault(parent, {}) if parent else metric[source]
            holder[last] = quantity.canonical(value) if name.endswith("Value") else value
        if side == "target":
            _add_type(metric[source][side], source)
    return metric


def behavior_of(printed: Any) -> Any:
    """Convert a behaviour with Go's field names, or a part of it, to v2. Raises ValueError for a malformed quantity."""
    if isinstance(printed, list):
        return list(map(behavior_of, printed))
    if not isinstance(printed, dict):
        return printed
    fields = {name[:1].lower() + name[1:]: behavior_of(value) for name, value in printed.items() if value is not None}
    for direction in ("scaleUp", "scaleDown"):
        if isinstance(fields.get(direction), dict):
            fields[direction].setdefault("policies", [])  # Upstream sets no defaults in an annotation.
    if "tolerance" in fields:
        fields["tolerance"] = quantity.canonical(fields["tolerance"])
    return fields


def _fields(source: str, side: str) -> list[tuple[str, str]]:
    return [(name.replace("*", side), path.replace("*", side)) for name, path in _SOURCES[source].items()]


def _or_zero(value: Any, source: str, name: str) -> Any:
    if value is None and name in _NAMES:
        return ""
    return "0" if value is None and name in _ALWAYS_SET[source] else value


def _add_type(target: Object, source: str) -> None:
    if source == "object" and "averageValue" in target:
        target["type"] = "AverageValue"
        if target["value"] == "0":
            del target["value"]
    elif "averageUtilization" in target:
        target["type"] = "Utilization"
    else:
        target["type"] = "Value" if "value" in target else "AverageValue"
