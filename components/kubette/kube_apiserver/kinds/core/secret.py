"""Pure: secrets, and the keys that each type of them must have."""

import base64
import json
from typing import Any

from kubette.apimachinery import field_errors, go_values, meta, names
from kubette.apimachinery.field_errors import FieldError, key
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.core.config_map import DATA_BYTES_MAX, immutable_data
from kubette.kube_apiserver.kinds.shared.walk import Field
from kubette.kube_apiserver.kinds.strategy import Object, Strategy, immutable

Errors = list[FieldError]

# Of the values of a ConfigMap or Secret together.


_SECRET_KEYS = {
    "kubernetes.io/dockercfg": (".dockercfg",),
    "kubernetes.io/dockerconfigjson": (".dockerconfigjson",),
    "kubernetes.io/ssh-auth": ("ssh-privatekey",),
    "kubernetes.io/tls": ("tls.crt", "tls.key"),
}
_SERVICE_ACCOUNT_TOKEN = "kubernetes.io/service-account-token"
_SERVICE_ACCOUNT_NAME = "kubernetes.io/service-account.name"


_JSON_SECRETS = ("kubernetes.io/dockercfg", "kubernetes.io/dockerconfigjson")


def _json_problem(content: bytes) -> str:
    """Why this is no JSON object, as Go would say in the common cases."""
    try:
        found = json.loads(content)
    except ValueError as error:
        text = content.decode(errors="replace").lstrip()
        if not text:
            return "unexpected end of JSON input"
        return f"invalid character '{text[0]}' looking for beginning of value" if text[0] not in '{["-0123456789tfn' else str(error)
    if isinstance(found, dict) or found is None:
        return ""
    return f"json: cannot unmarshal {go_values.kind(found)} into Go value of type map[string]interface {{}}"


class SecretStrategy(Strategy):
    selectable = ("type",)
    printer_columns = cells.columns("Name", "Type", "Data", "Age")

    def default(self, obj: Object) -> None:
        if not obj.get("type"):
            obj["type"] = "Opaque"
        plain = obj.pop("stringData", None)
        if plain:
            data = obj.setdefault("data", {})
            for name, value in plain.items():
                data[name] = base64.b64encode(value.encode()).decode()

    def validate_spec(self, obj: Object) -> Errors:
        data, kind = obj.get("data") or {}, obj.get("type")
        errors: Errors = []
        size = 0
        for name, value in data.items():
            errors += [field_errors.invalid(key("data", name), name, text) for text in names.config_key(name)]
            size += len(value) * 3 // 4
        if size > DATA_BYTES_MAX:
            errors.append(field_errors.too_long("data", DATA_BYTES_MAX))
        errors += [field_errors.required(key("data", name)) for name in _SECRET_KEYS.get(str(kind), ()) if name not in data]
        if kind in _JSON_SECRETS and (name := _SECRET_KEYS[kind][0]) in data:
            problem = _json_problem(base64.b64decode(data[name]))
            errors += [field_errors.invalid(key("data", name), "<secret contents redacted>", problem)] if problem else []
        if kind == _SERVICE_ACCOUNT_TOKEN and not meta.annotations(obj).get(_SERVICE_ACCOUNT_NAME):
            errors += Field(obj)["metadata"]["annotations"].entry(_SERVICE_ACCOUNT_NAME).required()
        if kind == "kubernetes.io/basic-auth" and not ("username" in data or "password" in data):
            errors += [field_errors.required("data[username]"), field_errors.required("data[password]")]
        return errors

    def validate_transition(self, obj: Object, old: Object) -> Errors:
        return immutable(obj.get("type"), old.get("type"), "type") + immutable_data(obj, old, ("data",))

    def cells(self, obj: Object, now: float) -> list[Any]:
        return [cells.name(obj), obj.get("type") or "", len(obj.get("data") or {}), cells.age(obj, now)]
