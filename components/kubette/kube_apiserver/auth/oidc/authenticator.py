"""The authenticator for ID tokens. It finds its providers in the background, and follows its configuration file."""

import asyncio
import hashlib
from collections.abc import Sequence
from typing import Any

from kubette.component_base import logs
from kubette.component_base.configuration.versioned_config import ConfigError, Source, aggregate
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring.metrics import Registry
from kubette.kube_apiserver.auth import config_reload
from kubette.kube_apiserver.auth.authenticators import bearer_token
from kubette.kube_apiserver.auth.interfaces import Credentials, Unauthorized, UserInfo
from kubette.kube_apiserver.auth.oidc import claims, configuration, id_token
from kubette.kube_apiserver.auth.oidc.configuration import Issuer
from kubette.kube_apiserver.auth.oidc.id_token import IdToken
from kubette.kube_apiserver.auth.oidc.provider import ALGORITHMS, Fetcher, KeyMetrics, Provider, ProviderError
from kubette.kube_apiserver.connections import Connections
from kubette.kube_apiserver.server_id import hashed
from kubette.program_options.kube_apiserver.options import Options
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.expiring_cache import ExpiringCache
from kubette.stdx.go_quoting import quoted
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

DISCOVERY_PERIOD_S = 10.0
RELOAD_TIMEOUT_S = 60.0
_CACHE_TTL_S = 10.0
_CACHE_SIZE = 4096
_CLAIM_PROVIDERS_MAX = 64
_LATENCY_BUCKETS = (0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10)


class _IssuerAuthenticator:
    """Authenticates the tokens of one issuer."""

    def __init__(
        self, issuer: Issuer, algorithms: Sequence[str], connections: Connections, metrics: KeyMetrics | None
    ) -> None:
        self._issuer = issuer
        self._algorithms = algorithms
        self._fetcher = Fetcher(connections, configuration.ascii_only(issuer.certificate_authority))
        self.provider = Provider(issuer.url, issuer.discovery_url, self._fetcher, metrics)
        self.discovery_error = "it is not initialized"
        self._claim_providers = {issuer.url: self.provider}

    async def discover(self) -> None:
        """Return when the provider has been found."""
        async for _ in polling.Attempts(pause=DISCOVERY_PERIOD_S):
            try:
                if not self.provider.is_discovered:
                    await self.provider.discover()
                return
            except ProviderError as error:
                self.discovery_error = str(error)
                log.error(f"oidc authenticator: initializing plugin: {error}")

    async def authenticate(self, token: IdToken) -> tuple[UserInfo, float]:
        """Return the user, and when the token expires. Raises Unauthorized."""
        if not self.provider.is_discovered:
            raise Unauthorized("oidc: authenticator not initialized")
        try:
            expiry = await self._verify(token, self.provider)
        except Unauthorized as error:
            raise Unauthorized(f"oidc: verify token: {error}") from None
        try:
            distributed = await self._distributed_groups(token)
        except Unauthorized as error:
            raise Unauthorized(f"oidc: could not expand distributed claims: {error}") from None
        return claims.user_of(token.claims | distributed, self._issuer.rules), expiry

    async def _verify(self, token: IdToken, provider: Provider) -> float:
        await provider.verify_signature(token, self._algorithms)
        return id_token.check(token, self._issuer.audiences, SYSTEM_CLOCK.wall())

    async def _distributed_groups(self, token: IdToken) -> dict[str, Any]:
        """Fetch the groups claim, if the token only says where it is (OpenID Connect Core §5.6.2)."""
        claim = self._issuer.rules.groups.claim
        names = token.claims.get("_claim_names")
        if not claim or claim in token.claims or not isinstance(names, dict) or claim not in names:
            return {}
        sources = token.claims.get("_claim_sources")
        source = sources.get(str(names[claim])) if isinstance(sources, dict) else None
        if not isinstance(source, dict):
            raise Unauthorized(f"id token _claim_names contained a source {names[claim]} missing in _claims_sources")
        endpoint = str(source.get("endpoint") or "")
        if not endpoint:  # an aggregated claim, which upstream ignores too
            return {}
        try:
            reply = await self._fetcher.get(endpoint, str(source.get("access_token") or ""))
        except ProviderError as error:
            raise Unauthorized(f"while getting distributed claim {quoted(claim)}: {error}") from None
        fetched = id_token.parse(reply.body.decode(errors="replace").strip())
        if fetched is None:
            raise Unauthorized(
                f"getting untrusted issuer from endpoint {endpoint} failed for claim {quoted(claim)}: malformed token"
            )
        provider = await self._claim_provider(fetched.issuer)
        try:
            await self._verify(fetched, provider)
        except Unauthorized as error:
            raise Unauthorized(f"verify distributed claim token: {error}") from None
        if claim not in fetched.claims:
            raise Unauthorized(
                f"jwt returned by distributed claim endpoint {quoted(endpoint)} did not contain claim: {claim}"
            )
        return {claim: fetched.claims[claim]}

    async def _claim_provider(self, url: str) -> Provider:
        provider = self._claim_providers.get(url)
        if provider is None:
            provider = Provider(url, "", self._fetcher)
            try:
                await provider.discover()
            except ProviderError as error:
                raise Unauthorized(f"verifying untrusted issuer {url} failed: {error}") from None
            if len(self._claim_providers) < _CLAIM_PROVIDERS_MAX:
                self._claim_providers[url] = provider
        return provider


class OidcAuthenticator:
    """Hands each token to the authenticator of the issuer that it names. The constructor raises ConfigError."""

    def __init__(self, options: Options, gates: FeatureGates, minor: int, registry: Registry) -> None:
        self._gates = gates
        self._minor = minor
        self._reserved_urls = sorted(options.service_account_issuer)
        self._connections = Connections("Go-http-client/1.1")
        self._key_metrics = KeyMetrics(registry) if gates["StructuredAuthenticationConfigurationJWKSMetrics"] else None
        self._latency = registry.histogram(
            "apiserver_authentication_jwt_authenticator_latency_seconds",
            "[ALPHA] The time that it took to authenticate a JWT that was not in the cache.",
            ("jwt_issuer_hash", "result"),
            _LATENCY_BUCKETS,
        )
        self._reloader = None
        self._algorithms: Sequence[str] = ALGORITHMS
        if options.authentication_config:
            source, document = _load_file(options.authentication_config, gates, minor)
            self._reloader = config_reload.Reloader("authentication", source, self._reload, registry)
        else:
            source = Source()
            document = _load_flags(options)
            self._algorithms = options.oidc_signing_algs or ["RS256"]
        self.anonymous: dict[str, Any] | None = document.get("anonymous")
        if self.anonymous is not None and "anonymous-auth" in options.changed:
            raise source.error(
                "anonymous: Forbidden: --anonymous-auth flag cannot be set when anonymous field is configured in "
                "authentication configuration file",
                ["anonymous"],
            )
        self._issuers = self._build(document, source)
        self._cache: ExpiringCache[UserInfo] = ExpiringCache(_CACHE_SIZE)
        self._first_discovery = Scope()

    def _build(self, document: dict[str, Any], source: Source) -> dict[str, _IssuerAuthenticator]:
        return {
            issuer.url: _IssuerAuthenticator(issuer, self._algorithms, self._connections, self._key_metrics)
            for issuer in configuration.issuers_of(document, source, self._reserved_urls, self._gates)
        }

    async def authenticate(self, request: Credentials) -> UserInfo | None:
        text = bearer_token(request)
        if text.count(".") != 2:
            return None
        cache = self._cache  # a reload replaces it, and must not inherit a user from the old rules
        key = hashlib.sha256(text.encode(errors="replace")).digest()
        if user := cache.get(key, SYSTEM_CLOCK.wall()):
            return user
        token = id_token.parse(text)
        if token is None or token.issuer not in self._issuers:
            return None
        started = SYSTEM_CLOCK.monotonic()
        result = "failure"
        try:
            user, expiry = await self._issuers[token.issuer].authenticate(token)
            result = "success"
        finally:
            self._latency.observe(SYSTEM_CLOCK.monotonic() - started, hashed(token.issuer), result)
        now = SYSTEM_CLOCK.wall()
        cache.put(key, user, now, min(_CACHE_TTL_S, expiry - now))
        return user

    async def run(self) -> None:
        try:
            async with self._first_discovery as scope:
                for issuer in self._issuers.values():
                    scope.start(issuer.discover(), "oidc-discovery")
                await (scope.wait() if self._reloader is None else self._reloader.run())
        finally:
            await self._connections.close()

    async def _reload(self, source: Source) -> None:
        """Replace the configuration, but only after all of the new one's providers have been discovered."""
        document = configuration.decode(source, self._minor)
        issuers = self._build(document, source)
        if _anonymous_settings(document.get("anonymous")) != _anonymous_settings(self.anonymous):
            raise source.error("anonymous: Forbidden: changed from initial configuration file", ["anonymous"])
        try:
            async with asyncio.timeout(RELOAD_TIMEOUT_S):
                await asyncio.gather(*(issuer.discover() for issuer in issuers.values()))
        except TimeoutError:
            problems = [
                f"oidc: authenticator for issuer {quoted(url)} is not healthy: {issuer.discovery_error}"
                for url, issuer in issuers.items()
                if not issuer.provider.is_discovered
            ]
            raise config_reload.TryAgain(aggregate([*problems, "context deadline exceeded"])) from None
        self._issuers = issuers
        self._cache = ExpiringCache(_CACHE_SIZE)
        await self._first_discovery.cancel()


def _anonymous_settings(anonymous: dict[str, Any] | None) -> tuple[bool, Any] | None:
    if anonymous is None:
        return None
    return bool(anonymous.get("enabled")), anonymous.get("conditions", [])


def _load_file(path: str, gates: FeatureGates, minor: int) -> tuple[Source, dict[str, Any]]:
    if not gates["StructuredAuthenticationConfiguration"]:
        raise ConfigError(
            "set --feature-gates=StructuredAuthenticationConfiguration=true to use authentication-config file"
        )
    try:
        source = config_reload.read(path)
        return source, configuration.decode(source, minor)
    except ConfigError as error:
        raise ConfigError(f"failed to load authentication configuration from file {quoted(path)}: {error}") from error


def _load_flags(options: Options) -> dict[str, Any]:
    for algorithm in options.oidc_signing_algs:
        if algorithm not in ALGORITHMS:
            raise ConfigError(f"oidc: unsupported signing alg: {quoted(algorithm)}")
    authority = config_reload.read(options.oidc_ca_file).content if options.oidc_ca_file else b""
    return configuration.from_flags(options, authority.decode(errors="replace"))
