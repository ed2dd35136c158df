"""Looks once a day for token Secrets that are no longer used, according to the API server's tracking labels."""

from kubette.api.pod_references import references
from kubette.apimachinery import k8s, meta, status
from kubette.client import resources
from kubette.client.informer import wait_synced
from kubette.client.rest import FAILURES
from kubette.component_base import logs
from kubette.kube_controller_manager.context import Context
from kubette.kube_controller_manager.legacy_token_cleaner import plan
from kubette.stdx import cluster_time
from kubette.stdx.mappings import get_in

TRACKING = "kube-apiserver-legacy-service-account-token-tracking"

log = logs.logger(__name__)


class LegacyTokenCleaner:
    def __init__(self, context: Context) -> None:
        self._client = context.client_of("legacy-service-account-token-cleaner")
        self._clock = context.clock
        self._period_s = context.options.legacy_service_account_token_clean_up_period
        self._accounts = context.informer(resources.SERVICEACCOUNTS)
        self._pods = context.informer(resources.PODS)
        self._secrets = context.informer(resources.SECRETS, field_selector=f"type={plan.TYPE}")

    async def run(self) -> None:
        await wait_synced((self._accounts, self._secrets, self._pods))
        while True:
            try:
                await self._clean()
            except FAILURES as error:
                log.error("Failed to clean up service account tokens", err=error)
            await cluster_time.sleep(plan.DAY_S)

    async def _clean(self) -> None:
        now = self._clock.wall()
        tracking = await self._client.get(resources.CONFIGMAPS, "kube-system", TRACKING)
        since = plan.time_of(get_in(tracking, "data", "since", default=""))
        # A token's use may have gone unnoticed on the first day of tracking.
        if since is None or now < since + plan.DAY_S + self._period_s:
            return
        mounted: dict[str, set[str]] = {}
        for pod in self._pods.list():
            mounted.setdefault(meta.namespace(pod), set()).update(
                name for kind, name in references(pod) if kind == "secrets"
            )
        for secret in self._secrets.list():
            step = plan.step(
                secret, self._account_of(secret), mounted.get(meta.namespace(secret), ()), now, self._period_s
            )
            if step is not plan.Step.KEEP:
                await self._carry_out(step, secret, plan.day(now))

    def _account_of(self, secret: k8s.Secret) -> k8s.ServiceAccount | None:
        named = meta.annotations(secret)
        account = self._accounts.get(f"{meta.namespace(secret)}/{named.get('kubernetes.io/service-account.name')}")
        uid = meta.uid(account or {})
        return account if named.get("kubernetes.io/service-account.uid", uid) == uid else None

    async def _carry_out(self, step: plan.Step, secret: k8s.Secret, today: str) -> None:
        namespace = meta.namespace(secret)
        name = meta.name(secret)
        log.info("Cleaning up an automatic service account token", step=str(step), secret=meta.key(secret))
        try:
            if step is plan.Step.DELETE:
                await self._client.delete(
                    resources.SECRETS, namespace, name, resource_version=meta.resource_version(secret)
                )
            else:
                await self._client.patch(
                    resources.SECRETS, namespace, name, {"metadata": {"labels": {plan.INVALID_SINCE: today}}}
                )
        except FAILURES as error:  # One failure must not delay the other tokens until tomorrow.
            if not status.is_conflict(error) and not status.is_not_found(error):
                log.error("Failed to clean up a service account token", err=error, secret=meta.key(secret))
