"""Pure: namespaces, with the finalizers in their spec."""

from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta, names, object_meta
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Context, Strategy, restore
from kubette.stdx.mappings import get_in


class NamespaceStrategy(Strategy[k8s.Namespace]):
    name_check = staticmethod(names.dns1123_label)
    initial_status = {"phase": "Active"}
    selectable = ("status.phase",)
    printer_columns = cells.columns("Name", "Status", "Age")

    def default(self, obj: k8s.Namespace) -> None:
        if meta.name(obj):
            self._label(obj)
        obj.setdefault("spec", {})
        obj.setdefault("status", {}).setdefault("phase", "Active")

    def _label(self, obj: k8s.Namespace) -> None:
        meta.metadata(obj).setdefault("labels", {})["kubernetes.io/metadata.name"] = meta.name(obj)

    def prepare_for_create(self, obj: k8s.Namespace, context: Context) -> None:
        super().prepare_for_create(obj, context)
        self._label(obj)
        finalizers = obj["spec"].setdefault("finalizers", [])
        if "kubernetes" not in finalizers:
            finalizers.append("kubernetes")

    def prepare_for_update(
        self, obj: k8s.Namespace, old: k8s.Namespace, subresource: str = "", context: Context | None = None
    ) -> None:
        super().prepare_for_update(obj, old, subresource, context)
        if subresource == "finalize":
            restore(obj, old, "status")
        elif not subresource:
            restore(obj, old, "spec")

    def validate_spec(self, obj: k8s.Namespace) -> Errors:
        finalizers = Field(obj)["spec"]["finalizers"]
        return [error for one in finalizers for error in _finalizer(one.named_as(finalizers))]

    def validate_change(self, obj: k8s.Namespace, old: k8s.Namespace) -> Errors:
        return [error for one in Field(obj)["spec"]["finalizers"] for error in _finalizer(one)]

    def validate_status(self, obj: k8s.Namespace, old: k8s.Namespace) -> Errors:
        status = Field(obj)["status"]
        wanted, when = ("Terminating", "not empty") if meta.is_being_deleted(obj) else ("Active", "empty")
        phase = status["phase"].named_as(status["Phase"])
        return (
            [] if phase.value == wanted else phase.invalid(f"may only be '{wanted}' if `deletionTimestamp` is {when}")
        )

    def cells(self, obj: k8s.Namespace, now: float) -> list[object]:
        return [cells.name(obj), get_in(obj, "status", "phase") or "", cells.age(obj, now)]


def _finalizer(name: Field) -> Errors:
    return name.text(names.qualified_name) + name.check(object_meta.unqualified_finalizer)
