"""Serves a component's secure port. Anybody may ask for its health, and the API server authorizes the rest."""

import contextlib
import ssl
from collections.abc import AsyncIterator

from aiohttp import web

from kubette.client.client_certificates import ClientCertificates, RequestHeader
from kubette.client.delegated_auth import CacheTtls, DelegatedAuth
from kubette.client.options import ServingOptions
from kubette.client.rest import Client
from kubette.component_base import version
from kubette.component_base.crypto import tls, tls_clients, tls_names
from kubette.component_base.http import http_server
from kubette.component_base.monitoring import health, metrics
from kubette.component_base.monitoring.slis import Slis
from kubette.component_base.run import StartupError
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope


def application(
    auth: DelegatedAuth,
    registry: metrics.Registry,
    checks: dict[str, health.Check],
    readiness: dict[str, health.Check] | None = None,
    more_metrics: dict[str, metrics.Registry] | None = None,
) -> web.Application:
    app = web.Application(middlewares=[auth.middleware()], client_max_size=1 << 20)
    slis = Slis(SYSTEM_CLOCK.wall())
    for path in ("/healthz", "/livez"):
        health.install(app, path, checks, slis)
    health.install(app, "/readyz", checks | (readiness or {}), slis)
    health.install_slis(app, slis)
    registries = {"/metrics": registry, **(more_metrics or {})}

    async def show_metrics(request: web.Request) -> web.Response:
        return web.Response(
            text=registries[request.path].render(), headers={"Content-Type": "text/plain; version=0.0.4; charset=utf-8"}
        )

    async def show_version(_: web.Request) -> web.Response:
        return web.json_response(version.version_info())

    for path in registries:
        app.router.add_get(path, show_metrics)
    app.router.add_get("/version", show_version)
    return app


@contextlib.asynccontextmanager
async def serving(
    options: ServingOptions,
    registry: metrics.Registry,
    checks: dict[str, health.Check],
    reviewer: Client | None,
    readiness: dict[str, health.Check] | None = None,
    more_metrics: dict[str, metrics.Registry] | None = None,
) -> AsyncIterator[None]:
    """Serve the port while the block runs. Port 0 disables it."""
    if options.secure_port == 0:
        yield
        return
    if not 0 < options.secure_port <= 65535:
        limits = "must be between 1 and 65535, inclusive. It cannot be turned off with 0"
        raise StartupError(f"--secure-port {options.secure_port} {limits}")
    if faults := tls_names.check(options.tls_min_version, options.tls_cipher_suites):
        raise StartupError(faults[0])
    certificates = client_certificates(options)
    ttls = CacheTtls(
        options.authentication_token_webhook_cache_ttl,
        options.authorization_webhook_cache_authorized_ttl,
        options.authorization_webhook_cache_unauthorized_ttl,
    )
    auth = DelegatedAuth(reviewer, certificates, options.authorization_always_allow_paths, ttls=ttls)
    app = application(auth, registry, checks, readiness, more_metrics)
    async with (
        Scope() as scope,
        http_server.serving(app, options.bind_address, options.secure_port, lambda: certificates.context),
    ):
        if reviewer is not None and not options.authentication_skip_lookup:
            scope.start(certificates.follow(reviewer), "client authorities")
        yield


def client_certificates(options: ServingOptions) -> ClientCertificates:
    """Return the client CAs that the flags name. Raises StartupError."""
    authorities = _bundle(options.client_ca_file, "client-ca-bundle", "unable to load client CA provider")
    proxy = None
    if options.requestheader_client_ca_file:
        proxy = RequestHeader(
            _bundle(
                options.requestheader_client_ca_file,
                "request-header",
                "unable to create request header authentication config",
            ),
            tuple(options.requestheader_allowed_names),
            tuple(options.requestheader_username_headers),
            tuple(options.requestheader_group_headers),
            tuple(options.requestheader_uid_headers),
            tuple(options.requestheader_extra_headers_prefix),
        )
    return ClientCertificates(lambda: _context(options), authorities, proxy)


def _context(options: ServingOptions) -> ssl.SSLContext:
    context: ssl.SSLContext
    if options.tls_cert_file:
        context = tls.server_context(options.tls_cert_file, options.tls_private_key_file, kind=tls_clients.Context)
    else:
        from kubette.component_base.crypto import self_signed

        context = self_signed.server_context(options.bind_address, tls_clients.Context)
    tls.restrict(context, options.tls_min_version, options.tls_cipher_suites)
    return context


def _bundle(ca_file: str, purpose: str, failure: str) -> str:
    try:
        return ca_file and tls.read_client_authorities(ca_file, purpose)
    except StartupError as error:
        raise StartupError(f"{failure}: {error}") from error
