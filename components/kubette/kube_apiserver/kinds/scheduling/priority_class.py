"""Pure: priority classes: which pods come first."""

from typing import Any

from kubette.api.priorities import HIGHEST_USER_DEFINABLE_PRIORITY, SYSTEM_PRIORITY_CLASSES
from kubette.apimachinery import meta
from kubette.apimachinery.field_errors import FieldError
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared import field_checks
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Context, Strategy

Errors = list[FieldError]

_POLICY_SHOWN_SINCE_MINOR = 32


class PriorityClassStrategy(Strategy):
    rechecks_name = False
    printer_columns = cells.columns("Name", "Value#", "Global-Default?", "Age", "PreemptionPolicy")

    def default(self, obj: Object) -> None:
        obj.setdefault("preemptionPolicy", "PreemptLowerPriority")

    def prepare_for_create(self, obj: Object, context: Context) -> None:
        meta.metadata(obj)["generation"] = 1

    def validate_spec(self, obj: Object) -> Errors:
        name = meta.name(obj)
        value = obj.get("value") or 0
        if name.startswith("system-"):
            if SYSTEM_PRIORITY_CLASSES.get(name) != value:
                text = (
                    "priority class names with 'system-' prefix are reserved for system use only. error: "
                    + name
                    + " is not a known system priority class"
                )
                return Field(obj)["metadata"]["name"].forbidden(text)
        elif value > HIGHEST_USER_DEFINABLE_PRIORITY:
            text = f"maximum allowed value of a user defined priority is {HIGHEST_USER_DEFINABLE_PRIORITY}"
            return Field(obj)["value"].forbidden(text)
        return Field(obj)["preemptionPolicy"].check(field_checks.one_of, ("PreemptLowerPriority", "Never"))

    def validate_change(self, obj: Object, old: Object) -> Errors:
        errors: Errors = []
        if obj.get("value") != old.get("value"):
            errors += Field(obj)["value"].forbidden("may not be changed in an update.")
        return errors + Field(obj)["preemptionPolicy"].same_as(Field(old)["preemptionPolicy"])

    def columns(self) -> list[dict[str, Any]]:
        columns = super().columns()
        return columns if self.minor >= _POLICY_SHOWN_SINCE_MINOR else columns[:-1]

    def cells(self, obj: Object, now: float) -> list[Any]:
        default = bool(obj.get("globalDefault"))
        row = [cells.name(obj), obj.get("value") or 0, default, cells.age(obj, now)]
        if self.minor >= _POLICY_SHOWN_SINCE_MINOR:
            row.append(obj.get("preemptionPolicy") or "")
        return row
