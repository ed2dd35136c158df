"""Wires the process: the zone fed by informers, the resolver, DNS sockets, health, readiness and metrics."""

import asyncio
import contextlib
import random
import socket
from collections.abc import Callable
from pathlib import Path
from typing import Any

from aiohttp import web

from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig, resources
from kubette.client.informer import Handler, Informer
from kubette.client.rest import Client
from kubette.cluster_dns import names, plugin_options, server
from kubette.cluster_dns.cache import Cache
from kubette.cluster_dns.corefile import CorefileError, Directive, Server, parse
from kubette.cluster_dns.forwarder import Forwarder, Route, Router
from kubette.cluster_dns.hosts import Hosts
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.cluster_dns.resolver import Resolver
from kubette.cluster_dns.zone import Options, Zone
from kubette.component_base import config_file, flags, http_server, logs, option
from kubette.component_base.config_file import ConfigFileError
from kubette.component_base.metrics import Registry
from kubette.component_base.run import StartupError
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

_HEALTH = ":8080"
_READY = ":8181"
_METRICS = ":9153"
log = logs.logger(__name__)

_RELOAD_S = 30.0  # the plugin's default interval


def _add_port(flag_set: flags.FlagSet, name: str) -> None:
    flag_set.string("dns.port", "", "Default port, when the Corefile names none")


class CommandLine(flags.Options):
    """The command line of coredns."""

    conf: str = option.string("Corefile", "Corefile to load")
    dns_port: str = option.added_by(_add_port)  # its name has a dot


async def serve(options: CommandLine) -> None:
    """The whole life of the process; with the plugin reload a changed Corefile begins a new one."""
    while True:
        await _serve_corefile(options)


async def _serve_corefile(options: CommandLine) -> None:
    """Serve until the Corefile changes."""
    block = _read(options.conf)
    port = int(options.dns_port or block.port)
    registry = Registry()
    try:
        plugin = _kubernetes(block)
        resolver = _resolver(block, plugin, QueryMetrics(registry))
    except CorefileError as error:
        raise StartupError(str(error)) from error
    for directive in block.directives.values():
        for unused in plugin_options.without_effect(directive):
            log.warning("Option in the Corefile has no effect", plugin=directive.name, option=unused)
    async with contextlib.AsyncExitStack() as stack:
        scope = await stack.enter_async_context(Scope())
        informers = await _informers(stack, plugin, block.directives.get("kubernetes"))
        for name, default, app in (
            ("health", _HEALTH, _text_app("/health", lambda: "OK")),
            ("ready", _READY, _text_app("/ready", lambda: "OK" if all(i.has_synced for i in informers) else None)),
            ("prometheus", _METRICS, _text_app("/metrics", registry.render)),
        ):
            if name in block.directives:
                arguments = block.directives[name].arguments
                host, http_port = http_server.split_host_port(arguments[0] if arguments else default)
                await stack.enter_async_context(http_server.serving(app, host, http_port))
        for informer in informers:
            scope.start(informer.run(), f"informer {informer.resource.resource}")
        # No answer before the lists are here: a missing name would be believed and cached.
        for informer in informers:
            await informer.wait_synced()
        await stack.enter_async_context(server.serving(resolver, scope, "0.0.0.0", port))
        if "loop" in block.directives and "forward" in block.directives:
            scope.start(_detect_loop(resolver), "loop detection")
        if "reload" not in block.directives:
            await scope.wait()
        await _until_changed(Path(options.conf))
        log.info("Reloading")


async def _detect_loop(resolver: Resolver) -> None:
    """The plugin loop: a probe that comes back through our own forwarding means a circle without end."""
    await resolver.resolve(resolver.loop_probe(), tcp=True)
    if resolver.loop_seen > 2:
        raise StartupError(
            'plugin/loop: Loop detected for zone ".", see https://coredns.io/plugins/loop#troubleshooting. Query: '
            f'"HINFO {resolver.loop_name}."'
        )


async def _until_changed(path: Path) -> None:
    """The plugin reload: a ConfigMap's file changes by a swapped symlink, which no inode watch of the file sees."""
    before = path.read_bytes()
    while True:
        await asyncio.sleep(_RELOAD_S)
        try:
            if path.read_bytes() != before:
                # A Corefile that cannot be served must not replace one that can.
                block = parse(config_file.read_text(path))
                _resolver(block, _kubernetes(block), QueryMetrics(Registry()))
                return
        except (OSError, ConfigFileError, CorefileError, ValueError, StartupError) as error:
            log.error("Corefile changed but reload failed", err=error)


def _read(path: str) -> Server:
    try:
        return parse(config_file.read_text(path))
    except ConfigFileError as error:
        raise StartupError(f"loading Caddyfile via flag: {error}") from error
    except (CorefileError, ValueError) as error:
        raise StartupError(str(error)) from error


def _kubernetes(block: Server) -> plugin_options.Kubernetes:
    directive = block.directives.get("kubernetes")
    if directive is None:
        # Every name is missing from this zone and goes on to the next plugin.
        return plugin_options.Kubernetes(Zone("cluster.local", options=Options(other_zones=(), fallthrough=("",))))
    plugin = plugin_options.kubernetes(directive, block.zone)
    plugin.zone.own_addresses = _own_addresses()
    return plugin


def _own_addresses() -> list[str]:
    import psutil

    found = []
    for of_interface in psutil.net_if_addrs().values():
        found += [each.address for each in of_interface if each.family == socket.AF_INET]
    return [address for address in found if not address.startswith("127.")]


def _resolver(block: Server, plugin: plugin_options.Kubernetes, metrics: QueryMetrics) -> Resolver:
    stubs = {}
    for stub in block.stubs:
        if forwarder := _forwarder(stub, metrics):
            forwarder.cache = _cache(stub, metrics)
            stubs.update(dict.fromkeys(names.zones_of([stub.zone]), forwarder))
    return Resolver(
        plugin.zone,
        _forwarder(block, metrics),
        plugin.ttl_s,
        metrics,
        random.Random(),
        stubs,
        _hosts(block),
        is_logged="log" in block.directives,
        cache=_cache(block, metrics),
        is_balanced="loadbalance" in block.directives,
    )


def _cache(block: Server, metrics: QueryMetrics) -> Cache | None:
    directive = block.directives.get("cache")
    return Cache(plugin_options.cache_settings(directive), SYSTEM_CLOCK, metrics) if directive else None


def _hosts(block: Server) -> Hosts | None:
    directive = block.directives.get("hosts")
    if directive is None:
        return None
    try:
        path, *zones = directive.arguments or ["/etc/hosts"]
        return Hosts([*_hosts_file(Path(path)), *directive.block], names.zones_of(zones or [block.zone]))
    except (OSError, ValueError) as error:
        raise StartupError(f"plugin/hosts: {error}") from error


def _hosts_file(path: Path) -> list[list[str]]:
    """The words of each line that begins with an address. As in CoreDNS, the file may be missing."""
    if not path.exists():
        log.warning("Hosts file does not exist", path=str(path))
        return []
    lines = [line.partition("#")[0].split() for line in path.read_text().splitlines()]
    return [words for words in lines if words and names.canonical_address(words[0])]


def _forwarder(block: Server, metrics: QueryMetrics) -> Forwarder | None:
    try:
        routes = [_route(forward, metrics) for forward in block.forwards]
    except ValueError as error:
        raise CorefileError(f"plugin/forward: {error}") from error
    return Router(routes, SYSTEM_CLOCK, metrics) if routes else None


def _route(forward: Directive, metrics: QueryMetrics) -> Route:
    if len(forward.arguments) < 2:
        raise ValueError("Wrong argument count or unexpected line ending after 'forward'")
    zone, *targets = forward.arguments
    servers: list[tuple[str, int]] = []
    for target in targets:
        if target.startswith("/"):
            servers += [(address, 53) for address in _nameservers(Path(target))]
        else:
            host, _, port = target.removeprefix("dns://").partition(":")
            servers.append((host, int(port or 53)))
    excepted = names.zones_of(forward.option("except") or ())
    return Route(names.zones_of([zone]), excepted, Forwarder(servers, 0, SYSTEM_CLOCK, metrics))


def _nameservers(path: Path) -> list[str]:
    try:
        lines = path.read_text().splitlines()
    except OSError:
        return []
    return [words[1] for words in map(str.split, lines) if len(words) > 1 and words[0] == "nameserver"]


async def _informers(
    stack: contextlib.AsyncExitStack, plugin: plugin_options.Kubernetes, kubernetes: Directive | None
) -> list[Informer]:
    if kubernetes is None:
        return []
    try:
        settings = kubeconfig.load((kubernetes.option("kubeconfig") or [""])[0])
    except kubeconfig.KubeconfigError as error:
        raise StartupError(f"plugin/kubernetes: {error}") from error
    client = await stack.enter_async_context(Client(settings, "coredns"))
    zone = plugin.zone

    def watch(
        resource: resources.Resource, put: Callable[[Object], None], remove: Callable[[Object], None]
    ) -> Informer:
        def apply(change: Callable[[Object], None], changed: Object) -> None:
            change(changed)
            zone.serial = int(SYSTEM_CLOCK.wall())

        informer = Informer(client, resource)
        informer.add_handler(
            Handler(lambda new: apply(put, new), lambda _old, new: apply(put, new), lambda old: apply(remove, old))
        )
        return informer

    informers = [
        watch(resources.SERVICES, zone.set_service, zone.remove_service),
        watch(resources.NAMESPACES, zone.set_namespace, zone.remove_namespace),
    ]
    if plugin.watches_endpoints:
        informers.append(watch(resources.ENDPOINTSLICES, zone.set_slice, zone.remove_slice))
    if zone.options.pods_verified:
        informers.append(watch(resources.PODS, zone.directory.set_pod, zone.directory.remove_pod))
    return informers


def _text_app(path: str, body: Any) -> web.Application:
    async def show(_: web.Request) -> web.Response:
        text = body()
        return web.Response(text=text) if text is not None else web.Response(status=503, text="kubernetes")

    app = web.Application()
    app.router.add_get(path, show)
    return app
