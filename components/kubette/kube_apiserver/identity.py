"""Wiring of authentication and authorization from the flags."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import orjson

from kubette.component_base import logs, version
from kubette.component_base.configuration.versioned_config import ConfigError
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring.metrics import Histogram, Registry
from kubette.component_base.run import StartupError
from kubette.kube_apiserver.auth import authenticators, legacy_tokens, rbac, webhook_client
from kubette.kube_apiserver.auth.interfaces import Authenticator, Authorizer, Credentials, Unauthorized, UserInfo
from kubette.kube_apiserver.auth.modes import Chain
from kubette.kube_apiserver.auth.service_account_tokens import ServiceAccountToken, TokenIssuer
from kubette.kube_apiserver.auth.token_webhook import TokenWebhook
from kubette.kube_apiserver.connections import Connections
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.lister import Lister
from kubette.program_options.kube_apiserver.options import Options
from kubette.stdx.tasks import Scope

if TYPE_CHECKING:
    from kubette.kube_apiserver.auth.oidc.authenticator import OidcAuthenticator

log = logs.logger(__name__)


@dataclass(slots=True)
class Identity:
    """The server's authenticators and authorizers.

    `tokens` and `issuer` are None where no service-account keys were given.
    """

    authenticator: authenticators.Union
    authorizer: Authorizer
    rbac: rbac.Rbac | None
    tokens: ServiceAccountToken | None
    issuer: TokenIssuer | None
    audiences: tuple[str, ...]
    chain: Chain | None = None
    oidc: "OidcAuthenticator | None" = None
    token_webhook: TokenWebhook | None = None
    connections: Connections | None = None  # to the webhooks
    jwks_uri: str = ""

    async def run(self) -> None:
        """Find the OpenID providers and follow the configuration files, until cancelled."""
        try:
            async with Scope() as scope:
                if self.oidc is not None:
                    scope.start(self.oidc.run(), "oidc")
                if self.chain is not None and self.chain.reloader is not None:
                    scope.start(self.chain.reloader.run(), "authorization-config")
                await scope.wait()
        finally:
            if self.connections is not None:
                await self.connections.close()

    async def authenticate_token(
        self, request: Credentials, audiences: Sequence[str]
    ) -> tuple[UserInfo | None, list[str]]:
        """Return a token's user and the audiences for which it is valid (TokenReview). Raises Unauthorized."""
        refusals: list[str] = []
        try:
            user, shared = await self._authenticate_locally(request, audiences)
            if user is not None or self.token_webhook is None:
                return user, shared
        except Unauthorized as error:
            if self.token_webhook is None:
                raise
            refusals += error.args
        try:
            review = await self.token_webhook.review(authenticators.bearer_token(request), audiences)
        except Unauthorized as error:
            raise Unauthorized(*refusals, *error.args) from None
        if review.user is None:
            raise Unauthorized("invalid bearer token", *refusals)
        return authenticators.with_authenticated_group(review.user), list(review.audiences)

    async def _authenticate_locally(
        self, request: Credentials, audiences: Sequence[str]
    ) -> tuple[UserInfo | None, list[str]]:
        """Only service account tokens name audiences of the API. All others are good for the API server's alone."""
        token = authenticators.bearer_token(request)
        if self.tokens is not None and token.count(".") == 2:
            user = await self.tokens.authenticate_token(token, audiences)
            if user is not None:
                return authenticators.with_authenticated_group(user), self.tokens.audiences_of(token, audiences)
        shared = [audience for audience in audiences if audience in self.audiences]
        if self.audiences and not shared:
            return None, []
        local = self.authenticator if self.token_webhook is None else self.authenticator.without(self.token_webhook)
        return await local.authenticate(request), shared

    def openid_configuration(self) -> Answer:
        """RFC 8414's discovery document of the issuer."""
        issuer = self.issuer.issuer if self.issuer is not None else ""
        body: dict[str, Any] = {
            "issuer": issuer,
            "jwks_uri": self.jwks_uri or f"{issuer}/openid/v1/jwks",
            "response_types_supported": ["id_token"],
            "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": ["RS256", "ES256"],
        }
        return Answer(orjson.dumps(body))

    def jwks(self) -> Answer:
        return Answer(
            orjson.dumps(self.tokens.jwks() if self.tokens is not None else {"keys": []}),
            content_type="application/jwk-set+json",
        )


def build(
    options: Options, lister: Lister, lifetimes: Histogram | None = None, registry: Registry | None = None
) -> Identity:
    """Build the Identity. `lifetimes` records each client certificate's remaining lifetime. Raises StartupError."""
    try:
        return _build(options, lister, lifetimes, registry or Registry())
    except ConfigError as error:
        raise StartupError(str(error)) from error


def _build(options: Options, lister: Lister, lifetimes: Histogram | None, registry: Registry) -> Identity:
    gates = FeatureGates(version.git_version(), options.feature_gates)
    minor = int(version.minor())
    connections = webhook_client.new_connections()
    chain = Chain(options, lister, gates, minor, registry, connections)
    known: list[Authenticator] = []
    if options.requestheader_client_ca_file:
        authority = authenticators.CertificateAuthority(options.requestheader_client_ca_file)
        known.append(
            authenticators.RequestHeader(
                authority,
                options.requestheader_allowed_names,
                options.requestheader_username_headers,
                options.requestheader_group_headers,
                options.requestheader_extra_headers_prefix,
                options.requestheader_uid_headers,
            )
        )
    if options.client_ca_file:
        authority = authenticators.CertificateAuthority(options.client_ca_file, lifetimes)
        known.append(authenticators.ClientCertificate(authority, minor >= authenticators.CREDENTIAL_ID_SINCE_MINOR))
    if options.token_auth_file:
        known.append(authenticators.TokenFile(options.token_auth_file))
    audiences = tuple(options.api_audiences or options.service_account_issuer or [legacy_tokens.ISSUER])
    tokens = issuer = None
    if options.service_account_key_file or options.service_account_signing_key_file:
        if not (options.service_account_issuer or options.warnings):
            raise StartupError("--service-account-issuer is a required flag")
        key_files = options.service_account_key_file or [options.service_account_signing_key_file]
        tokens = ServiceAccountToken(
            options.service_account_issuer, key_files, audiences, lister, options.service_account_lookup
        )
        known.append(tokens)
    if options.service_account_issuer and options.service_account_signing_key_file:
        extended = audiences if options.service_account_extend_token_expiration else ()
        issuer = TokenIssuer(
            options.service_account_issuer[0],
            options.service_account_signing_key_file,
            extended,
            int(options.service_account_max_token_expiration),
        )
    elif options.warnings:
        # These deprecated flags mean that the unit is from an older cluster, whose API server issued no tokens.
        log.warning(
            "Service account tokens are not issued",
            reason="--service-account-signing-key-file and --service-account-issuer are required flags",
        )
    if options.enable_bootstrap_token_auth:
        known.append(authenticators.BootstrapToken(lister))
    oidc = None
    if options.authentication_config or options.oidc_issuer_url:
        from kubette.kube_apiserver.auth.oidc.authenticator import OidcAuthenticator

        oidc = OidcAuthenticator(options, gates, minor, registry)
        known.append(oidc)
    token_webhook = None
    if options.authentication_token_webhook_config_file:
        token_webhook = TokenWebhook(options, audiences, connections)
        known.append(token_webhook)
    union = _with_anonymous(known, options, oidc.anonymous if oidc is not None else None)
    return Identity(
        union,
        chain,
        chain.rbac,
        tokens,
        issuer,
        audiences,
        chain,
        oidc,
        token_webhook,
        connections,
        options.service_account_jwks_uri,
    )


def _with_anonymous(
    known: Sequence[Authenticator], options: Options, configured: dict[str, Any] | None
) -> authenticators.Union:
    """Add anonymous access where it is enabled. `configured` is the field `anonymous` of --authentication-config."""
    if configured is not None:
        paths = {condition.get("path", "") for condition in configured.get("conditions", ())}
        return authenticators.Union(known, anonymous=configured.get("enabled", False), anonymous_paths=paths)
    allows_everything = not options.authorization_config and "AlwaysAllow" in options.authorization_mode
    if options.anonymous_auth and allows_everything:
        log.warning(
            "AnonymousAuth is not allowed with the AlwaysAllow authorizer. Resetting AnonymousAuth to false. "
            "You should use a different authorizer"
        )
    return authenticators.Union(known, anonymous=options.anonymous_auth and not allows_everything)
