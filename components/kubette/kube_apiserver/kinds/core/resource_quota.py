"""Pure: resource quotas: what may be limited, and for which objects (upstream's `ValidateResourceQuotaSpec`)."""

from typing import Any

from kubette.apimachinery import field_errors
from kubette.apimachinery.field_errors import FieldError, key
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.pod_spec import pod_defaults, resource_validation
from kubette.kube_apiserver.kinds.shared import field_checks, rules
from kubette.kube_apiserver.kinds.strategy import Object, Strategy, immutable

Errors = list[FieldError]

_OF_PODS = frozenset(
    [
        "pods",
        "cpu",
        "memory",
        "ephemeral-storage",
        "requests.cpu",
        "requests.memory",
        "requests.ephemeral-storage",
        "limits.cpu",
        "limits.memory",
        "limits.ephemeral-storage",
    ]
)
_SCOPES = {
    "Terminating": _OF_PODS,
    "NotTerminating": _OF_PODS,
    "BestEffort": frozenset({"pods"}),
    "NotBestEffort": _OF_PODS,
    "PriorityClass": _OF_PODS,
    "CrossNamespacePodAffinity": _OF_PODS,
    "VolumeAttributesClass": frozenset({"persistentvolumeclaims", "requests.storage"}),
}
_CONFLICTS = (frozenset({"BestEffort", "NotBestEffort"}), frozenset({"Terminating", "NotTerminating"}))
_WITH_VALUES = ("PriorityClass", "VolumeAttributesClass")
_EXISTS_TEXT = (
    "must be 'Exist' when scope is any of ResourceQuotaScopeTerminating, ResourceQuotaScopeNotTerminating, ResourceQuotaScopeBestEffort, "
    "ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity"
)
_NOT_FOR_IT = "unsupported scope applied to resource"


class ResourceQuotaStrategy(Strategy):
    rechecks_name = False
    initial_status = {}
    allow_create_on_update = True
    printer_columns = cells.columns("Name", "Request", "Limit", "Age")

    def default(self, obj: Object) -> None:
        pod_defaults.round_up((obj.get("spec") or {}).get("hard"))
        for name in ("hard", "used"):
            pod_defaults.round_up(cells.status(obj).get(name))

    def validate_spec(self, obj: Object) -> Errors:
        spec = obj.get("spec") or {}
        hard = spec.get("hard") or {}
        errors = rules.struct(hard=_amounts)(spec, "spec")
        if spec.get("scopeSelector") is not None:
            errors += _selector(spec["scopeSelector"], set(hard))
        return errors + _scopes(spec.get("scopes") or [], set(hard))

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        return immutable((obj.get("spec") or {}).get("scopes"), (old.get("spec") or {}).get("scopes"), "spec.scopes")

    def validate_status(self, obj: Object, old: Object) -> list[FieldError]:
        return rules.struct(hard=_amounts, used=_amounts)(obj.get("status"), "status")

    def cells(self, obj: Object, now: float) -> list[Any]:
        status = cells.status(obj)
        hard, used = status.get("hard") or {}, status.get("used") or {}
        shown = {resource: f"{resource}: {used.get(resource, '0')}/{hard[resource]}" for resource in sorted(hard)}
        requests = ", ".join(text for resource, text in shown.items() if not resource.startswith("limits."))
        limits = ", ".join(text for resource, text in shown.items() if resource.startswith("limits."))
        return [cells.name(obj), requests, limits, cells.age(obj, now)]


def _amounts(amounts: Object | None, path: str) -> Errors:
    errors: Errors = []
    for name, amount in (amounts or {}).items():
        where = key(path, name)
        errors += resource_validation.standard_name(name, where)
        if "/" not in name and name not in resource_validation.OF_QUOTAS and not name.startswith(("hugepages-", "requests.hugepages-")):
            errors.append(field_errors.invalid(where, name, "must be a standard resource for quota"))
        errors += field_checks.resource_amount(name, amount, where)
    return errors


def _scopes(scopes: list[str], hard: set[str]) -> Errors:
    errors: Errors = []
    for scope in dict.fromkeys(scopes):
        if scope not in _SCOPES:
            errors.append(field_errors.invalid("spec.scopes", scopes, "unsupported scope"))
        elif not hard <= _SCOPES[scope]:
            errors.append(field_errors.invalid("spec.scopes", scopes, _NOT_FOR_IT))
    return errors + [field_errors.invalid("spec.scopes", scopes, "conflicting scopes") for pair in _CONFLICTS if pair <= set(scopes)]


def _selector(selector: Object, hard: set[str]) -> Errors:
    errors: Errors = []
    path, expressions = "spec.scopeSelector.matchExpressions", selector.get("matchExpressions") or []
    # Printed with the names of Go's fields.
    shown = [{"ScopeName": one.get("scopeName") or "", "Operator": one.get("operator") or "", "Values": one.get("values")} for one in expressions]
    for expression in expressions:
        scope, operator, values = expression.get("scopeName") or "", expression.get("operator") or "", expression.get("values") or []
        if scope not in _SCOPES:
            errors.append(field_errors.invalid(f"{path}.scopeName", scope, "unsupported scope"))
        elif not hard <= _SCOPES[scope]:
            errors.append(field_errors.invalid(path, field_errors.Struct(MatchExpressions=shown), _NOT_FOR_IT))
        if scope in _SCOPES and scope not in _WITH_VALUES and operator != "Exists":
            errors.append(field_errors.invalid(f"{path}.operator", operator, _EXISTS_TEXT))
        if operator in ("In", "NotIn"):
            if not values:
                text = "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector"
                errors.append(field_errors.required(f"{path}.values", text))
        elif operator in ("Exists", "DoesNotExist"):
            if values:
                text = "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector"
                errors.append(field_errors.invalid(f"{path}.values", values, text))
        else:
            errors.append(field_errors.invalid(f"{path}.operator", operator, "not a valid selector operator"))
    given = {one.get("scopeName") for one in expressions}
    return errors + [field_errors.invalid("spec.scopes", sorted(given), "conflicting scopes") for pair in _CONFLICTS if pair <= given]
