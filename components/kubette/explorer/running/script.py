"""A scenario that is a command, in a fork of the user's cluster."""

import contextlib
import re
from collections.abc import Iterator, Sequence

from kubette.cluster import fault_journal
from kubette.explorer.decisions.results import Report
from kubette.explorer.decisions.settings import Settings
from kubette.explorer.running import logs, spawning
from kubette.explorer.running.baseline import Baseline
from kubette.explorer.running.forks import Source, temporary_fork
from kubette.explorer.running.memory import Memory
from kubette.explorer.running.output import ProgressBar
from kubette.explorer.running.pool import Pool
from kubette.explorer.running.run import OUTPUT, Run
from kubette.explorer.running.search import FaultSearch
from kubette.explorer.running.spawning import NO_WEBHOOKS, Webhooks
from kubette.explorer.running.workers import LocalWorker
from kubette.library.cluster import Cluster
from kubette.library.programs import Started
from kubette.stdx import polling

TIMEOUT_S = 24 * 3600.0  # The run's own limits come long before this one.
LOOK_S = 0.05
LAST_LINES = 3
_COLOUR = re.compile(r"\x1b\[[0-9;]*m")  # Ginkgo writes these even into a file.


class Script:
    """The command passes if it exits with 0. Each line of `spawn` is a program that starts anew in every run."""

    def __init__(
        self,
        cluster: Cluster,
        command: Sequence[str],
        spawn: Sequence[str],
        webhooks: Webhooks,
        cluster_network: bool,
    ) -> None:
        self._cluster = cluster
        self._command = command
        self._baseline = Baseline(cluster, spawning.start(cluster, spawn, webhooks, cluster_network))

    def perform(self, run: Run) -> None:
        run.interruption = None
        self._baseline.enter(run)
        output = fault_journal.folder(self._cluster.cluster_dir) / "scenario.log"
        output.write_bytes(b"")
        command = Started(self._command, self._cluster.env, output)
        try:
            for _ in polling.Attempts(TIMEOUT_S, LOOK_S):
                if command.process.poll() is not None or run.is_judged.is_set():
                    break
            code = command.process.poll()
        finally:
            command.stop(timeout=0)
        run.files[OUTPUT] = text = logs.tail(output)
        run.finish(f"exit code {code}: {last_lines(text)}" if code else "")


def explore(
    source: Source,
    command: Sequence[str],
    spawn: Sequence[str],
    settings: Settings,
    report: Report,
    bar: ProgressBar,
    webhooks: Webhooks = NO_WEBHOOKS,
) -> None:
    """Explore a command in forks of a cluster. Raises ClusterError."""

    @contextlib.contextmanager
    def open_worker() -> Iterator[LocalWorker]:
        with temporary_fork(source) as cluster:
            yield LocalWorker(Script(cluster, command, spawn, webhooks, settings.cluster_network).perform)

    memory = Memory(source.name, command, spawn, webhooks)
    with open_worker() as first:
        FaultSearch(Pool(first, open_worker), settings, report, bar, memory).explore()


def last_lines(text: str) -> str:
    return " / ".join(_COLOUR.sub("", text).strip().splitlines()[-LAST_LINES:]) or "no output"
