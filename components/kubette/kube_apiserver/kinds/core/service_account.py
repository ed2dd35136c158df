"""Pure: service accounts, which are the identities of pods."""

from kubette.apimachinery import k8s, meta
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.cells import ColumnDefinition
from kubette.kube_apiserver.kinds.strategy import Context, Strategy

_NO_SECRETS_COLUMN_SINCE_MINOR = 35
_MOUNTABLE_SECRETS = "kubernetes.io/enforce-mountable-secrets"
_MOUNTABLE_SECRETS_DEPRECATED_SINCE_MINOR = 32


class ServiceAccountStrategy(Strategy[k8s.ServiceAccount]):
    printer_columns = cells.columns("Name", "Secrets", "Age")

    def prepare_for_create(self, obj: k8s.ServiceAccount, context: Context) -> None:
        super().prepare_for_create(obj, context)
        _keep_names(obj)

    def prepare_for_update(
        self, obj: k8s.ServiceAccount, old: k8s.ServiceAccount, subresource: str = "", context: Context | None = None
    ) -> None:
        super().prepare_for_update(obj, old, subresource, context)
        _keep_names(obj)

    def warnings(self, obj: k8s.ServiceAccount, old: k8s.ServiceAccount | None = None) -> list[str]:
        is_added = _MOUNTABLE_SECRETS in meta.annotations(obj) and _MOUNTABLE_SECRETS not in meta.annotations(old or {})
        if not is_added or self.minor < _MOUNTABLE_SECRETS_DEPRECATED_SINCE_MINOR:
            return []
        advice = "deprecated in v1.32+; prefer separate namespaces to isolate access to mounted secrets"
        return [f"metadata.annotations[{_MOUNTABLE_SECRETS}]: {advice}"]

    def columns(self) -> list[ColumnDefinition]:
        has_secrets = self.minor < _NO_SECRETS_COLUMN_SINCE_MINOR
        return [column for column in super().columns() if has_secrets or column["name"] != "Secrets"]

    def cells(self, obj: k8s.ServiceAccount, now: float) -> list[object]:
        if self.minor >= _NO_SECRETS_COLUMN_SINCE_MINOR:
            return [cells.name(obj), cells.age(obj, now)]
        return [cells.name(obj), len(obj.get("secrets") or []), cells.age(obj, now)]


def _keep_names(obj: k8s.ServiceAccount) -> None:
    """Keep only the names of the account's Secrets, which are always in its own namespace."""
    if obj.get("secrets"):
        obj["secrets"] = [{"name": secret["name"]} if secret.get("name") else {} for secret in obj["secrets"]]
