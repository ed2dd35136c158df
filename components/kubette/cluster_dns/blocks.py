"""Turns one server block into its chain of plugins. The order is CoreDNS's, whatever the order in the Corefile."""

import functools
import random
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from kubette.client import kubeconfig
from kubette.cluster_dns import chain, interfaces, names, output, plugin_options
from kubette.cluster_dns.cache import Cache
from kubette.cluster_dns.corefile import Block, Directive
from kubette.cluster_dns.hosts import Hosts
from kubette.cluster_dns.plugins import autopath, basic, forward, kubernetes, loop
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.stdx import input_files
from kubette.stdx.clock import SYSTEM_CLOCK

Job = Callable[[], Coroutine[Any, Any, None]]


@dataclass(slots=True)
class Chain:
    """The plugins of one server block, in their order.

    `jobs` keep the plugins' data current, and must run for as long as the plugins serve.
    """

    plugins: list[chain.Plugin] = field(default_factory=list)
    jobs: list[Job] = field(default_factory=list)
    cluster: kubernetes.Plugin | None = None
    detector: loop.Detector | None = None
    cache: Cache | None = None


def build(block: Block, metrics: QueryMetrics) -> Chain:
    """Build the plugins of a block without starting them. Raises CorefileError."""
    for directive in block.directives:
        plugin_options.check(directive)
        for unused in plugin_options.without_effect(directive):
            output.warning(f"plugin/{directive.name}: {directive.place}: the option {unused} has no effect here")
    made = Chain()
    if cluster := block.last("kubernetes"):
        _prepare_kubernetes(made, cluster, block)
    _add_filters(made, block, metrics)
    _add_sources(made, block)
    if block.last("loop"):
        made.detector = loop.Detector(block.zones()[0], random.Random())
        made.plugins.append(made.detector)
    made.plugins += [forward.of_directive(directive, metrics) for directive in block.all("forward")]
    if block.last("whoami"):
        made.plugins.append(basic.whoami)
    return made


def _add_filters(made: Chain, block: Block, metrics: QueryMetrics) -> None:
    """Add the plugins that change queries and responses."""
    if directive := block.last("bufsize"):
        made.plugins.append(basic.limiting_buffer(plugin_options.buffer_bytes(directive)))
    if block.last("loadbalance"):
        made.plugins.append(basic.load_balancing(random.Random()))
    if directive := block.last("cache"):
        made.cache = Cache(plugin_options.cache_settings(directive), SYSTEM_CLOCK, metrics)
        made.plugins.append(basic.caching(made.cache))
    if directives := block.all("rewrite"):
        from kubette.cluster_dns.plugins import rewrite, rewrite_rules

        made.plugins.append(rewrite.rewriting([rewrite_rules.of_directive(each) for each in directives]))
    if directive := block.last("autopath"):
        made.plugins.append(autopath.of_directive(directive, block, made.cluster.zone if made.cluster else None))


def _add_sources(made: Chain, block: Block) -> None:
    """Add the plugins that have records. Those that need further libraries are imported only when they are used."""
    root = _root(block)
    if directives := block.all("template"):
        from kubette.cluster_dns.plugins import template

        made.plugins.append(template.templating([template.of_directive(each, block) for each in directives]))
    if directive := block.last("hosts"):
        made.plugins.append(basic.listing(_hosts(directive, block, root)))
    if made.cluster:
        made.plugins.append(made.cluster)
    if block.all("file"):
        from kubette.cluster_dns.plugins import file

        plugin = file.Plugin(block, root)
        made.plugins.append(plugin)
        made.jobs += [zone_file.follow for zone_file in plugin.files.values()]


def _prepare_kubernetes(made: Chain, directive: Directive, block: Block) -> None:
    options = plugin_options.kubernetes(directive, *block.zones())
    options.zone.own_addresses = interfaces.own_addresses()
    with directive.reading():
        try:
            settings = kubeconfig.load((directive.option("kubeconfig") or [""])[0])
        except kubeconfig.KubeconfigError as error:
            raise ValueError(str(error)) from error
    made.cluster = kubernetes.Plugin(options.zone, options.ttl_s)
    made.cluster.synced.clear()
    made.jobs.append(functools.partial(made.cluster.follow, settings, options.watches_endpoints))


def _root(block: Block) -> Path:
    """Return the base directory for relative paths."""
    directive = block.last("root")
    if directive is None:
        return Path()
    with directive.reading():
        if len(directive.arguments) != 1:
            raise directive.wrong_count()
    return Path(directive.arguments[0])


def _hosts(directive: Directive, block: Block, root: Path) -> Hosts:
    path, *zones = directive.arguments or ["/etc/hosts"]
    for line in directive.block:
        with directive.reading(line):
            Hosts([line])
    with directive.reading():
        return Hosts([*_hosts_file(root / path), *directive.block], block.zones(zones))


def _hosts_file(path: Path) -> list[list[str]]:
    """Return the words of each line that begins with an address. As in CoreDNS, the file may be missing."""
    try:
        text = input_files.read(path).decode(errors="replace")
    except OSError as error:
        output.warning(f"plugin/hosts: Cannot read {path}: {error.strerror}")
        return []
    lines = [line.partition("#")[0].split() for line in text.splitlines()]
    return [words for words in lines if words and names.canonical_address(words[0])]
