"""Pure: service accounts: who pods are."""

from typing import Any

from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.kinds import cells
from kubette.kube_apiserver.kinds.strategy import Context, Strategy

_NO_SECRETS_COLUMN_SINCE_MINOR = 35


class ServiceAccountStrategy(Strategy):
    printer_columns = cells.columns("Name", "Secrets", "Age")

    def prepare_for_create(self, obj: Object, context: Context) -> None:
        super().prepare_for_create(obj, context)
        _keep_names(obj)

    def prepare_for_update(
        self, obj: Object, old: Object, subresource: str = "", context: Context | None = None
    ) -> None:
        super().prepare_for_update(obj, old, subresource, context)
        _keep_names(obj)

    def columns(self) -> list[dict[str, Any]]:
        has_secrets = self.minor < _NO_SECRETS_COLUMN_SINCE_MINOR
        return [column for column in super().columns() if has_secrets or column["name"] != "Secrets"]

    def cells(self, obj: Object, now: float) -> list[Any]:
        if self.minor >= _NO_SECRETS_COLUMN_SINCE_MINOR:
            return [cells.name(obj), cells.age(obj, now)]
        return [cells.name(obj), len(obj.get("secrets") or []), cells.age(obj, now)]


def _keep_names(obj: Object) -> None:
    """Secrets of an account are of its namespace."""
    if obj.get("secrets"):
        obj["secrets"] = [{"name": secret["name"]} if secret.get("name") else {} for secret in obj["secrets"]]
