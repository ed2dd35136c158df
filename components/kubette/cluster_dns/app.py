"""Runs the process. It serves the Corefile, and follows changes of that file if the reload plugin is enabled.

After SIGTERM it takes CoreDNS's steps. It stops following the API and the Corefile, and closes the port of `ready`. It
goes on serving for the `lameduck` of `health`, so that every kube-proxy can drop it first. Then it closes its other
ports, and finishes the queries that it has begun. SIGINT drops those queries, and SIGQUIT waits for nothing.
"""

import asyncio
import contextlib
import dataclasses
import gc
import hashlib
import os
import signal
import sys
from collections.abc import Sequence

from kubette.cluster_dns import configuration, corefile, output, server_metrics
from kubette.cluster_dns.corefile import Block
from kubette.cluster_dns.corefile_tokens import CorefileError
from kubette.cluster_dns.listeners import Listeners
from kubette.cluster_dns.query_metrics import QueryMetrics
from kubette.component_base.cli import addresses, flags, option
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.run import StartupError
from kubette.stdx.tasks import Scope

_DEFAULT_RELEASE = "1.15.0"
_SYNC_TIMEOUT_S = 5.0
_SYNC_LOG_PERIOD_S = 0.5


class _Refusal(StartupError):
    """CoreDNS prints a mistake in its Corefile as a bare line."""

    def report(self) -> int:
        sys.stderr.write(f"{self}\n")
        return 1


class _ForcedQuit(StartupError):
    """A second SIGINT has cut the stop short."""

    def report(self) -> int:
        output.info("SIGINT: Force quit")
        return 2


def _add_port(flag_set: flags.FlagSet, name: str) -> None:
    flag_set.string("dns.port", "", "The port for server blocks that name none, in place of 53")


class CommandLine(flags.Options):
    """The command line of coredns."""

    conf: str = option.string("Corefile", "The Corefile, which lists the zones and their plugins")
    dns_port: str = option.added_by(_add_port)  # its name has a dot


def version_line() -> str:
    """Return the program's name with the release in its image's tag."""
    return f"CoreDNS-{os.environ.get('KUBETTE_COREDNS_VERSION', _DEFAULT_RELEASE).removeprefix('v')}+kubette"


async def serve(options: CommandLine) -> None:
    if options.dns_port and not addresses.is_port(options.dns_port, lowest=0):
        raise StartupError(f'invalid value "{options.dns_port}" for flag -dns.port')
    registry = Registry()
    async with Scope() as scope, contextlib.aclosing(Listeners(scope, registry)) as listeners:
        server_metrics.register(registry, version_line().removeprefix("CoreDNS-"), lambda: listeners.configuration)
        server = _Server(options, scope, listeners, registry)
        try:
            await server.start()
        except CorefileError as error:
            raise _Refusal(str(error)) from error
        try:
            await _serve_until_stopped(server, scope)
        finally:
            await scope.cancel()  # Otherwise the listeners would wait for their queries after any kind of end.


async def _serve_until_stopped(server: "_Server", scope: Scope) -> None:
    signals: asyncio.Queue[signal.Signals] = asyncio.Queue()
    for which in (signal.SIGTERM, signal.SIGINT, signal.SIGQUIT):
        asyncio.get_running_loop().add_signal_handler(which, signals.put_nowait, which)
    async with Scope() as reloading:
        reloading.start(server.follow_corefile(), "reload")
        received = await signals.get()
    gc.collect()  # asyncio reports a leaked task only when it is collected.
    if received is signal.SIGQUIT:
        output.info("SIGQUIT: Quitting process immediately")
    elif received is signal.SIGINT:
        output.info("SIGINT: Shutting down")
        scope.start(_quit_at_interrupt(signals), "signals")
        await server.stop_plugins()
    else:
        output.info("SIGTERM: Shutting down servers then terminating")
        await server.stop_plugins()
        await server.finish_queries()


async def _quit_at_interrupt(signals: asyncio.Queue[signal.Signals]) -> None:
    while await signals.get() is not signal.SIGINT:
        pass
    raise _ForcedQuit


class _Server:
    def __init__(self, options: CommandLine, scope: Scope, listeners: Listeners, registry: Registry) -> None:
        self._path = options.conf
        self._default_port = int(options.dns_port or corefile.DEFAULT_PORT)
        self._scope = scope
        self._listeners = listeners
        self._metrics = QueryMetrics(registry)
        self._failed_reloads = registry.counter(
            "coredns_reload_failed_total", "How often a changed Corefile could not be loaded."
        )
        self._tasks: list[asyncio.Task[None]] = []
        self._last_read = ""  # A bad edit is reported once, and not at every check.

    async def start(self) -> None:
        unmatched: list[str] = []
        blocks = configuration.read(self._path, self._default_port, unmatched)
        for pattern in unmatched:
            output.warning(f"No files matching import glob pattern: {pattern}")
        self._last_read = _digest(blocks)
        await self._serve(blocks)
        for block in blocks:
            for key in block.keys:
                output.write(f"{key.zone}.:{key.port}")
        output.write(version_line())

    async def follow_corefile(self) -> None:
        # A ConfigMap's file changes by a swapped symlink, which no inode watch of the file sees.
        while (interval_s := self._listeners.configuration.reload_s) is not None:
            await asyncio.sleep(interval_s)
            await self.reload_if_changed()

    async def stop_plugins(self) -> None:
        _cancel(self._tasks)
        current = self._listeners.configuration
        without_ready = {address: names - {"ready"} for address, names in current.http.items() if names != {"ready"}}
        await self._listeners.switch(dataclasses.replace(current, http=without_ready))
        for lameduck_s in current.lameducks_s:
            output.info(f"plugin/health: Going into lameduck mode for {flags.format_duration(lameduck_s)}")
            await asyncio.sleep(lameduck_s)
        await self._listeners.switch(dataclasses.replace(current, http={}))

    async def finish_queries(self) -> None:
        await self._listeners.aclose()

    async def reload_if_changed(self) -> None:
        """Reload the Corefile if it has changed. If the new one cannot be served, keep the running configuration."""
        try:
            blocks = configuration.read(self._path, self._default_port, [])
        except CorefileError as error:
            if self._is_new(str(error)):
                self._report_failure(error)
            return
        if not self._is_new(_digest(blocks)):
            return
        output.info("Reloading")
        try:
            await self._serve(blocks)
        except (CorefileError, StartupError) as error:
            self._report_failure(error)
        else:
            output.info("Reloading complete")

    def _is_new(self, read: str) -> bool:
        is_new = read != self._last_read
        self._last_read = read
        return is_new

    def _report_failure(self, error: Exception) -> None:
        self._failed_reloads.inc()
        output.error(f"plugin/reload: Corefile changed but reload failed: {error}")

    async def _serve(self, blocks: Sequence[Block]) -> None:
        """Switch to a new configuration. The old one keeps serving until the new one has its data and its sockets."""
        made = configuration.build(blocks, self._metrics)
        tasks = [self._scope.start(job(), "plugin") for job in made.jobs]
        try:
            await _wait_for_data(made)
            await self._listeners.switch(made)
        except StartupError:
            _cancel(tasks)
            raise
        _cancel(self._tasks)
        self._tasks = tasks + [self._scope.start(check(), "loop detection") for check in made.checks]
        if made.reload_s is not None:
            output.info(f"plugin/reload: Running configuration SHA512 = {_digest(blocks)}")


async def _wait_for_data(made: configuration.Configuration) -> None:
    for _ in range(round(_SYNC_TIMEOUT_S / _SYNC_LOG_PERIOD_S)):
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_SYNC_LOG_PERIOD_S):
                for cluster in made.clusters:
                    await cluster.synced.wait()
            return
        output.info("plugin/kubernetes: waiting for Kubernetes API before starting server")
    output.warning("plugin/kubernetes: starting server with unsynced Kubernetes API")


def _cancel(tasks: Sequence[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()


def _digest(blocks: Sequence[Block]) -> str:
    """Return a hash of the configuration. It covers imported files, but not comments or white space."""
    return hashlib.sha512(repr(blocks).encode()).hexdigest()
