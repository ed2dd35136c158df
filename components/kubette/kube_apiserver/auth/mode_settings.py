"""Pure: one authorizer as the flags or an AuthorizationConfiguration describe it."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kubette.kube_apiserver.auth.match_conditions import Condition


@dataclass(frozen=True, slots=True)
class WebhookSettings:
    kubeconfig: str
    version: str
    authorized_ttl_s: float
    unauthorized_ttl_s: float
    timeout_s: float = 30.0
    denies_on_error: bool = False
    conditions: Sequence["Condition"] = ()


@dataclass(frozen=True, slots=True)
class Mode:
    type: str
    name: str
    webhook: WebhookSettings | None = None
