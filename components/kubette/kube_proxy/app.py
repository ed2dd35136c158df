"""Wires the process: back-end by mode, the sync loop, health and metrics."""

import asyncio
import contextlib
import dataclasses
from collections.abc import Sequence

from aiohttp import web

from kubette.client import events, kubeconfig, transport
from kubette.client.rest import Client
from kubette.component_base import logs, version
from kubette.component_base.http import http_server
from kubette.component_base.monitoring import health, metrics, process_metrics
from kubette.component_base.monitoring.request_metrics import RequestMetrics
from kubette.component_base.monitoring.slis import Slis
from kubette.component_base.node.iptables import IptablesError, monitor
from kubette.component_base.run import StartupError
from kubette.kube_proxy import conntrack, health_server, iptables, mode_warnings
from kubette.kube_proxy.iptables import Iptables
from kubette.kube_proxy.nftables import Nftables
from kubette.kube_proxy.policy_agent import PolicyAgent
from kubette.kube_proxy.policy_filter import PolicyFilter
from kubette.kube_proxy.proxier import Backend, Proxier
from kubette.kube_proxy.userspace import Userspace
from kubette.program_options.kube_proxy import config
from kubette.program_options.kube_proxy.config import Config
from kubette.stdx import ip_family, nftables, own_addresses, polling
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.ip_family import IPV4, IPV6, Family
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

PORT_RETRY_S = 5.0


async def serve(options: config.Options) -> None:
    """Load the configuration and run kube-proxy until it stops."""
    settings = config.load(options)
    registry = metrics.Registry()
    settings.features.show(registry)
    process_metrics.register_component(registry)
    async with contextlib.AsyncExitStack() as stack:
        scope = await stack.enter_async_context(Scope())
        families = _families(settings)
        mode = await _mode(settings, families)
        backends = {family: await _backend(mode, family, settings, scope, registry) for family in families}
        if settings.cleanup:
            for backend in backends.values():
                await backend.cleanup()
            return
        if mode != "userspace":
            conntrack.apply(settings.conntrack_timeouts_s)
        try:
            client_config = kubeconfig.load(settings.kubeconfig, master=settings.master)
        except kubeconfig.KubeconfigError as error:
            raise StartupError(str(error)) from error
        transport.check(client_config)
        client_config = dataclasses.replace(client_config, may_use_proxy=True)
        client = await stack.enter_async_context(
            Client(client_config, "kube-proxy", field_manager="kube-proxy").measured(RequestMetrics(registry))
        )
        proxier = Proxier(client, backends, settings, SYSTEM_CLOCK, registry)
        own_health = health_server.application(proxier, families, 2 * settings.sync_s, SYSTEM_CLOCK, registry)
        for failure, address, app in (
            ("Healthz server failed", settings.healthz_address, own_health),
            ("Starting metrics server failed", settings.metrics_address, _metrics(registry, mode, *backends.values())),
        ):
            if address:
                scope.start(_serve(app, *http_server.split_host_port(address), failure, settings.hard_fail))
        log.info(f"Using {mode} Proxier", node=settings.node, ipFamilies=[family.name for family in families])
        scope.start(proxier.run(), "proxier")
        recorder = events.NewRecorder(client, "kube-proxy", f"kube-proxy-{settings.node}")
        node = {"apiVersion": "v1", "kind": "Node", "name": settings.node}
        recorder.event(node, events.NORMAL, "Starting", "StartKubeProxy", "")
        for reason, message in mode_warnings.by_reason(settings.mode, mode, version.minor()).items():
            log.error(message)
            recorder.event(node, events.WARNING, reason, "StartKubeProxy", message)
        scope.start(recorder.run(), "events")
        for family in families if mode == "iptables" else ():
            scope.start(monitor(iptables.CANARY, settings.sync_s, proxier.force_sync, family), "iptables canary")
        filters = {family: PolicyFilter(family) for family in families}
        scope.start(PolicyAgent(client, settings.node, filters).run(), "network policies")
        await scope.wait()


async def _serve(app: web.Application, host: str, port: int, failure: str, hard_fail: bool = False) -> None:
    """Serve HTTP until cancelled.

    As upstream, a port that is in use is retried. Services need the rules, but only monitoring needs this port.
    """
    async for _ in polling.Attempts(pause=PORT_RETRY_S):
        try:
            async with http_server.serving(app, host, port):
                await asyncio.Event().wait()
        except StartupError as error:
            log.error(failure, err=error)
            if hard_fail:
                raise


def _families(settings: Config) -> list[Family]:
    """Return the families of the pods. Upstream also writes the empty chains of a family that nobody uses."""
    if networks := ip_family.listed(settings.cluster_cidr):
        return list(dict.fromkeys(map(ip_family.of, networks)))
    return [IPV4, IPV6] if own_addresses.has_ipv6() else [IPV4]


async def _mode(settings: Config, families: Sequence[Family]) -> str:
    """Return the requested mode, or the first that works. Even an installed iptables may not work."""
    if settings.mode == "ipvs":
        log.warning(
            "Can't use the ipvs proxier, using the best-available one", reason="it is not part of this kube-proxy"
        )
    # Since 1.37, kubeadm writes `iptables` where nobody has asked for a mode.
    wanted = "" if settings.mode in ("ipvs", "iptables") else settings.mode
    for mode, refusal in (("iptables", iptables.refusal), ("nftables", _nftables_refusal)):
        if wanted not in ("", mode):
            continue
        reason = max([await refusal(family) for family in families])
        if not reason:
            return mode
        if wanted == mode:
            raise StartupError(f"can't use {mode} mode: {reason}")
        log.info("This mode does not work here", mode=mode, reason=reason)
    return "userspace"


async def _backend(mode: str, family: Family, settings: Config, scope: Scope, registry: metrics.Registry) -> Backend:
    pods = family.first(ip_family.listed(settings.cluster_cidr))
    with_iptables = Iptables(pods, settings.masquerade_all, registry, settings.localhost_node_ports, family)
    with_nftables = Nftables(pods, settings.masquerade_all, family, settings.localhost_node_ports)
    in_kernel: dict[str, Backend] = {"iptables": with_iptables, "nftables": with_nftables}
    chosen = in_kernel.get(mode) or Userspace(scope, family)
    # Rules that another mode has left behind would take precedence.
    for other in (with_iptables, with_nftables):
        if settings.cleanup or other is not chosen:
            with contextlib.suppress(OSError, IptablesError):
                await other.cleanup()
    return chosen


async def _nftables_refusal(_: Family) -> str:
    return await asyncio.to_thread(nftables.refusal)


def _metrics(registry: metrics.Registry, mode: str, *backends: Backend) -> web.Application:
    async def show(_: web.Request) -> web.Response:
        return web.Response(
            text=registry.render(), headers={"Content-Type": "text/plain; version=0.0.4; charset=utf-8"}
        )

    async def proxy_mode(_: web.Request) -> web.Response:
        return web.Response(text=mode)

    async def show_version(_: web.Request) -> web.Response:
        return web.json_response(version.version_info())

    app = web.Application()
    app.router.add_get("/metrics", show)
    slis = Slis(SYSTEM_CLOCK.wall())
    health.install(app, "/healthz", {}, slis)
    health.install_slis(app, slis)
    app.router.add_get("/proxyMode", proxy_mode)
    app.router.add_get("/version", show_version)
    if relaying := [backend for backend in backends if isinstance(backend, Userspace)]:

        async def relays(_: web.Request) -> web.Response:
            found: dict[str, list[str]] = {}
            for backend in relaying:
                for where, endpoints in backend.relays().items():
                    found.setdefault(where, []).extend(endpoints)
            return web.json_response(found)

        app.router.add_get("/relays", relays)
    return app
