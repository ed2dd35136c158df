"""Pure: disruption budgets: how many of some pods may be evicted."""

from kubette.api.validation import rules
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, names, object_meta
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared import workload
from kubette.kube_apiserver.kinds.shared.conditions import condition_list
from kubette.kube_apiserver.kinds.strategy import Strategy
from kubette.stdx.mappings import get_in

_COUNTS = rules.counts("disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods")


class PodDisruptionBudgetStrategy(Strategy[k8s.PodDisruptionBudget]):
    allow_unconditional_update = False
    rechecks_name = False
    name_check = staticmethod(names.path_segment)  # upstream's validation leaves the name out
    qualified_finalizers = False
    has_generation = True
    initial_status = {"disruptionsAllowed": 0, "currentHealthy": 0, "desiredHealthy": 0, "expectedPods": 0}
    printer_columns = cells.columns("Name", "Min Available", "Max Unavailable", "Allowed Disruptions#", "Age")

    def validate_spec(self, obj: k8s.PodDisruptionBudget) -> Errors:
        spec = Field(obj)["spec"]
        bounds = [one for one in (spec["minAvailable"], spec["maxUnavailable"]) if one.is_set]
        errors = spec.invalid("minAvailable and maxUnavailable cannot be both set") if len(bounds) == 2 else []
        for bound in bounds:
            errors += bound.check(workload.int_or_percent) + bound.check(workload.at_most_all)
        errors += spec["selector"].check(object_meta.label_selector)
        return errors + spec["unhealthyPodEvictionPolicy"].if_set_one_of("AlwaysAllow", "IfHealthyBudget")

    def validate_status(self, obj: k8s.PodDisruptionBudget, old: k8s.PodDisruptionBudget) -> Errors:
        return Field(obj)["status"].check(rules.all_of(rules.struct(conditions=condition_list(self.minor)), _COUNTS))

    def cells(self, obj: k8s.PodDisruptionBudget, now: float) -> list[object]:
        spec = obj.get("spec") or {}
        bounds = [
            str(spec[field]) if spec.get(field) is not None else "N/A" for field in ("minAvailable", "maxUnavailable")
        ]
        return [cells.name(obj), *bounds, get_in(obj, "status", "disruptionsAllowed") or 0, cells.age(obj, now)]
