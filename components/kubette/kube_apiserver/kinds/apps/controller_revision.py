"""Pure: controller revisions: what a daemon set or stateful set was like."""

from typing import Any

from kubette.apimachinery import field_errors, meta
from kubette.apimachinery.field_errors import FieldError
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.shared.field_checks import not_negative
from kubette.kube_apiserver.kinds.strategy import Object, Strategy, immutable


class ControllerRevisionStrategy(Strategy):
    verbatim = "data"
    printer_columns = cells.columns("Name", "Controller", "Revision", "Age")

    def validate_spec(self, obj: Object) -> list[FieldError]:
        errors = not_negative(obj.get("revision") or 0, "revision")
        if obj.get("data") is None:
            errors.append(field_errors.required("data", "data is mandatory"))
        return errors

    def validate_change(self, obj: Object, old: Object) -> list[FieldError]:
        return not_negative(obj.get("revision"), "revision") + immutable(obj.get("data"), old.get("data"), "data")

    def cells(self, obj: Object, now: float) -> list[Any]:
        owner = meta.controller_of(obj)
        shown = "<none>"
        if owner is not None:
            group = str(owner.get("apiVersion") or "").rpartition("/")[0]
            kind = f"{owner.get('kind')}.{group}" if group else str(owner.get("kind"))
            shown = f"{kind.lower()}/{owner.get('name')}"
        return [cells.name(obj), shown, obj.get("revision") or 0, cells.age(obj, now)]
