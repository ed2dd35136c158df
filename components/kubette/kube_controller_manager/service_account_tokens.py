"""Gets and renews the token of a controller's service account in kube-system, by TokenRequest.

This is upstream's dynamic client builder, which --use-service-account-credentials enables.
"""

import asyncio

from kubette.apimachinery import k8s, status
from kubette.client import resources
from kubette.client.rest import Client
from kubette.stdx.clock import Clock
from kubette.stdx.mappings import get_in

NAMESPACE = "kube-system"
EXPIRATION_S = 3600
RENEW_AFTER = 0.8  # as a fraction of the token's lifetime


class ServiceAccountTokens:
    """Tokens of one service account. `root` is the client that may create accounts and their tokens."""

    def __init__(self, root: Client, account: str, clock: Clock) -> None:
        self._root = root
        self._account = account
        self._clock = clock
        self._token = ""
        self._renew_at = 0.0
        self._asking = asyncio.Lock()

    def invalidate(self) -> None:
        self._token = ""

    async def token(self) -> str:
        """Return a token that is good for a while; the first call makes the account if need be."""
        if not self._token or self._clock.monotonic() >= self._renew_at:
            async with self._asking:
                if not self._token or self._clock.monotonic() >= self._renew_at:
                    await self._renew()
        return self._token

    async def _renew(self) -> None:
        body: k8s.TokenRequest = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenRequest",
            "spec": {"expirationSeconds": EXPIRATION_S},
        }
        try:
            answer = await self._request(body)
        except status.ApiError as error:
            if not status.is_not_found(error):
                raise
            await self._ensure_account()
            answer = await self._request(body)
        self._token = answer["status"]["token"]
        life_s = float(get_in(answer, "spec", "expirationSeconds") or EXPIRATION_S)
        self._renew_at = self._clock.monotonic() + life_s * RENEW_AFTER

    async def _request(self, body: k8s.TokenRequest) -> k8s.TokenRequest:
        return await self._root.create(
            resources.SERVICEACCOUNTS.carrying(k8s.TokenRequest),
            NAMESPACE,
            body,
            name=self._account,
            subresource="token",
        )

    async def _ensure_account(self) -> None:
        """Create the account, and its namespace when a new cluster's has not been made yet."""
        try:
            await self._create(resources.SERVICEACCOUNTS, NAMESPACE, self._account)
        except status.ApiError as error:
            if not status.is_not_found(error):
                raise
            await self._create(resources.NAMESPACES, "", NAMESPACE)
            await self._create(resources.SERVICEACCOUNTS, NAMESPACE, self._account)

    async def _create(self, resource: resources.Resource, namespace: str, name: str) -> None:
        try:
            await self._root.create(resource, namespace, {"metadata": {"name": name}})
        except status.ApiError as error:
            if not status.is_already_exists(error):
                raise
