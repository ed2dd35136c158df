"""Reads the logs of a test's clusters, or of a run of upstream's suites, and reports the lines that fail it.

A fault of kubette always does, and so does an error in the words of a Python exception. `ordinary_errors.py` sorts the
other error lines by their cause, `disturbances.py` finds the boots, restarts and faults that may explain them, and
`error_rules.py` decides.

A component that runs out of memory or is restarted by a probe fails a test too. A busy computer does not cause such a
restart, because a probe must fail for 40 seconds or more. A test can, and `log_history.py` looks for the signs of that.
"""

import contextlib
import re
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.checks import error_rules, log_history
from harness.checks.ordinary_errors import Cause
from kubette.cluster import fault_journal
from kubette.machines import layout, spec
from kubette.machines.disk import clocks
from kubette.tools.log_check import incidents, reader
from kubette.tools.log_check.incidents import Incident, Kind, Line

HEADING = "The cluster's logs show what they should not:"
SHOWN_MAX = 20
FOLLOW_PERIOD_S = 0.5


def describe(surprises: Iterable[Incident], expected: Sequence[str] = ()) -> list[str]:
    """`expected` are regular expressions. Lines with the same message are shown once."""
    for pattern in expected:
        if any(re.search(pattern, str(Incident(kind, "", "", 0.0, ""))) for kind in Kind):
            raise ValueError(f"the pattern {pattern!r} must name the line or the program that the test expects")
    found: dict[tuple[str, str], Incident] = {}
    for incident in surprises:
        if not any(_expects(pattern, incident) for pattern in expected):
            found.setdefault((incident.program, re.sub(r"\d+", "", incident.text[:120])), incident)
    return ["\n    ".join([str(incident), *incident.details]) for incident in found.values()][:SHOWN_MAX]


def _expects(pattern: str, incident: Incident) -> bool:
    """Return whether the pattern fits. A traceback may contain the words of an expected error, and must still fail."""
    if incident.is_fault and incident.kind not in pattern:
        return False
    return bool(re.search(pattern, str(incident)))


def of_files(paths: Iterable[Path]) -> list[str]:
    """Check programs that run without a cluster. Each file is named after its program.

    No init logs their starts and stops, so any error passes that a disturbance could explain.
    """
    logged: list[Incident] = []
    for path in paths:
        texts = path.read_text(errors="replace").split("\n")
        logged += incidents.find(Line(path.stem, reader.HOST, 0.0, text) for text in texts)
    return describe(incident for incident in logged if error_rules.cause_of(incident) is Cause.UNKNOWN)


class _Source:
    """Reads all that `log_history.py` needs to know of one cluster."""

    def __init__(self, cluster_dir: layout.Layout) -> None:
        self._cluster_dir = cluster_dir
        self._lines: list[Line] = []
        self._seen: set[Incident] = set()  # A rollback brings old lines back.
        self._reader = reader.Reader(cluster_dir, on_line=self._lines.append)

    def read(self) -> log_history.Reading | None:
        """Return None for a cluster that is being created or deleted."""
        try:
            cluster = self._cluster_dir.load()
            settings = {machine.name: clocks.read(self._cluster_dir, machine.name) for machine in cluster.machines}
            settings[reader.HOST] = clocks.read(self._cluster_dir)
        except (spec.SpecError, OSError):
            return None
        self._lines.clear()
        found = [incident for incident in self._reader.read() if incident not in self._seen]
        self._seen.update(found)
        return log_history.Reading(
            now=time.time(),
            lines=list(self._lines),
            incidents=found,
            journal=fault_journal.read(self._cluster_dir),
            clocks=settings,
            has_foreign_programs=bool(cluster.foreign_programs) or cluster.has_containerd,
        )


class Logs:
    """The logs of all clusters in one home, which includes a test's forks."""

    def __init__(self) -> None:
        self._clusters: dict[Path, tuple[_Source, log_history.History]] = {}
        self._surprises: list[Incident] = []

    def collect(self, home: Path, faults_only: bool = False, is_last: bool = False) -> None:
        """Read and judge the new lines.

        `faults_only` is for a time in which errors and restarts are provoked on purpose. `is_last` says that the
        clusters are about to stop, so that the newest errors cannot wait for the evidence of a restart.
        """
        present = {cluster_dir.root: cluster_dir for cluster_dir in layout.clusters(home)}
        for root in present.keys() - self._clusters.keys():
            self._clusters[root] = (_Source(present[root]), log_history.History())
        for root, (source, history) in self._clusters.items():
            if root in present and (reading := source.read()):
                history.add(reading, faults_only)
            self._surprises += history.take_surprises(is_over=is_last or root not in present)

    def take_surprises(self, expected: Sequence[str] = ()) -> list[str]:
        found = describe(self._surprises, expected)
        self._surprises = []
        return found

    def check(self, expected: Sequence[str] = ()) -> None:
        found = self.take_surprises(expected)
        assert not found, "\n".join([HEADING, *found])


@contextlib.contextmanager
def no_faults_in(home: Path, expected: Sequence[str] = ()) -> Iterator[None]:
    """Check clusters that the code under test creates and deletes by itself.

    A thread follows their logs, so it may miss the last half second of a cluster that is deleted.
    """
    logs = Logs()
    is_over = threading.Event()

    def follow() -> None:
        while not is_over.wait(FOLLOW_PERIOD_S):
            logs.collect(home, faults_only=True)
        logs.collect(home, faults_only=True)

    with ThreadPoolExecutor(1) as thread:
        following = thread.submit(follow)
        try:
            yield
        finally:
            is_over.set()
        following.result()
    logs.check(expected)
