"""Pure: secrets, and the keys that each type of them must have."""

import base64

from kubette.api.validation import embedded_json
from kubette.api.validation.walk import Field
from kubette.apimachinery import k8s, meta, names
from kubette.apimachinery.field_errors import Errors
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.core.config_map import DATA_BYTES_MAX, decoded_size, immutable_data
from kubette.kube_apiserver.kinds.strategy import Strategy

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
    """Return why the content is not a JSON object, in Go's words."""
    try:
        embedded_json.decode(content.decode(errors="replace"), {}, "map[string]interface {}")
    except ValueError as error:
        return str(error)
    return ""


class SecretStrategy(Strategy[k8s.Secret]):
    selectable = ("type",)
    printer_columns = cells.columns("Name", "Type", "Data", "Age")

    def default(self, obj: k8s.Secret) -> None:
        if not obj.get("type"):
            obj["type"] = "Opaque"
        plain = obj.pop("stringData", None)
        if plain:
            data = obj.setdefault("data", {})
            for name, value in plain.items():
                data[name] = base64.b64encode(value.encode()).decode()

    def validate_spec(self, obj: k8s.Secret) -> Errors:
        data = Field(obj)["data"].otherwise({})
        kind = obj.get("type")
        errors: Errors = []
        size = 0
        for name, value in data.value.items():
            errors += data.entry(name).showing(name).text(names.config_key)
            size += decoded_size(value)
        if size > DATA_BYTES_MAX:
            errors += data.too_long(DATA_BYTES_MAX)
        needed = [data.entry(name) for name in _SECRET_KEYS.get(str(kind), ())]
        errors += [error for entry in needed if not entry.is_set for error in entry.required()]
        if kind == "kubernetes.io/ssh-auth" and needed[0].value == "":
            errors += needed[0].required()
        if kind in _JSON_SECRETS and needed[0].is_set and (problem := _json_problem(base64.b64decode(needed[0].value))):
            errors += needed[0].showing("<secret contents redacted>").invalid(problem)
        if kind == _SERVICE_ACCOUNT_TOKEN and not meta.annotations(obj).get(_SERVICE_ACCOUNT_NAME):
            errors += Field(obj)["metadata"]["annotations"].entry(_SERVICE_ACCOUNT_NAME).required()
        if kind == "kubernetes.io/basic-auth" and not ("username" in data.value or "password" in data.value):
            errors += data.entry("username").required() + data.entry("password").required()
        return errors

    def validate_transition(self, obj: k8s.Secret, old: k8s.Secret) -> Errors:
        """Forbid changes to the type, and to the data once the secret is `immutable`."""
        return Field(obj)["type"].same_as(Field(old)["type"]) + immutable_data(obj, old, ("data",))

    def cells(self, obj: k8s.Secret, now: float) -> list[object]:
        return [cells.name(obj), obj.get("type") or "", len(obj.get("data") or {}), cells.age(obj, now)]
