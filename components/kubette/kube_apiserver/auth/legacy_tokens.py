"""Tokens in Secrets of type kubernetes.io/service-account-token (upstream: pkg/serviceaccount/legacy.go).

Such a token has no audience and no expiry. It is valid only for the API server, for as long as its Secret holds it. The
day of its last use is written on the Secret, so that kube-controller-manager can clean up those that nobody uses.
"""

import base64
import hmac
from collections.abc import Awaitable, Callable, Mapping

from kubette.apimachinery import k8s, meta, timestamps
from kubette.apimachinery.objects import Object
from kubette.kube_apiserver.auth.interfaces import Unauthorized, UserInfo
from kubette.kube_apiserver.lister import Lister
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.mappings import get_in

ISSUER = "kubernetes/serviceaccount"
LAST_USED = "kubernetes.io/legacy-token-last-used"
INVALID_SINCE = "kubernetes.io/legacy-token-invalid-since"
_CLAIM = "kubernetes.io/serviceaccount/"


def is_legacy(claims: Mapping[str, object]) -> bool:
    return claims.get("iss") == ISSUER and f"{_CLAIM}service-account.name" in claims


class LegacyTokens:
    """Verifies the tokens that are stored in Secrets.

    `write` stores a changed Secret, and is set once the server can write. Without `looks_up` the signature is enough.
    """

    def __init__(self, lister: Lister, looks_up: bool) -> None:
        self._lister = lister
        self._looks_up = looks_up
        self.write: Callable[[k8s.Secret], Awaitable[None]] | None = None

    async def account(self, token: str, claims: Object) -> UserInfo:
        """Return the token's user. Raises Unauthorized if its Secret or its account was deleted or replaced."""
        namespace = str(claims.get(_CLAIM + "namespace") or "")
        secret_name = str(claims.get(_CLAIM + "secret.name") or "")
        name = str(claims.get(_CLAIM + "service-account.name") or "")
        uid = str(claims.get(_CLAIM + "service-account.uid") or "")
        if claims["sub"] != f"system:serviceaccount:{namespace}:{name}":
            raise Unauthorized("sub claim is invalid")
        user = UserInfo(claims["sub"], uid, ("system:serviceaccounts", f"system:serviceaccounts:{namespace}"), {})
        if not self._looks_up:
            return user
        secret: k8s.Secret | None = await self._lister.get("", "secrets", namespace, secret_name)
        if secret is None or meta.is_being_deleted(secret):
            raise Unauthorized("Token has been invalidated")
        if not hmac.compare_digest(base64.b64decode(get_in(secret, "data", "token") or ""), token.encode()):
            raise Unauthorized("Token does not match server's copy")
        account: k8s.ServiceAccount | None = await self._lister.get("", "serviceaccounts", namespace, name)
        if account is None:
            raise Unauthorized(f'serviceaccounts "{name}" not found')
        if meta.is_being_deleted(account):
            raise Unauthorized(f"ServiceAccount {namespace}/{name} has been deleted")
        if meta.uid(account) != uid:
            raise Unauthorized(f"ServiceAccount UID ({meta.uid(account)}) does not match claim ({uid})")
        await self._note_use(secret)
        if INVALID_SINCE in meta.labels(secret):
            raise Unauthorized(
                f"the token in secret {namespace}/{secret_name} for service account {namespace}/{name} has been marked "
                "invalid. Use tokens from the TokenRequest API or manually created secret-based tokens, or remove the "
                f"'{INVALID_SINCE}' label from the secret to temporarily"
                " allow use of this token"
            )
        return user

    async def _note_use(self, secret: k8s.Secret) -> None:
        today = timestamps.format_time(SYSTEM_CLOCK.wall())[:10]
        # Another API server's clock may be past midnight already.
        if self.write is not None and meta.labels(secret).get(LAST_USED, "") < today:
            labels = {**meta.labels(secret), LAST_USED: today}
            await self.write({**secret, "metadata": {**secret["metadata"], "labels": labels}})
