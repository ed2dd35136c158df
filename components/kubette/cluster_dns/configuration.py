"""Everything that one Corefile asks for, built but not started. A mistake anywhere is found before anything changes."""

import functools
import glob
import os
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from kubette.cluster_dns import blocks, chain, corefile, corefile_tokens, interfaces, plugin_options, query_log
from kubette.cluster_dns.cache import Cache
from kubette.cluster_dns.corefile import Block, Directive
from kubette.cluster_dns.corefile_tokens import CorefileError, File
from kubette.cluster_dns.dispatcher import Dispatcher, Service
from kubette.cluster_dns.plugins import kubernetes
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.component_base.cli import flags
from kubette.component_base.configuration import config_file
from kubette.component_base.http import http_server
from kubette.component_base.run import StartupError
from kubette.stdx import ip_family

_HTTP_DEFAULTS = {"health": ":8080", "ready": ":8181", "prometheus": ":9153"}


@dataclass(frozen=True, slots=True)
class Address:
    host: str
    port: int

    def __str__(self) -> str:
        return ip_family.host_port(self.host, self.port)


@dataclass(slots=True)
class Configuration:
    """The servers and tasks of one Corefile.

    `jobs` keep data current. `checks` run when the sockets are open. `http` names the plugins at each address.
    """

    dns: dict[Address, Dispatcher] = field(default_factory=dict)
    http: dict[Address, set[str]] = field(default_factory=dict)
    jobs: list[blocks.Job] = field(default_factory=list)
    checks: list[blocks.Job] = field(default_factory=list)
    clusters: list[kubernetes.Plugin] = field(default_factory=list)
    reload_s: float | None = None
    # The keys of these two are the server and the zone, as the metrics name them.
    caches: dict[tuple[str, str], Cache] = field(default_factory=dict)
    measured: dict[tuple[str, str], Block] = field(default_factory=dict)
    lameducks_s: list[float] = field(default_factory=list)  # A stopping server waits for them one after the other.


def read(path: str, default_port: int, unmatched: list[str]) -> list[Block]:
    """Read the Corefile and its imports. Patterns that match no file go to `unmatched`. Raises CorefileError."""
    try:
        text = config_file.read_text(path)
    except config_file.ConfigFileError as error:
        raise CorefileError(f"loading Caddyfile via flag: {error}") from error
    importer = functools.partial(_imported, Path(path).parent, unmatched)
    return corefile.parse_blocks(File(path, text), os.environ, importer, default_port)


def _imported(directory: Path, unmatched: list[str], pattern: str) -> list[File]:
    found = sorted(glob.glob(pattern, root_dir=directory, include_hidden=True))
    if not found and not glob.has_magic(pattern):
        raise ValueError(f"File to import not found: {pattern}")
    if not found:
        unmatched.append(pattern)
    paths = [str(directory / name) for name in found]
    try:
        return [File(path, config_file.read_text(path)) for path in paths]
    except config_file.ConfigFileError as error:
        raise ValueError(f"Could not import {error}") from error


def build(server_blocks: Sequence[Block], metrics: QueryMetrics) -> Configuration:
    """Build the servers that these blocks describe. Raises CorefileError."""
    made = Configuration()
    services: dict[Address, dict[str, Service]] = defaultdict(dict)
    for block in server_blocks:
        _add_block(made, services, block, metrics)
        _add_http(made, block)
        if directive := block.last("reload"):
            made.reload_s = plugin_options.reload_interval_s(directive)
        if (directive := block.last("health")) and (lameduck_s := _lameduck_s(directive)) > 0:
            made.lameducks_s.append(lameduck_s)
    return made


def _lameduck_s(health: Directive) -> float:
    """Read `lameduck DURATION`, which is the plugin's only option. Raises CorefileError."""
    lameduck_s = 0.0
    for line in health.block:
        with health.reading(line):
            if len(line) != 2:
                raise corefile_tokens.wrong_count(line)
        try:
            lameduck_s = flags.parse_duration(line[1])
        except ValueError as error:
            message = f"plugin/health: unable to parse lameduck duration value: '{line[1]}' : {error}"
            raise CorefileError(message) from error
    return lameduck_s


def _add_block(
    made: Configuration, services: dict[Address, dict[str, Service]], block: Block, metrics: QueryMetrics
) -> None:
    hosts = interfaces.listen_hosts(block)
    if not hosts:
        raise corefile_tokens.error_at(block.place, "bind leaves the block without an address")
    first = Address(hosts[0], block.keys[0].port)
    built = blocks.build(block, metrics.at(f"dns://{first}", block.keys[0].zone))
    made.jobs += built.jobs
    if built.cache:
        made.caches[f"dns://{first}", f"{block.keys[0].zone}."] = built.cache
    made.clusters += [built.cluster] if built.cluster else []
    for key in block.keys:
        for address in (Address(host, key.port) for host in hosts):
            if key.zone in services[address]:
                message = f"cannot serve dns://{key.zone}.:{key.port} - it is already defined"
                raise corefile_tokens.error_at(block.place, message)
            services[address][key.zone] = _service(block, built, metrics.at(f"dns://{address}", key.zone))
            if block.last("prometheus"):
                made.measured[f"dns://{address}", f"{key.zone}."] = block
            made.dns[address] = Dispatcher(services[address])
    if built.detector:
        made.checks.append(functools.partial(built.detector.check, made.dns[first], str(first)))


def _service(block: Block, built: blocks.Chain, metrics: QueryMetrics) -> Service:
    return Service(
        chain.link(built.plugins),
        metrics if block.last("prometheus") else None,
        log_rules=tuple(map(query_log.rule_of, block.all("log"))),
        logs_errors=bool(block.last("errors")),
        is_debugged=bool(block.last("debug")),
        forwards=bool(block.last("forward")),
    )


def _add_http(made: Configuration, block: Block) -> None:
    for name, default in _HTTP_DEFAULTS.items():
        directive = block.last(name)
        if directive is None:
            continue
        with directive.reading():
            if len(directive.arguments) > 1:
                raise directive.wrong_count()
            try:
                host, port = http_server.split_host_port(next(iter(directive.arguments), default))
            except StartupError as error:
                raise ValueError(str(error)) from error
        made.http.setdefault(Address(host, port), set()).add(name)
