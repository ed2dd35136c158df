"""Pure: priority classes: which pods come first."""

from kubette.api.changes import Change
from kubette.api.priorities import HIGHEST_USER_DEFINABLE_PRIORITY, SYSTEM_PRIORITY_CLASSES
from kubette.api.validation import field_checks
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.cells import ColumnDefinition
from kubette.kube_apiserver.kinds.strategy import Context, Strategy

_SAYS_IMMUTABLE = Change(38)
_POLICY_SHOWN_SINCE_MINOR = 32


class PriorityClassStrategy(Strategy[k8s.PriorityClass]):
    rechecks_name = False
    printer_columns = cells.columns("Name", "Value#", "Global-Default?", "Age", "PreemptionPolicy")

    def default(self, obj: k8s.PriorityClass) -> None:
        obj.setdefault("preemptionPolicy", "PreemptLowerPriority")

    def prepare_for_create(self, obj: k8s.PriorityClass, context: Context) -> None:
        meta.metadata(obj)["generation"] = 1

    def validate_spec(self, obj: k8s.PriorityClass) -> Errors:
        errors: Errors = []
        if meta.name(obj).startswith("system-"):
            if why := _why_no_system_class(obj):
                text = f"priority class names with 'system-' prefix are reserved for system use only. error: {why}"
                errors += Field(obj)["metadata"]["name"].forbidden(text)
        elif obj.get("value", 0) > HIGHEST_USER_DEFINABLE_PRIORITY:
            text = f"maximum allowed value of a user defined priority is {HIGHEST_USER_DEFINABLE_PRIORITY}"
            errors += Field(obj)["value"].forbidden(text)
        return errors + Field(obj)["preemptionPolicy"].check(field_checks.one_of, ("PreemptLowerPriority", "Never"))

    def validate_change(self, obj: k8s.PriorityClass, old: k8s.PriorityClass) -> Errors:
        errors: Errors = []
        if _SAYS_IMMUTABLE.is_in(self.minor):
            errors += Field(obj)["value"].otherwise(0).same_as(Field(old)["value"].otherwise(0))
        elif obj.get("value", 0) != old.get("value", 0):
            errors += Field(obj)["value"].forbidden("may not be changed in an update.")
        return errors + Field(obj)["preemptionPolicy"].same_as(Field(old)["preemptionPolicy"])

    def columns(self) -> list[ColumnDefinition]:
        columns = super().columns()
        return columns if self.minor >= _POLICY_SHOWN_SINCE_MINOR else columns[:-1]

    def cells(self, obj: k8s.PriorityClass, now: float) -> list[object]:
        default = bool(obj.get("globalDefault"))
        row = [cells.name(obj), obj.get("value") or 0, default, cells.age(obj, now)]
        if self.minor >= _POLICY_SHOWN_SINCE_MINOR:
            row.append(obj.get("preemptionPolicy") or "")
        return row


def _why_no_system_class(obj: k8s.PriorityClass) -> str:
    name = meta.name(obj)
    if name not in SYSTEM_PRIORITY_CLASSES:
        return f"{name} is not a known system priority class"
    if obj.get("value") != SYSTEM_PRIORITY_CLASSES[name]:
        return f"value of {name} PriorityClass must be {SYSTEM_PRIORITY_CLASSES[name]}"
    return f"globalDefault of {name} PriorityClass must be false" if obj.get("globalDefault") else ""
