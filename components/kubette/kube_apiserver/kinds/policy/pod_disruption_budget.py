"""Pure: disruption budgets: how many of some pods may be evicted."""

from typing import Any

from kubette.apimachinery import field_errors, names, object_meta
from kubette.apimachinery.field_errors import FieldError
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared import rules
from kubette.kube_apiserver.kinds.shared.conditions import CONDITIONS
from kubette.kube_apiserver.kinds.shared.field_checks import not_negative
from kubette.kube_apiserver.kinds.strategy import Object, Strategy

Errors = list[FieldError]

_STATUS = rules.all_of(rules.struct(conditions=CONDITIONS), rules.counts("disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods"))


class PodDisruptionBudgetStrategy(Strategy):
    rechecks_name = False
    name_check = staticmethod(names.path_segment)  # upstream's validation leaves the name out
    qualified_finalizers = False
    has_generation = True
    initial_status = {"disruptionsAllowed": 0, "currentHealthy": 0, "desiredHealthy": 0, "expectedPods": 0}
    printer_columns = cells.columns("Name", "Min Available", "Max Unavailable", "Allowed Disruptions#", "Age")

    def validate_spec(self, obj: Object) -> Errors:
        spec = obj.get("spec") or {}
        errors: Errors = []
        if spec.get("minAvailable") is not None and spec.get("maxUnavailable") is not None:
            errors.append(field_errors.invalid("spec", spec, "minAvailable and maxUnavailable cannot be both set"))
        for name in ("minAvailable", "maxUnavailable"):
            value = spec.get(name)
            if isinstance(value, int):
                errors += not_negative(value, f"spec.{name}")
            elif isinstance(value, str):
                problems = names.percent(value)
                errors += [field_errors.invalid(f"spec.{name}", value, text) for text in problems]
                if not problems and int(value[:-1]) > 100:
                    errors.append(field_errors.invalid(f"spec.{name}", value, "must not be greater than 100%"))
        policy = spec.get("unhealthyPodEvictionPolicy")
        if policy is not None and policy not in ("AlwaysAllow", "IfHealthyBudget"):
            errors.append(field_errors.not_supported("spec.unhealthyPodEvictionPolicy", policy, ("AlwaysAllow", "IfHealthyBudget")))
        return errors + object_meta.label_selector(spec.get("selector"), "spec.selector")

    def validate_status(self, obj: Object, old: Object) -> list[FieldError]:
        return _STATUS(obj.get("status"), "status")

    def cells(self, obj: Object, now: float) -> list[Any]:
        spec = cells.spec(obj)
        bounds = [str(spec[field]) if spec.get(field) is not None else "N/A" for field in ("minAvailable", "maxUnavailable")]
        return [cells.name(obj), *bounds, cells.status(obj).get("disruptionsAllowed") or 0, cells.age(obj, now)]
