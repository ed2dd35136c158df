"""Wires the process: the zone fed by informers, the resolver, DNS sockets, health, readiness and metrics."""

import asyncio
import contextlib
import random
from pathlib import Path
from typing import Any

from aiohttp import web

from kubette.client import kubeconfig, resources
from kubette.client.informer import Handler, Informer
from kubette.client.rest import Client
from kubette.cluster_dns import server
from kubette.cluster_dns.corefile import CorefileError, Directive, Server, parse
from kubette.cluster_dns.hosts import Hosts
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.cluster_dns.resolver import Forwarder, Resolver
from kubette.cluster_dns.zone import Zone
from kubette.component_base import config_file, http_server, logs
from kubette.component_base.config_file import ConfigFileError
from kubette.component_base.metrics import Registry
from kubette.component_base.run import StartupError
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

_HEALTH, _READY, _METRICS = ":8080", ":8181", ":9153"
log = logs.logger(__name__)

_RELOAD_S = 30.0  # the plugin's default interval
_DEFAULT_TTL_S = 5  # CoreDNS's, where the Corefile names none


async def serve(options: Any) -> None:
    """The whole life of the process; with the plugin reload a changed Corefile begins a new one."""
    while True:
        await _serve_corefile(options)


async def _serve_corefile(options: Any) -> None:
    """Serve until the Corefile changes."""
    block = _read(options.conf)
    port = int(options.dns_port or block.port)
    kubernetes = block.directives.get("kubernetes")
    domain = kubernetes.arguments[0].rstrip(".") if kubernetes and kubernetes.arguments else "cluster.local"
    zone, registry = Zone(domain), Registry()
    metrics = QueryMetrics(registry)
    forwarder = _forwarder(block, metrics)
    ttl = int((kubernetes.option("ttl") or [str(_DEFAULT_TTL_S)])[0]) if kubernetes else _DEFAULT_TTL_S
    stubs = {stub.zone.lower().rstrip("."): made for stub in block.stubs if (made := _forwarder(stub, metrics))}
    resolver = Resolver(zone, forwarder, ttl, metrics, random.Random(), stubs, _hosts(block), "log" in block.directives)
    async with contextlib.AsyncExitStack() as stack:
        scope = await stack.enter_async_context(Scope())
        informers = await _informers(stack, zone, kubernetes)
        for name, default, app in (
            ("health", _HEALTH, _text_app("/health", lambda: "OK")),
            ("ready", _READY, _text_app("/ready", lambda: "OK" if all(i.has_synced for i in informers) else None)),
            ("prometheus", _METRICS, _text_app("/metrics", registry.render)),
        ):
            directive = block.directives.get(name)
            if directive is not None:
                host, http_port = http_server.split_host_port(directive.arguments[0] if directive.arguments else default)
                await stack.enter_async_context(http_server.serving(app, host, http_port))
        for informer in informers:
            scope.start(informer.run(), f"informer {informer.resource.resource}")
        # No answer before the lists are here: a missing name would be believed and cached.
        for informer in informers:
            await informer.wait_synced()
        await stack.enter_async_context(server.serving(resolver, scope, "0.0.0.0", port))
        if "loop" in block.directives and forwarder is not None:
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
            f'plugin/loop: Loop detected for zone ".", see https://coredns.io/plugins/loop#troubleshooting. Query: "HINFO {resolver.loop_name}."'
        )


async def _until_changed(path: Path) -> None:
    """The plugin reload: a ConfigMap's file changes by a swapped symlink, which no inode watch of the file sees."""
    before = path.read_bytes()
    while True:
        await asyncio.sleep(_RELOAD_S)
        try:
            if path.read_bytes() != before:
                _hosts(parse(config_file.read_text(path)))  # what cannot be read must not replace what can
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


def _hosts(block: Server) -> Hosts | None:
    directive = block.directives.get("hosts")
    if directive is None:
        return None
    try:
        lines = Path(directive.arguments[0]).read_text().splitlines() if directive.arguments else []
        return Hosts([*(words for line in lines if (words := line.partition("#")[0].split())), *directive.block])
    except (OSError, ValueError) as error:
        raise StartupError(f"plugin/hosts: {error}") from error


def _forwarder(block: Server, metrics: QueryMetrics) -> Forwarder | None:
    forward = block.directives.get("forward")
    if forward is None:
        return None
    servers: list[tuple[str, int]] = []
    for target in forward.arguments[1:]:
        if target.startswith("/"):
            servers += [(address, 53) for address in _nameservers(Path(target))]
        else:
            host, _, port = target.removeprefix("dns://").partition(":")
            servers.append((host, int(port or 53)))
    cache = block.directives.get("cache")
    return Forwarder(servers, float(cache.arguments[0]) if cache and cache.arguments else 0.0, SYSTEM_CLOCK, metrics)


def _nameservers(path: Path) -> list[str]:
    try:
        lines = path.read_text().splitlines()
    except OSError:
        return []
    return [words[1] for words in map(str.split, lines) if len(words) > 1 and words[0] == "nameserver"]


async def _informers(stack: contextlib.AsyncExitStack, zone: Zone, kubernetes: Directive | None) -> list[Informer]:
    if kubernetes is None:
        return []
    try:
        settings = kubeconfig.load((kubernetes.option("kubeconfig") or [""])[0])
    except kubeconfig.KubeconfigError as error:
        raise StartupError(f"plugin/kubernetes: {error}") from error
    client = await stack.enter_async_context(Client(settings, "coredns"))
    services = Informer(client, resources.SERVICES)
    services.add_handler(Handler(zone.set_service, lambda _old, new: zone.set_service(new), zone.remove_service))
    slices = Informer(client, resources.ENDPOINTSLICES)
    slices.add_handler(Handler(zone.set_slice, lambda _old, new: zone.set_slice(new), zone.remove_slice))
    namespaces = Informer(client, resources.NAMESPACES)
    namespaces.add_handler(
        Handler(lambda o: zone.namespaces.add(o["metadata"]["name"]), None, lambda o: zone.namespaces.discard(o["metadata"]["name"]))
    )
    return [services, slices, namespaces]


def _text_app(path: str, body: Any) -> web.Application:
    async def show(_: web.Request) -> web.Response:
        text = body()
        return web.Response(text=text) if text is not None else web.Response(status=503, text="kubernetes")

    app = web.Application()
    app.router.add_get(path, show)
    return app
