"""The credentials that the providers have for an image. Their responses are cached as long as they say."""

import asyncio
import hashlib
from collections.abc import Hashable, Mapping
from dataclasses import dataclass, field

from kubette.api import changes
from kubette.apimachinery import k8s
from kubette.client import resources
from kubette.client.rest import FAILURES, Client
from kubette.component_base import logs, version
from kubette.component_base.monitoring.metrics import Registry
from kubette.kubelet.credential_providers import plugin
from kubette.kubelet.credential_providers.configuration import Configuration, Provider, TokenAttributes
from kubette.kubelet.credential_providers.plugin import Auths, PluginError, RunError
from kubette.kubelet.decisions.image_access import Login, Source
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.volumes.payloads import VolumeError
from kubette.kubelet.volumes.tokens import TokenManager
from kubette.oci import credentials
from kubette.stdx.clock import Clock
from kubette.stdx.expiring_cache import ExpiringCache

log = logs.logger(__name__)

_CACHE_SIZE = 1024


@dataclass(frozen=True, slots=True)
class _Account:
    """Describes a pod's service account to a plugin. `cache_key` keeps the accounts' credentials apart."""

    token: str = field(default="", repr=False)
    annotations: Mapping[str, str] = field(default_factory=dict)
    cache_key: Hashable = ()
    source: Source | None = None


class Keyring:
    def __init__(
        self, configuration: Configuration, client: Client | None, tokens: TokenManager, clock: Clock, metrics: Registry
    ) -> None:
        self._providers = configuration.providers
        self._client = client
        self._tokens = tokens
        self._clock = clock
        self._cache: ExpiringCache[Auths] = ExpiringCache(_CACHE_SIZE)
        # Pods that start together wait for the first response, which then mostly is in the cache.
        self._turns = {provider.name: asyncio.Lock() for provider in self._providers}
        prefix = "kubelet_credential_provider"
        self._errors = metrics.counter(
            f"{prefix}_plugin_errors_total", "[ALPHA] Failures of a credential provider plugin.", ("plugin_name",)
        )
        self._seconds = metrics.histogram(
            f"{prefix}_plugin_duration", "[ALPHA] How long a credential provider plugin ran.", ("plugin_name",)
        )
        info = metrics.gauge(f"{prefix}_config_info", "[ALPHA] The hash of the providers' configuration.", ("hash",))
        info.set(1, configuration.digest)

    async def lookup(self, pod: k8s.Pod, repository: str) -> list[Login]:
        """Return the logins to try, the most specific first. A provider that fails is logged and left out."""
        found: list[Login] = []
        for provider in self._providers:
            if not any(credentials.covers(pattern, repository) for pattern in provider.match_images):
                continue
            try:
                account = _Account() if provider.token is None else await self._account(pod, provider.token)
                if account is None:
                    continue
                auths = await self._provide(provider, account, repository)
            except PluginError as error:
                log.error(
                    "Failed to provide credentials for image", err=error, provider=provider.name, image=repository
                )
                continue
            source = account.source if changes.PULL_RECORDS_KNOW_ACCOUNTS.is_in(version.minor()) else None
            found += [Login(one, account=source) for one in credentials.matching({"auths": dict(auths)}, repository)]
        return found

    async def _provide(self, provider: Provider, account: _Account, repository: str) -> Auths:
        scopes = {"Image": repository, "Registry": repository.partition("/")[0], "Global": ""}
        async with self._turns[provider.name]:
            for scope in scopes.values():
                cached = self._cache.get((provider.name, scope, account.cache_key), self._clock.wall())
                if cached is not None:
                    return cached
            response = await self._ask(provider, repository, account)
            ttl_s = provider.default_cache_s if response.cache_s is None else response.cache_s
            key = (provider.name, scopes[response.cache_key_type], account.cache_key)
            self._cache.put(key, response.auths, self._clock.wall(), ttl_s)
        return response.auths

    async def _ask(self, provider: Provider, repository: str, account: _Account) -> plugin.Response:
        started = self._clock.monotonic()
        try:
            response = await plugin.ask(provider, repository, account.token, account.annotations)
        except RunError:
            self._errors.inc(provider.name)
            raise
        finally:
            self._seconds.observe(self._clock.monotonic() - started, provider.name)
        # If this were cached for the whole account, one pod's token would be used for other pods, and after that pod
        # has gone.
        is_shared = provider.token is not None and not provider.token.caches_by_token
        passwords = [entry.get("password") for entry in response.auths.values()]
        if is_shared and account.token and account.token in passwords:
            raise PluginError(
                "credential provider plugin returned the service account token as the password which is not allowed "
                "when service account cache type is not set to 'Token'"
            )
        return response

    async def _account(self, pod: k8s.Pod, wanted: TokenAttributes) -> _Account | None:
        """Return the pod's service account, or None if the plugin must not run for this pod. Raises PluginError."""
        name = pod["spec"].get("serviceAccountName")
        if not name or self._client is None:
            return None if wanted.requires_service_account else _Account()
        try:
            metadata = (await self._client.get(resources.SERVICEACCOUNTS, pod_spec.namespace(pod), name))["metadata"]
        except FAILURES as error:
            raise PluginError(f"failed to get service account: {error}") from error
        present = metadata.get("annotations") or {}
        if not all(key in present for key in wanted.required_annotations):
            return None
        keys = [*wanted.required_annotations, *wanted.optional_annotations]
        annotations = {key: present[key] for key in sorted(keys) if key in present}
        try:
            token = await self._tokens.token(pod, {"audience": wanted.audience})
        except VolumeError as error:
            raise PluginError(f"failed to get service account token: {error}") from error
        token_digest = hashlib.sha256(token.encode()).digest() if wanted.caches_by_token else b""
        source = Source(uid=metadata["uid"], namespace=pod_spec.namespace(pod), name=name)
        return _Account(token, annotations, (metadata["uid"], token_digest, *annotations.items()), source)
