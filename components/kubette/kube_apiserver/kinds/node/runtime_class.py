"""Pure: runtime classes: how containers of a pod are run, and what that costs its node."""

from typing import Any

from kubette.apimachinery import field_errors, names, object_meta
from kubette.apimachinery.field_errors import FieldError
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.pod_spec import pod_defaults, resource_validation, scheduling_validation
from kubette.kube_apiserver.kinds.strategy import Object, Strategy, immutable

Errors = list[FieldError]


class RuntimeClassStrategy(Strategy):
    qualified_finalizers = False
    allow_create_on_update = True
    printer_columns = cells.columns("Name", "Handler", "Age")

    def default(self, obj: Object) -> None:
        pod_defaults.round_up((obj.get("overhead") or {}).get("podFixed"))

    def validate_spec(self, obj: Object) -> Errors:
        handler, scheduling = obj.get("handler") or "", obj.get("scheduling") or {}
        errors = [field_errors.invalid("handler", handler, text) for text in names.dns1123_label(handler)]
        fixed = (obj.get("overhead") or {}).get("podFixed")
        if fixed:
            errors += resource_validation.of_container({"limits": fixed}, set(), "overhead")
        errors += object_meta.labels(scheduling.get("nodeSelector"), "scheduling.nodeSelector")
        tolerations = scheduling.get("tolerations") or []
        errors += scheduling_validation.tolerations(tolerations, "scheduling.tolerations.tolerations")  # upstream says it twice
        first: dict[str, int] = {}
        for index, toleration in enumerate(tolerations):
            if first.setdefault(str(sorted(toleration.items())), index) != index:
                errors.append(field_errors.duplicate(f"scheduling.tolerations[{index}]", toleration))
        return errors

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        return immutable(obj.get("handler", ""), old.get("handler"), "handler")

    def cells(self, obj: Object, now: float) -> list[Any]:
        return [cells.name(obj), obj.get("handler") or "", cells.age(obj, now)]
