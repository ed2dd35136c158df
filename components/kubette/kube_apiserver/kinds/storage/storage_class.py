"""Pure: storage classes: who makes volumes, and how."""

from typing import Any

from kubette.apimachinery import field_errors, meta, names
from kubette.apimachinery.field_errors import FieldError, child
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Object, Strategy, immutable

Errors = list[FieldError]


class StorageClassStrategy(Strategy):
    printer_columns = cells.columns("Name", "Provisioner", "ReclaimPolicy", "VolumeBindingMode", "AllowVolumeExpansion", "Age")

    def default(self, obj: Object) -> None:
        obj.setdefault("reclaimPolicy", "Delete")
        obj.setdefault("volumeBindingMode", "Immediate")

    def validate_spec(self, obj: Object) -> Errors:
        errors = driver_name(obj.get("provisioner") or "", "provisioner")
        for name, value in (obj.get("parameters") or {}).items():
            if not name:
                errors.append(field_errors.invalid("parameters", value, "field can not be empty."))
        if obj.get("reclaimPolicy") not in ("", "Delete", "Retain"):
            errors.append(field_errors.not_supported("reclaimPolicy", obj.get("reclaimPolicy"), ("Delete", "Retain")))
        mode = obj.get("volumeBindingMode")
        if mode not in ("Immediate", "WaitForFirstConsumer"):
            errors.append(field_errors.not_supported("volumeBindingMode", mode, ("Immediate", "WaitForFirstConsumer")))
        return errors + _topologies(obj.get("allowedTopologies") or [])

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        return fixed(obj, old, "parameters", "provisioner", "reclaimPolicy") + immutable(
            obj.get("volumeBindingMode"), old.get("volumeBindingMode"), "volumeBindingMode"
        )

    def cells(self, obj: Object, now: float) -> list[Any]:
        annotations = meta.annotations(obj)
        keys = ("storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class")
        default = any(annotations.get(key) == "true" for key in keys)
        return [
            cells.name(obj) + (" (default)" if default else ""),
            obj.get("provisioner") or "",
            obj.get("reclaimPolicy") or "Delete",
            obj.get("volumeBindingMode") or "Immediate",
            bool(obj.get("allowVolumeExpansion")),
            cells.age(obj, now),
        ]


def driver_name(name: str, path: str) -> Errors:
    return [field_errors.invalid(path, name.lower(), text) for text in names.qualified_name(name.lower())] if name else [field_errors.required(path)]


def fixed(obj: Object, old: Object, *fields: str) -> Errors:
    return [field_errors.forbidden(name, f"updates to {name} are forbidden.") for name in fields if (obj.get(name) or {}) != (old.get(name) or {})]


def _topologies(terms: list[Object]) -> Errors:
    errors: Errors = []
    seen: list[dict[str, set[str]]] = []
    for index, term in enumerate(terms):
        path = child(child("allowedTopologies", index), "matchLabelExpressions")
        raw: dict[str, set[str]] = {}
        for number, requirement in enumerate(term.get("matchLabelExpressions") or []):
            where, name, values = child(path, number), requirement.get("key") or "", requirement.get("values") or []
            if not values:
                errors.append(field_errors.required(child(where, "values")))
            errors += [field_errors.duplicate(child(child(where, "values"), n), value) for n, value in enumerate(values) if value in values[:n]]
            errors += [field_errors.invalid(child(where, "key"), name, text) for text in names.qualified_name(name)]
            if name in raw:
                errors.append(field_errors.duplicate(child(where, "key"), name))
            raw[name] = set(values)
        if not raw or raw in seen:
            errors.append(field_errors.duplicate(path, ""))
        seen.append(raw)
    return errors
