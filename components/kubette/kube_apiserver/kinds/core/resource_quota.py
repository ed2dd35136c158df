"""Pure: resource quotas: what may be limited, and for which objects (upstream's `ValidateResourceQuotaSpec`)."""

from kubette.api.pod_spec import resource_validation
from kubette.api.validation import field_checks, resource_lists, rules
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s
from kubette.apimachinery.field_errors import Errors, key
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.cells import ColumnDefinition
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in

_OF_PODS = frozenset(["pods", "cpu", "memory", "requests.cpu", "requests.memory", "limits.cpu", "limits.memory"])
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
    "must be 'Exists' when scope is any of ResourceQuotaScopeTerminating, ResourceQuotaScopeNotTerminating, "
    "ResourceQuotaScopeBestEffort, ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity"
)
_NOT_FOR_IT = "unsupported scope applied to resource"

_AGE_LAST_SINCE_MINOR = 33


class ResourceQuotaStrategy(Strategy[k8s.ResourceQuota]):
    rechecks_name = False
    initial_status = {}
    printer_columns = cells.columns("Name", "Request", "Limit", "Age")

    def default(self, obj: k8s.ResourceQuota) -> None:
        resource_lists.round_up(get_in(obj, "spec", "hard"))
        for name in ("hard", "used"):
            resource_lists.round_up(get_in(obj, "status", name))

    def validate_spec(self, obj: k8s.ResourceQuota) -> Errors:
        spec = Field(obj)["spec"]
        # Scopes restrict only the standard names, not those of extended resources or object counts.
        hard = {name for name in spec["hard"].value or () if "/" not in name}
        errors = spec["hard"].check(_amounts) + (_selector(spec, hard) if spec["scopeSelector"].is_set else [])
        return errors + _scopes(spec["scopes"], hard)

    def validate_transition(self, obj: k8s.ResourceQuota, old: k8s.ResourceQuota) -> Errors:
        spec = Field(obj)["spec"]
        before = Field(old)["spec"]
        is_same = set(spec["scopes"].value or ()) == set(before["scopes"].value or ())
        return [] if is_same else spec["scopes"].invalid(field_errors.IMMUTABLE)

    def validate_status(self, obj: k8s.ResourceQuota, old: k8s.ResourceQuota) -> Errors:
        return Field(obj)["status"].check(rules.struct(hard=_amounts, used=_amounts))

    def columns(self) -> list[ColumnDefinition]:
        name, request, limit, age = super().columns()
        return [name, request, limit, age] if self.minor >= _AGE_LAST_SINCE_MINOR else [name, age, request, limit]

    def cells(self, obj: k8s.ResourceQuota, now: float) -> list[object]:
        status = obj.get("status") or {}
        hard = status.get("hard") or {}
        used = status.get("used") or {}
        shown = {resource: f"{resource}: {used.get(resource, '0')}/{hard[resource]}" for resource in sorted(hard)}
        requests = ", ".join(text for resource, text in shown.items() if not resource.startswith("limits."))
        limits = ", ".join(text for resource, text in shown.items() if resource.startswith("limits."))
        if self.minor < _AGE_LAST_SINCE_MINOR:
            return [cells.name(obj), cells.age(obj, now), requests, limits]
        return [cells.name(obj), requests, limits, cells.age(obj, now)]


def _amounts(amounts: dict[str, str] | None, path: str) -> Errors:
    errors: Errors = []
    for name, amount in (amounts or {}).items():
        where = key(path, name)
        errors += resource_validation.standard_name(name, where)
        if (
            "/" not in name
            and name not in resource_validation.OF_QUOTAS
            and not name.startswith(("hugepages-", "requests.hugepages-"))
        ):
            errors.append(field_errors.invalid(where, name, "must be a standard resource for quota"))
        errors += field_checks.resource_amount(name, amount, where)
    return errors


def _scopes(scopes: Field, hard: set[str]) -> Errors:
    errors: Errors = []
    for scope in dict.fromkeys(scopes.value or ()):
        if scope not in _SCOPES:
            errors += scopes.invalid("unsupported scope")
        elif not hard <= _SCOPES[scope]:
            errors += scopes.invalid(_NOT_FOR_IT)
    return errors + _conflicts(set(scopes.value or ()), scopes)


def _selector(spec: Field, hard: set[str]) -> Errors:
    errors: Errors = []
    expressions = spec["scopeSelector"]["matchExpressions"]
    # Printed with the names of Go's fields.
    shown = [
        {
            "ScopeName": one["scopeName"].value or "",
            "Operator": one["operator"].value or "",
            "Values": one["values"].value,
        }
        for one in expressions
    ]
    for expression in (one.named_as(expressions) for one in expressions):
        scope = expression["scopeName"].otherwise("")
        operator = expression["operator"].otherwise("")
        values = expression["values"]
        if scope.value not in _SCOPES:
            errors += scope.invalid("unsupported scope")
        elif not hard <= _SCOPES[scope.value]:
            errors += expressions.showing(field_errors.Struct(MatchExpressions=shown)).invalid(_NOT_FOR_IT)
        if scope.value in _SCOPES and scope.value not in _WITH_VALUES and operator.value != "Exists":
            errors += operator.invalid(_EXISTS_TEXT)
        if operator.value in ("In", "NotIn"):
            errors += (
                []
                if values
                else values.required("must be at least one value when `operator` is 'In' or 'NotIn' for scope selector")
            )
        elif operator.value in ("Exists", "DoesNotExist"):
            errors += (
                values.invalid("must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector")
                if values
                else []
            )
        else:
            errors += operator.invalid("not a valid selector operator")
    return errors + _conflicts({one["scopeName"].value for one in expressions}, spec["scopes"].named_as(expressions))


def _conflicts(scopes: set[str], blamed: Field) -> Errors:
    return [error for pair in _CONFLICTS if pair <= scopes for error in blamed.invalid("conflicting scopes")]
