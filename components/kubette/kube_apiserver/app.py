"""Wiring: builds every part of the server from its options and runs it until the process is told to stop.

Order of a start: etcd's revision (a server without etcd does not start), listen, post-start hooks, ready.
`shutdown.py` has the order of a stop.
"""

import asyncio
import contextlib
import gc
import random
import socket
import ssl
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import TYPE_CHECKING

from aiohttp import web

from kubette.api import kinds
from kubette.api.copies import record
from kubette.apimachinery.schema import Schemas
from kubette.component_base import logs, version
from kubette.component_base.crypto import tls, tls_clients
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.http import graceful_server, http2_requests, http_server
from kubette.component_base.installation import copy_marker
from kubette.component_base.monitoring import metrics, process_metrics, slis
from kubette.component_base.monitoring.request_metrics import RequestMetrics
from kubette.component_base.run import AbortError, StartupError
from kubette.etcd_client import Client, EtcdError
from kubette.kube_apiserver import (
    admission_plugins,
    compactor,
    config,
    identity,
    recent_requests,
    request_metrics,
    serving_cert,
)
from kubette.kube_apiserver.allocators.addresses import Addresses
from kubette.kube_apiserver.allocators.node_ports import NodePorts
from kubette.kube_apiserver.allocators.ranges import ServiceRanges
from kubette.kube_apiserver.allocators.services import ServiceAllocators
from kubette.kube_apiserver.audit import auditor
from kubette.kube_apiserver.auth.interfaces import Authenticator
from kubette.kube_apiserver.bootstrap.hooks import PostStart
from kubette.kube_apiserver.bootstrap.informer_sync import InformerSync
from kubette.kube_apiserver.bootstrap.loopback import Loopback
from kubette.kube_apiserver.bootstrap.service_repair import Repair
from kubette.kube_apiserver.catalogue import built_in
from kubette.kube_apiserver.catalogue.cache_lister import CacheLister
from kubette.kube_apiserver.catalogue.live import Catalogue
from kubette.kube_apiserver.config import Config
from kubette.kube_apiserver.core import Core
from kubette.kube_apiserver.extensions.aggregation.backends import Backends
from kubette.kube_apiserver.extensions.aggregation.controller import Aggregator
from kubette.kube_apiserver.extensions.aggregation.proxy import Proxy
from kubette.kube_apiserver.extensions.copies import undialled
from kubette.kube_apiserver.extensions.custom_resources import controller, serving
from kubette.kube_apiserver.extensions.services import Resolver
from kubette.kube_apiserver.extensions.webhooks.client import WebhookClient
from kubette.kube_apiserver.filters import browser_headers
from kubette.kube_apiserver.filters.answer import Answer
from kubette.kube_apiserver.flow_control import controller as flow_controller
from kubette.kube_apiserver.flow_control.gate import Gate
from kubette.kube_apiserver.healthz import Check, Health
from kubette.kube_apiserver.non_resources import NonResources
from kubette.kube_apiserver.proxying.node_proxy import Dialer
from kubette.kube_apiserver.server import Server
from kubette.kube_apiserver.shutdown import Shutdown
from kubette.kube_apiserver.storage.feed import Feed
from kubette.kube_apiserver.storage.leases import Leases
from kubette.kube_apiserver.storage.measures import Measures
from kubette.kube_apiserver.storage.staleness import Staleness
from kubette.kube_apiserver.storage.store import Store
from kubette.kube_apiserver.storage.values import Values
from kubette.kube_apiserver.subresources import table as subresources
from kubette.program_options.kube_apiserver import pod_subresources
from kubette.program_options.kube_apiserver.options import Options
from kubette.stdx import ip_family, polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.cluster_time import ClusterClock
from kubette.stdx.tasks import Scope, guard

# Encryption at rest needs grpc, which is slow to import.
if TYPE_CHECKING:
    from kubette.kube_apiserver.encryption.at_rest import AtRest
    from kubette.kube_apiserver.encryption.sealed_values import SealedValues

log = logs.logger(__name__)

CERTIFICATES_PERIOD_S = 60.0
WITHDRAW_TIMEOUT_S = 3.0
STOPPING_PATIENCE_S = 0.05
_LONG_OUTAGE_S = 30.0
_UPSTREAMS_WITHDRAW_TIMEOUT_S = 20.0
ETCD_CHECK_TIMEOUT_S = 2.0  # when the flag says 0
ETCD_START_TIMEOUT_S = 20.0
# Upstream listens while it waits for etcd, so its clients hang. At a normal boot, a refusal brings them back sooner.
PORT_CLOSED_S_MAX = 3.0
_NO_STORAGE = "Error creating leases: error creating storage factory"


async def serve(options: Options) -> None:
    """Run until cancelled."""
    if options.reported_version:
        try:
            version.report_as(options.reported_version)
        except ValueError as error:
            raise StartupError(f'invalid argument "{options.reported_version}" for "--version" flag: {error}') from None
    if copy_marker.is_set():
        app = App(config.load(options), copy_marker.read(record.PATH), copy_marker.cluster_name())
    else:
        app = App(config.load(options))
    gc.freeze()  # The code and the schemas stay for good, and the first collection would pause to examine them all.
    await app.run()


def _etcd_client(options: Options) -> Client:
    try:
        return Client(
            options.etcd_servers,
            ca_file=options.etcd_cafile,
            cert_file=options.etcd_certfile,
            key_file=options.etcd_keyfile,
            # A request waits for an unreachable etcd until its own deadline. Other work waits for --request-timeout.
            patience_s=options.request_timeout or float("inf"),
            logs_outages=True,
        )
    except StartupError as error:
        raise AbortError(f"{_NO_STORAGE}: {error}") from error


@dataclass(frozen=True, slots=True)
class Embedding:
    """What a server needs to run inside a simulation. Nobody applies anything there, so it tracks no managed fields."""

    etcd: Client
    authenticator: Authenticator
    rng: random.Random


class App:
    """Every object of the process. `original` and `copy_name` are given in a copy of another cluster."""

    def __init__(
        self,
        cfg: Config,
        original: record.Original | None = None,
        copy_name: str = "",
        embedding: Embedding | None = None,
    ) -> None:
        self.config = cfg
        self._original = original
        self._embedding = embedding
        options = cfg.options
        self.client = embedding.etcd if embedding else _etcd_client(options)
        self.clock = SYSTEM_CLOCK
        self._etcd_failing_since: float | None = None  # by the health checks, in the event loop's time
        registry = metrics.Registry()
        features = FeatureGates(version.git_version(), options.feature_gates)
        features.show(registry)
        process_metrics.register_component(registry)
        self.at_rest = self._at_rest(registry, features) if options.encryption_provider_config else None
        self._storage_measures = Measures(registry, self.client, version.minor())
        self.feed = Feed(self.client, options.etcd_prefix, is_sealed=self.at_rest is not None)
        self._leases = Leases(self.client, ClusterClock(self.clock))
        self.feed.when_reset(self._leases.forget)
        catalogue = self._catalogue(features)
        lister = CacheLister(catalogue)
        self.identity = identity.build(options, lister, request_metrics.certificate_lifetimes(registry), registry)
        resolver = Resolver(lister, random.Random(), routes_to_endpoints=options.enable_aggregator_routing)
        if original is None:
            self.webhooks = WebhookClient(resolver, RequestMetrics(registry))
        else:
            self.webhooks = undialled.WebhookClient(resolver, original["lacks"])
        self.core = self._core(catalogue, lister, features, registry)
        self.allocators = self.core.allocators = self._service_allocators()
        self.repair = Repair(self.core, self.allocators, expects_gaps=original is not None)
        custom = self._custom_serving(catalogue)
        self.custom_resources = controller.Controller(self.core, custom) if custom else None
        self.post_start = PostStart(self.core, self.client, cfg)
        self._informers = InformerSync(catalogue)
        self._shutdown = Shutdown(self.core)
        recent = recent_requests.RecentRequests()
        pages = {
            "/.well-known/openid-configuration": self._openid,
            "/metrics": self._metrics,
            "/openid/v1/jwks": self._jwks,
            recent_requests.PATH: recent.page,
        }
        backends = Backends(
            resolver, options.proxy_client_cert_file, options.proxy_client_key_file, options.enable_aggregator_routing
        )
        self.aggregator = Aggregator(self.core, backends, follows_remotes=original is None)
        proxy = Proxy(
            self.aggregator, backends, self.core.rng, rejects_redirects=options.aggregator_reject_forwarding_redirect
        )
        others = NonResources(self.core, self._health(custom), pages, proxy)
        seats = options.max_requests_inflight + options.max_mutating_requests_inflight
        self.gate = Gate(seats, registry) if options.enable_priority_and_fairness and seats else None
        authenticator = embedding.authenticator if embedding else self.identity.authenticator
        self.server = Server(
            self.core, authenticator, subresources.build(), others, custom, self.gate, recent, copy_name
        )

    def _catalogue(self, features: FeatureGates) -> Catalogue:
        cfg = self.config
        _, minor = version.major_minor()
        schemas = Schemas.load(f"v1.{minor}")
        table = kinds.KindTable(minor, pod_subresources.kinds_without(cfg.options.disable_pod_subresources))
        definitions = built_in.definitions(table, schemas, self._store_of, cfg.disabled_group_versions, features)
        return Catalogue(
            minor, schemas, ip_family.host_port(cfg.advertise_address, cfg.options.secure_port), definitions
        )

    def _store_of(self, kind: kinds.Kind) -> Store:
        values = self._storage_measures.values_of(kind)
        sealed = self._sealed_values(kind, values)
        prefix = self.config.options.etcd_prefix
        cache_size = self.config.options.default_watch_cache_size
        return Store(kind, prefix, values, self.feed, self._leases, self.clock, cache_size, sealed)

    def _sealed_values(self, kind: kinds.Kind, values: Values) -> "SealedValues | None":
        if self.at_rest is None:
            return None
        from kubette.kube_apiserver.encryption.configuration import GroupResource
        from kubette.kube_apiserver.encryption.sealed_values import SealedValues

        resource = GroupResource(kind.group, kind.resource)
        return SealedValues(values, self.at_rest, resource) if self.at_rest.concerns(resource) else None

    def _core(
        self, catalogue: Catalogue, lister: CacheLister, features: FeatureGates, registry: metrics.Registry
    ) -> Core:
        options = self.config.options
        chain = admission_plugins.build(
            lister,
            lister,
            self.identity.authorizer,
            self.identity.rbac,
            options,
            features,
            catalogue.current.table.minor,
            registry,
            webhooks=self.webhooks,
            catalogue=catalogue,
            ensure=lambda *what: Loopback(self.core).ensure(*what),
            original=self._original,
        )
        core = Core(
            self.config,
            catalogue,
            chain,
            self.identity.authorizer,
            self.feed,
            Staleness(self.feed),
            self.clock,
            self._embedding.rng if self._embedding else random.Random(),
            registry,
            lister,
            self.identity,
            undialled.Dialer(options) if self._original else Dialer(options),
            features,
            tracks_fields=self._embedding is None,
        )
        core.auditor = auditor.build(options, self.clock, registry)
        return core

    def _service_allocators(self) -> ServiceAllocators:
        prefix = self.config.options.etcd_prefix.rstrip("/")
        ranges = ServiceRanges(self.config.service_range, self.core.lister, self.config.secondary_service_range)
        addresses = Addresses(self.client, prefix, ranges, self.core.now, self.core.new_uid, self.core.rng)
        return ServiceAllocators(addresses, NodePorts(self.client, prefix, self.config.node_ports, self.core.rng))

    def _custom_serving(self, catalogue: Catalogue) -> serving.Serving | None:
        defined = catalogue.current.find(serving.GROUP, "v1", serving.RESOURCE)
        if defined and defined.store:
            return serving.Serving(catalogue, defined.store, self._store_of, self.webhooks)
        return None

    def _health(self, custom: serving.Serving | None) -> Health:
        encryption = self._encryption_checks()
        checks = {"ping": _healthy, "log": _healthy, "etcd": self._check_etcd, **encryption, **self.post_start.checks()}
        if custom is not None:
            checks["poststarthook/crd-informer-synced"] = custom.check
        return Health(checks, self._readiness(), not_of_life=encryption)

    def _at_rest(self, registry: metrics.Registry, features: FeatureGates) -> "AtRest":
        from kubette.kube_apiserver.encryption import metrics as encryption_metrics
        from kubette.kube_apiserver.encryption.at_rest import AtRest

        options = self.config.options
        found = encryption_metrics.Metrics(registry, self.clock, socket.gethostname())
        is_reloaded = options.encryption_provider_config_automatic_reload
        return AtRest(options.encryption_provider_config, is_reloaded, found, features["KMSv1"])

    def _encryption_checks(self) -> dict[str, Check]:
        """Return the health check of the KMS plugins. A configuration that is reloaded may add plugins at any time."""
        if self.at_rest is None or not (self.at_rest.is_reloaded or self.at_rest.has_plugins):
            return {}
        return {"kms-providers": self.at_rest.check}

    def _readiness(self) -> dict[str, Check]:
        async def shutdown() -> str | None:
            return "process is shutting down" if self._shutdown.has_begun else None

        async def etcd() -> str | None:
            return await self._check_etcd(self.config.options.etcd_readycheck_timeout or ETCD_CHECK_TIMEOUT_S)

        return {"etcd-readiness": etcd, "informer-sync": self._informers.check, "shutdown": shutdown}

    async def _check_etcd(self, timeout_s: float = 0.0) -> str | None:
        timeout_s = timeout_s or self.config.options.etcd_healthcheck_timeout or ETCD_CHECK_TIMEOUT_S
        failure = await self._ask_etcd(timeout_s)
        if failure is None:
            self._etcd_failing_since = None
        elif self._etcd_failing_since is None:
            self._etcd_failing_since = asyncio.get_running_loop().time()
        return failure

    async def _ask_etcd(self, timeout_s: float) -> str | None:
        try:
            async with asyncio.timeout(timeout_s):
                await self.feed.probe()
        except TimeoutError:
            return "error getting data from etcd: context deadline exceeded"
        except EtcdError as error:
            return f"error getting data from etcd: {error}"
        return None

    async def _metrics(self, request: web.BaseRequest) -> Answer:
        await self._storage_measures.refresh_size()
        return Answer(self.core.metrics.render().encode(), content_type=slis.CONTENT_TYPE)

    async def _openid(self, request: web.BaseRequest) -> Answer:
        return self.identity.openid_configuration()

    async def _jwks(self, request: web.BaseRequest) -> Answer:
        return self.identity.jwks()

    async def run(self) -> None:
        """Serve until cancelled. Raises StartupError when etcd, a certificate or the port is unavailable."""
        options = self.config.options
        if self.at_rest is not None:
            await self.at_rest.check()  # Check the KMS plugins first, so that their values are readable from the start.
        context, pair = self._tls()
        with http_server.reserved(options.bind_address, options.secure_port, PORT_CLOSED_S_MAX):
            await self._reach_etcd()
        port = self._secure_port()
        async with self._auditing(), Scope() as scope, port.running(options.bind_address, options.secure_port, context):
            scope.start(self.core.staleness.run(), "staleness")
            scope.start(self.feed.run(), "etcd-watch")
            scope.start(self._refresh_certificates(pair), "certificates")
            scope.start(self.core.auditor.run(), "audit")
            scope.start(self.identity.run(), "authentication-and-authorization")
            if self.at_rest is not None:
                scope.start(self.at_rest.run(), "encryption-at-rest")
            if options.etcd_compaction_interval > 0:
                work = compactor.Compactor(self.client, options.etcd_compaction_interval)
                scope.start(guard(work.run, lambda error: log.error("Failed to compact etcd", err=error)), "compactor")
            if self.custom_resources is not None:
                following = guard(
                    self.custom_resources.run,
                    lambda error: log.error("Failed to follow custom resource definitions", err=error),
                )
                scope.start(following, "custom-resources")
            scope.start(self.aggregator.run(), "aggregator")
            fairness = guard(
                lambda: flow_controller.run(self.core, self.gate),
                lambda error: log.error("Failed to follow flow schemas", err=error),
            )
            scope.start(fairness, "priority-and-fairness")
            scope.start(
                guard(
                    self.repair.run, lambda error: log.error("Failed to repair the allocations of services", err=error)
                ),
                "service-repair",
            )
            scope.start(self._informers.run(), "informer-sync")
            self.post_start.start(scope, options.secure_port)
            log.info("Serving securely", address=ip_family.host_port(options.bind_address, options.secure_port))
            try:
                await scope.wait()
            except asyncio.CancelledError:
                await self._shutdown.run(port, self._withdraw())
                raise
        await self.allocators.close()
        await self.webhooks.connections.close()
        await self.client.close()

    @contextlib.asynccontextmanager
    async def _auditing(self) -> AsyncIterator[None]:
        """Shut down auditing after everything else, because the last events come when the connections close."""
        try:
            yield
        finally:
            await self.core.auditor.shut_down()

    async def _reach_etcd(self) -> None:
        try:
            async with asyncio.timeout(ETCD_START_TIMEOUT_S):
                async for _ in polling.Attempts(pause=0.1):
                    with contextlib.suppress(EtcdError):  # The client logs why it cannot connect.
                        await self.feed.start()
                        return
        except TimeoutError:
            raise AbortError(f"{_NO_STORAGE}: context deadline exceeded") from None

    def _tls(self) -> tuple[ssl.SSLContext, tls.ReloadingPair]:
        options = self.config.options
        cert = options.tls_cert_file
        key = options.tls_private_key_file
        if not cert:
            hosts = [
                self.config.advertise_address,
                "127.0.0.1",
                "localhost",
                "kubernetes",
                "kubernetes.default",
                "kubernetes.default.svc",
            ]
            hosts.append(str(self.config.service_range.network_address + 1))
            cert, key = serving_cert.ensure(
                options.cert_dir, [*hosts, *([options.external_hostname] if options.external_hostname else [])]
            )
        context = tls.server_context(
            cert,
            key,
            min_version=options.tls_min_version,
            cipher_suites=options.tls_cipher_suites,
            kind=tls_clients.Context,
        )
        # The authenticators judge a client's certificate, each by its own CAs.
        if ca_files := list(filter(None, (options.client_ca_file, options.requestheader_client_ca_file))):
            context.verify_mode = ssl.CERT_OPTIONAL
            context.name_client_authorities(ca_files)
        return context, tls.ReloadingPair(context, cert, key)

    async def _refresh_certificates(self, pair: tls.ReloadingPair) -> None:
        while True:
            await asyncio.sleep(CERTIFICATES_PERIOD_S)
            if pair.refresh():
                log.info("Reloaded serving certificate")

    def _secure_port(self) -> graceful_server.Server:
        options = self.config.options
        handle = browser_headers.added(
            self._handle, options.cors_allowed_origins, options.strict_transport_security_directives
        )
        if options.disable_http2_serving:
            return graceful_server.Server(handle, None)
        return graceful_server.Server(handle, graceful_server.http2_settings(options.http2_max_streams_per_connection))

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        await self.post_start.hold()
        shutdown = self._shutdown
        if shutdown.has_begun and (refusal := shutdown.refusal(request)) is not None:
            return refusal
        chance = self.config.options.goaway_chance
        if chance and self.core.rng.random() < chance:
            http2_requests.make_last(request)
        response = await self.server.handle(request)
        if shutdown.has_begun:
            await shutdown.wait_turn(request)
        return response

    async def _withdraw(self) -> None:
        """Leave the endpoints of `kubernetes`. Without etcd, this server's lease runs out by itself."""
        await self._wait_out_long_outage()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(WITHDRAW_TIMEOUT_S):
                # When a machine is powered off, its etcd stops too. Waiting for it would only hold up the machine.
                await self.post_start.withdraw(STOPPING_PATIENCE_S)

    async def _wait_out_long_outage(self) -> None:
        """Stop as slowly as upstream if etcd has been away for long, as when the liveness probe ends this server.

        Upstream first tries to withdraw, and then waits for its watches, so the kubelet has to kill it. A successor
        that started sooner would only exit for lack of etcd, and raise the restart count and the back-off.
        """
        since = self._etcd_failing_since
        if since is None or asyncio.get_running_loop().time() - since < _LONG_OUTAGE_S:
            return
        patience_s = _UPSTREAMS_WITHDRAW_TIMEOUT_S + self.config.options.request_timeout
        async for _ in polling.Attempts(patience_s, 1.0):
            if await self._check_etcd() is None:
                return


async def _healthy() -> str | None:
    return None
