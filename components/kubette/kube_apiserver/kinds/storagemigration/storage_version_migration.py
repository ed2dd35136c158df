"""Pure: the wish that all objects of a resource be written again, in the version and with the key of today."""

from typing import Any

from kubette.apimachinery import field_errors, meta, names
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared.conditions import CONDITIONS
from kubette.kube_apiserver.kinds.shared.rules import (
    Errors,
    holds,
    optional,
    required,
    struct,
    text,
)
from kubette.kube_apiserver.kinds.strategy import Object, Strategy, immutable

_STATUS = struct(resourceVersion=optional(holds(str.isdecimal, "must be a non-negative integer")), conditions=CONDITIONS)
_ENDS = {"Succeeded": "success", "Failed": "failed"}


class StorageVersionMigrationStrategy(Strategy):
    initial_status = {}
    status_keeps_labels = True
    allow_unconditional_update = False
    printer_columns = cells.columns("Name", "Resource")

    def default(self, obj: Object) -> None:
        obj.setdefault("spec", {}).setdefault("resource", {}).setdefault("group", "")

    def validate_spec(self, obj: Object) -> Errors:
        return struct(resource=struct(resource=required(text(names.dns1035_label))))(obj["spec"], "spec")

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        return immutable(obj["spec"], old["spec"], "spec")

    def validate_status(self, obj: Object, old: Object) -> Errors:
        status = cells.status(obj)
        errors = _STATUS(status, "status")
        if before := cells.status(old).get("resourceVersion"):
            errors += immutable(status.get("resourceVersion", ""), before, "status.resourceVersion")
        ends, ended = ([end for condition, end in _ENDS.items() if meta.is_condition_true(one, condition)] for one in (obj, old))
        problems = ["Both success and failed conditions cannot be true at the same time"] if len(ends) > 1 else []
        problems += [f"Running condition cannot be true when {end} condition is true" for end in ends if meta.is_condition_true(obj, "Running")]
        problems += [f"{end.title()} condition cannot be set to false once it is true" for end in ended if end not in ends]
        return errors + [field_errors.invalid("status.conditions", status.get("conditions"), why) for why in problems]

    def cells(self, obj: Object, now: float) -> list[Any]:
        resource = cells.spec(obj).get("resource", {})
        return [cells.name(obj), f"{resource.get('resource', '')}.{resource.get('group', '')}".removesuffix(".")]
