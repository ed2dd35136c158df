"""Pure: how much room a class of storage has, and where."""

from kubette.apimachinery import field_errors, names, object_meta, quantity
from kubette.apimachinery.field_errors import FieldError
from kubette.kube_apiserver.kinds.shared import field_checks
from kubette.kube_apiserver.kinds.strategy import Object, Strategy, immutable

Errors = list[FieldError]


class CSIStorageCapacityStrategy(Strategy):
    def validate_spec(self, obj: Object) -> Errors:
        storage_class = obj.get("storageClassName") or ""
        errors = [field_errors.invalid("storageClassName", storage_class, text) for text in names.dns1123_subdomain(storage_class)]
        errors += object_meta.label_selector(obj.get("nodeTopology"), "nodeTopology")
        if quantity.parse(obj.get("capacity", "0")).nanos < 0:
            errors.append(field_errors.invalid("capacity", obj["capacity"], field_checks.NOT_NEGATIVE))
        return errors

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        return [error for name in ("nodeTopology", "storageClassName") for error in immutable(obj.get(name), old.get(name), name)]
