"""Creates the controllers' service accounts in kube-system, and gets and renews their tokens by TokenRequest.

This is upstream's dynamic client builder, which --use-service-account-credentials enables.
"""

import asyncio
from collections.abc import Collection

from kubette.apimachinery import k8s, meta, status
from kubette.client import resources
from kubette.client.rest import FAILURES, Client
from kubette.component_base import logs
from kubette.stdx import polling
from kubette.stdx.backoff import Backoff
from kubette.stdx.clock import SYSTEM_CLOCK, Clock
from kubette.stdx.cluster_time import ClusterClock
from kubette.stdx.mappings import get_in

NAMESPACE = "kube-system"
EXPIRATION_S = 3600
RENEW_AFTER = 0.8  # as a fraction of the token's lifetime
_CREATE_RETRIES = Backoff(base_s=0.5, cap_s=30.0)

log = logs.logger(__name__)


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
        """Return a token that is good for a while. A missing account is created first."""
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
            await _create_account(self._root, self._account)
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


class AccountClients:
    """A client for each service account. All of them share the connections of `bare`, which has no credentials."""

    def __init__(self, root: Client, bare: Client) -> None:
        self._root = root
        self._bare = bare
        self._clients: dict[str, Client] = {}

    def of(self, account: str) -> Client:
        if account not in self._clients:
            tokens = ServiceAccountTokens(self._root, account, ClusterClock(SYSTEM_CLOCK))
            self._clients[account] = self._bare.with_tokens(tokens)
        return self._clients[account]

    def accounts(self) -> list[str]:
        """Return the accounts whose clients have been asked for."""
        return list(self._clients)


async def create_accounts(root: Client, accounts: Collection[str]) -> None:
    """Create those accounts that are missing, and try until they exist.

    An account that came only with its first token could be younger than a checkpoint. A rollback would then remove it,
    and the controller's next request would be refused.
    """
    async for _ in polling.Attempts(pause=_CREATE_RETRIES):
        try:
            existing, _version = await root.list_all(resources.SERVICEACCOUNTS, NAMESPACE, metadata_only=True)
            for account in sorted(set(accounts).difference(map(meta.name, existing))):
                await _create_account(root, account)
        except FAILURES as error:
            log.warning("get or create service account failed", err=error)
        else:
            return


async def _create_account(root: Client, account: str) -> None:
    """Create the account, and its namespace when a new cluster's has not been made yet."""
    try:
        await _create(root, resources.SERVICEACCOUNTS, NAMESPACE, account)
    except status.ApiError as error:
        if not status.is_not_found(error):
            raise
        await _create(root, resources.NAMESPACES, "", NAMESPACE)
        await _create(root, resources.SERVICEACCOUNTS, NAMESPACE, account)


async def _create(root: Client, resource: resources.Resource, namespace: str, name: str) -> None:
    try:
        await root.create(resource, namespace, {"metadata": {"name": name}})
    except status.ApiError as error:
        if not status.is_already_exists(error):
            raise
