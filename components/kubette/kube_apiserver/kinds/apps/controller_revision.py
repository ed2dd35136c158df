"""Pure: controller revisions: the history of a daemon set or stateful set."""

from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta
from kubette.apimachinery.field_errors import FieldError
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Strategy

_OBJECT_DATA_SINCE_MINOR = 31


class ControllerRevisionStrategy(Strategy[k8s.ControllerRevision]):
    verbatim = "data"
    printer_columns = cells.columns("Name", "Controller", "Revision", "Age")

    def validate_spec(self, obj: k8s.ControllerRevision) -> list[FieldError]:
        errors = Field(obj)["revision"].not_negative()
        if obj.get("data") is None:
            errors += Field(obj)["data"].required("data is mandatory")
        elif self.minor >= _OBJECT_DATA_SINCE_MINOR and not isinstance(Field(obj)["data"].value, dict):
            errors += Field(obj)["data"].required("data must be a valid JSON object")
        return errors

    def validate_change(self, obj: k8s.ControllerRevision, old: k8s.ControllerRevision) -> list[FieldError]:
        return Field(obj)["revision"].not_negative() + Field(obj)["data"].same_as(Field(old)["data"])

    def cells(self, obj: k8s.ControllerRevision, now: float) -> list[object]:
        owner = meta.controller_of(obj)
        shown = "<none>"
        if owner is not None:
            group = (owner.get("apiVersion") or "").rpartition("/")[0]
            kind = f"{owner.get('kind')}.{group}" if group else str(owner.get("kind"))
            shown = f"{kind.lower()}/{owner.get('name')}"
        return [cells.name(obj), shown, obj.get("revision") or 0, cells.age(obj, now)]
