"""Pure: storage classes: who makes volumes, and how."""

from collections.abc import Sequence

from kubette.api import changes
from kubette.api.validation.rules import unique
from kubette.api.validation.walk import Field
from kubette.apimachinery import field_errors, k8s, meta, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.admission.defaults import newest_default
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.cells import ColumnDefinition
from kubette.kube_apiserver.kinds.shared import node_labels
from kubette.kube_apiserver.kinds.strategy import Row, Strategy

_DEFAULT = "storageclass.kubernetes.io/is-default-class"
_PARAMETERS_MAX = 512
_PARAMETERS_BYTES_MAX = 256 * 1024
_SAYS_IMMUTABLE_SINCE_MINOR = 36


class StorageClassStrategy(Strategy[k8s.StorageClass]):
    printer_columns = cells.columns(
        "Name", "Provisioner", "ReclaimPolicy", "VolumeBindingMode", "AllowVolumeExpansion", "Age"
    )

    def default(self, obj: k8s.StorageClass) -> None:
        obj.setdefault("reclaimPolicy", "Delete")
        obj.setdefault("volumeBindingMode", "Immediate")

    def validate_spec(self, obj: k8s.StorageClass) -> Errors:
        new = Field(obj)
        errors = new["provisioner"].check(driver_name) + parameter_errors(new["parameters"])
        if new["reclaimPolicy"].value != "":
            errors += new["reclaimPolicy"].one_of("Delete", "Retain")
        return (
            errors
            + new["volumeBindingMode"].one_of("Immediate", "WaitForFirstConsumer")
            + _topologies(new["allowedTopologies"])
        )

    def validate_transition(self, obj: k8s.StorageClass, old: k8s.StorageClass) -> Errors:
        new = Field(obj)
        before = Field(old)
        fields = ("parameters", "provisioner", "reclaimPolicy")
        if self.minor >= _SAYS_IMMUTABLE_SINCE_MINOR:
            errors = [error for name in fields for error in new[name].same_as(before[name])]
        else:
            errors = fixed(obj, old, *fields)
        return errors + new["volumeBindingMode"].same_as(before["volumeBindingMode"])

    def warnings(self, obj: k8s.StorageClass, old: k8s.StorageClass | None = None) -> list[str]:
        deprecated = node_labels.deprecated(self.minor)
        texts: list[str] = []
        for term in Field(obj)["allowedTopologies"]:
            for requirement in term["matchLabelExpressions"]:
                if (key := requirement["key"]).value in deprecated:
                    texts += key.warning(deprecated[key.value])
        return texts

    def table(self, objects: Sequence[k8s.StorageClass], now: float) -> tuple[list[ColumnDefinition], list[Row]]:
        columns, rows = super().table(objects, now)
        if changes.MARKS_ONE_DEFAULT_CLASS.is_in(self.minor) and (effective := newest_default(objects, _DEFAULT)):
            for obj, row in zip(objects, rows, strict=True):
                if meta.name(obj) != effective:
                    row["cells"][0] = meta.name(obj)
        return columns, rows

    def cells(self, obj: k8s.StorageClass, now: float) -> list[object]:
        annotations = meta.annotations(obj)
        keys = (_DEFAULT, "storageclass.beta.kubernetes.io/is-default-class")
        default = any(annotations.get(key) == "true" for key in keys)
        return [
            cells.name(obj) + (" (default)" if default else ""),
            obj.get("provisioner") or "",
            obj.get("reclaimPolicy") or "Delete",
            obj.get("volumeBindingMode") or "Immediate",
            bool(obj.get("allowVolumeExpansion")),
            cells.age(obj, now),
        ]


def driver_name(name: str | None, path: str) -> Errors:
    return field_errors.malformed(path, name.lower(), names.qualified_name) if name else [field_errors.required(path)]


def parameter_errors(parameters: Field) -> Errors:
    entries = parameters.value or {}
    if len(entries) > _PARAMETERS_MAX:
        return parameters.too_long(_PARAMETERS_MAX)  # Upstream speaks of bytes here too.
    errors = parameters.showing("").invalid("field can not be empty.") if "" in entries else []
    if sum(len((name + value).encode()) for name, value in entries.items()) > _PARAMETERS_BYTES_MAX:
        errors += parameters.too_long(_PARAMETERS_BYTES_MAX)
    return errors


def fixed(obj: k8s.KubeObject, old: k8s.KubeObject, *fields: str) -> Errors:
    changed = [name for name in fields if (obj.get(name) or {}) != (old.get(name) or {})]
    return [error for name in changed for error in Field(obj)[name].forbidden(f"updates to {name} are forbidden.")]


def _topologies(terms: Field) -> Errors:
    errors: Errors = []
    seen: list[dict[str, set[str]]] = []
    for term in terms:
        raw: dict[str, set[str]] = {}
        for requirement in term["matchLabelExpressions"]:
            name = requirement["key"].otherwise("")
            values = requirement["values"]
            errors += (values.check(unique()) if values else values.required()) + name.text(names.qualified_name)
            if name.value in raw:
                errors += name.duplicate()
            raw[name.value] = set(values.value or ())
        if not raw or raw in seen:
            errors += term["matchLabelExpressions"].showing("").duplicate()
        seen.append(raw)
    return errors
