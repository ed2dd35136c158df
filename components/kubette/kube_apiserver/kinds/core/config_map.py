"""Pure: config maps: texts and bytes by key."""

from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Strategy

# The limit on the total size of a ConfigMap's or Secret's values.
DATA_BYTES_MAX = 1024 * 1024


def decoded_size(base64_text: str) -> int:
    return len(base64_text.rstrip("=")) * 3 // 4


def immutable_data(obj: k8s.ConfigMap | k8s.Secret, old: k8s.ConfigMap | k8s.Secret, fields: tuple[str, ...]) -> Errors:
    if not old.get("immutable"):
        return []
    changed = [] if obj.get("immutable") else ["immutable"]
    changed += [name for name in fields if (obj.get(name) or {}) != (old.get(name) or {})]
    return [
        error for name in changed for error in Field(obj)[name].forbidden("field is immutable when `immutable` is set")
    ]


class ConfigMapStrategy(Strategy[k8s.ConfigMap]):
    printer_columns = cells.columns("Name", "Data", "Age")

    def validate_spec(self, obj: k8s.ConfigMap) -> Errors:
        errors: Errors = []
        data = Field(obj)["data"].otherwise({})
        binary = Field(obj)["binaryData"].otherwise({})
        size = 0
        for name, value in data.value.items():
            key = data.entry(name).showing(name)
            errors += key.text(names.config_key)
            if name in binary.value:
                errors += key.invalid("duplicate of key present in binaryData")
            size += len(value.encode())
        for name, value in binary.value.items():
            errors += binary.entry(name).showing(name).text(names.config_key)
            size += decoded_size(value)
        if size > DATA_BYTES_MAX:
            errors += Field(obj).entry("").too_long(DATA_BYTES_MAX)
        return errors

    def validate_transition(self, obj: k8s.ConfigMap, old: k8s.ConfigMap) -> Errors:
        return immutable_data(obj, old, ("data", "binaryData"))

    def cells(self, obj: k8s.ConfigMap, now: float) -> list[object]:
        return [cells.name(obj), len(obj.get("data") or {}) + len(obj.get("binaryData") or {}), cells.age(obj, now)]
