"""Pure: config maps: texts and bytes by key."""

from typing import Any

from kubette.apimachinery import field_errors, names
from kubette.apimachinery.field_errors import FieldError, key
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Object, Strategy

Errors = list[FieldError]

# Of the values of a ConfigMap or Secret together.
DATA_BYTES_MAX = 1024 * 1024


def immutable_data(obj: Object, old: Object, fields: tuple[str, ...]) -> Errors:
    if not old.get("immutable"):
        return []
    errors: Errors = []
    text = "field is immutable when `immutable` is set"
    if not obj.get("immutable"):
        errors.append(field_errors.forbidden("immutable", text))
    return errors + [field_errors.forbidden(name, text) for name in fields if (obj.get(name) or {}) != (old.get(name) or {})]


class ConfigMapStrategy(Strategy):
    printer_columns = cells.columns("Name", "Data", "Age")

    def validate_spec(self, obj: Object) -> Errors:
        errors: Errors = []
        data, binary = obj.get("data") or {}, obj.get("binaryData") or {}
        size = 0
        for name, value in data.items():
            errors += [field_errors.invalid(key("data", name), name, text) for text in names.config_key(name)]
            if name in binary:
                errors.append(field_errors.invalid(key("data", name), name, "duplicate of key present in binaryData"))
            size += len(value.encode())
        for name, value in binary.items():
            errors += [field_errors.invalid(key("binaryData", name), name, text) for text in names.config_key(name)]
            size += len(value) * 3 // 4
        if size > DATA_BYTES_MAX:
            errors.append(field_errors.too_long("", DATA_BYTES_MAX))
        return errors

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        return immutable_data(obj, old, ("data", "binaryData"))

    def cells(self, obj: Object, now: float) -> list[Any]:
        return [cells.name(obj), len(obj.get("data") or {}) + len(obj.get("binaryData") or {}), cells.age(obj, now)]
