"""The metrics of the process and of its running configuration. They are read at each scrape, so they follow reloads."""

from collections.abc import Callable

from kubette.cluster_dns.configuration import Configuration
from kubette.component_base import version
from kubette.component_base.monitoring import process_metrics
from kubette.component_base.monitoring.metrics import Registry, Table

_Samples = dict[tuple[str, ...], float]
# CoreDNS lists only the plugins that see queries.
_OUTSIDE_THE_CHAIN = frozenset({"bind", "debug", "health", "ready", "reload", "root"})


def register(registry: Registry, release: str, running: Callable[[], Configuration]) -> None:
    process_metrics.register(registry)
    process_metrics.register_tasks(registry)
    info = version.version_info()
    build = registry.gauge(
        "coredns_build_info", "Always 1. The labels say which release is running.", ("goversion", "revision", "version")
    )
    build.set(1, info["goVersion"], info["gitCommit"], release)
    plugins = Table(
        "coredns_plugin_enabled",
        "1 for each plugin that the queries for a zone pass through.",
        ("name", "server", "view", "zone"),
        "gauge",
        lambda: _plugins(running()),
    )
    entries = Table(
        "coredns_cache_entries",
        "Responses that the cache holds.",
        ("server", "type", "view", "zones"),
        "gauge",
        lambda: _entries(running()),
    )
    registry.add(plugins)
    registry.add(entries)


def _plugins(configuration: Configuration) -> _Samples:
    samples: _Samples = {}
    for (server, zone), block in configuration.measured.items():
        names = {directive.name for directive in block.directives} - _OUTSIDE_THE_CHAIN
        samples |= {(name, server, "", zone): 1 for name in names}
    return samples


def _entries(configuration: Configuration) -> _Samples:
    samples: _Samples = {}
    for (server, zone), cache in configuration.caches.items():
        samples |= {(server, kind, "", zone): size for kind, size in cache.sizes().items()}
    return samples
