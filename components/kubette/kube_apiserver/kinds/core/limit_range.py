"""Pure: limit ranges: what one pod, container or claim may ask for (upstream's `ValidateLimitRange`)."""

from collections.abc import Callable, Mapping
from typing import Any

from kubette.api.pod_spec import resource_validation
from kubette.api.validation import resource_lists
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, meta, names, quantity
from kubette.apimachinery.field_errors import Errors, child, key
from kubette.apimachinery.quantity import Quantity
from kubette.kube_apiserver.kinds.strategy import Context, Strategy
from kubette.stdx.mappings import get_in

_TYPES = ("Container", "PersistentVolumeClaim", "Pod")
_AMOUNTS = ("max", "min", "default", "defaultRequest", "maxLimitRequestRatio")
# Each row has the field to blame, an amount that must not exceed the next one, and the names of both in upstream's
# message.
_ORDER = (
    ("min", "min", "max", "min value", "max value"),
    ("defaultRequest", "min", "defaultRequest", "min value", "default request value"),
    ("defaultRequest", "defaultRequest", "max", "default request value", "max value"),
    ("defaultRequest", "defaultRequest", "default", "default request value", "default limit value"),
    ("default", "min", "default", "min value", "default value"),
    ("default", "default", "max", "default value", "max value"),
)


class LimitRangeStrategy(Strategy[k8s.LimitRange]):
    allow_create_on_update = True

    def default(self, obj: k8s.LimitRange) -> None:
        for item in get_in(obj, "spec", "limits") or []:
            for name in _AMOUNTS:
                resource_lists.round_up(Field(item)[name].value)
            if item.get("type") != "Container":
                continue
            default = item.setdefault("default", {})
            request = item.setdefault("defaultRequest", {})
            for source, target in ((item.get("max"), default), (default, request), (item.get("min"), request)):
                for name, amount in (source or {}).items():
                    target.setdefault(name, amount)
            if not default:
                del item["default"]
            if not request:
                del item["defaultRequest"]

    def prepare_for_create(self, obj: k8s.LimitRange, context: Context) -> None:
        super().prepare_for_create(obj, context)
        if not meta.name(obj) and meta.uid(obj):
            meta.metadata(obj)["name"] = meta.uid(obj)

    def validate_spec(self, obj: k8s.LimitRange) -> Errors:
        errors: Errors = []
        seen: set[str] = set()
        for item in Field(obj)["spec"]["limits"]:
            kind = item["type"].otherwise("")
            errors += kind.text(_type_problems)
            if kind.value in seen:
                errors += kind.duplicate()
            seen.add(kind.value)
            errors += _limit(item.value, kind.value, item.path)
        return errors


def _type_problems(kind: str) -> list[str]:
    problems = names.qualified_name(kind)
    return problems or ([] if "/" in kind or kind in _TYPES else ["must be a standard limit type or fully qualified"])


def _limit(item: Mapping[str, Any], kind: str, path: str) -> Errors:
    errors: Errors = []
    is_of_pods = kind in ("Pod", "Container")
    check: Callable[[str, str], Errors] = (
        resource_validation.container_resource if is_of_pods else resource_validation.standard_name
    )
    amounts: dict[str, dict[str, Quantity]] = {}
    for field in _AMOUNTS:
        found = item.get(field) or {}
        where = child(path, field)
        if kind == "Pod" and field in ("default", "defaultRequest"):
            if found:
                errors.append(field_errors.forbidden(where, "may not be specified when `type` is 'Pod'"))
            found = {}
        amounts[field] = {name: quantity.parse(amount) for name, amount in found.items()}
        for name in found:
            errors += check(name, key(where, name))
    if kind == "PersistentVolumeClaim" and "storage" not in {**amounts["min"], **amounts["max"]}:
        errors.append(
            field_errors.required(
                child(path, "limits"), "either minimum or maximum storage value is required, but neither was provided"
            )
        )
    for name in dict.fromkeys(name for found in amounts.values() for name in found):
        errors += _order({field: found[name] for field, found in amounts.items() if name in found}, name, path)
    return errors


def _order(amounts: dict[str, Quantity], name: str, path: str) -> Errors:
    """Check that the minimum, the defaults, the maximum and the ratio of one resource agree."""
    errors: Errors = []
    for field, less, more, less_text, more_text in _ORDER:
        if less in amounts and more in amounts and amounts[less] > amounts[more]:
            text = f"{less_text} {amounts[less]} is greater than {more_text} {amounts[more]}"
            bound = less if less == "min" else more
            shown = amounts[bound if field == "default" else field]  # as upstream
            errors.append(field_errors.invalid(key(child(path, field), name), str(shown), text))
    ratio = amounts.get("maxLimitRequestRatio")
    where = key(child(path, "maxLimitRequestRatio"), name)
    if ratio is not None:
        if ratio < quantity.parse("1"):
            errors.append(field_errors.invalid(where, str(ratio), f"ratio {ratio} is less than 1"))
        low = amounts.get("min")
        high = amounts.get("max")
        if low and high is not None and ratio.nanos * low.nanos > high.nanos * 10**9:
            errors.append(
                field_errors.invalid(
                    where, str(ratio), f"ratio {ratio} is greater than max/min = {high.nanos / low.nanos:f}"
                )
            )
    default = amounts.get("default")
    request = amounts.get("defaultRequest")
    if None not in (default, request) and default != request and not resource_validation.may_overcommit(name):
        text = f"default value {default} must equal to defaultRequest value {request} in {name}"
        errors.append(field_errors.invalid(key(child(path, "defaultRequest"), name), str(request), text))
    return errors
