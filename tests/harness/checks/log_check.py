"""Decides which lines of a cluster's logs fail a test or a run of upstream's suites.

A fault of kubette always does, and so does an error in the words of a Python exception. Any other error line passes
if it only says that a peer is away, or if upstream's program logs an error in the same situation.

A component that runs out of memory or is restarted by a probe fails a test too. A busy computer does not cause such a
restart, because a probe must fail for 40 seconds or more. A test can, and `Logs` looks for the signs of that.
"""

import contextlib
import re
import threading
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.checks import ordinary_errors
from kubette.cluster import fault_journal
from kubette.machines import layout
from kubette.tools.log_check import incidents, reader
from kubette.tools.log_check.incidents import Incident, Kind, Line

HEADING = "The cluster's logs show what they should not:"
SHOWN_MAX = 20
FOLLOW_PERIOD_S = 0.5
PROBING_S_MAX = 300.0  # A startup probe gives up after four minutes.
_PYTHONS_WORDS = re.compile(
    r"\[Errno |\[SSL|_ssl\.c:|\b[A-Z]\w+(Error|Exception)(\(|\"$)|object has no attribute|object is not |NoneType"
    r"|Event loop is closed|Cannot connect to host|Connect call failed|<\w+Transport |bad file descriptor"
)


def is_surprise(incident: Incident) -> bool:
    return incident.is_fault or bool(_PYTHONS_WORDS.search(incident.text)) or not ordinary_errors.has(incident.text)


def surprises(logged: Iterable[Incident], expected: Sequence[str] = ()) -> list[str]:
    """`expected` are regular expressions. Lines with the same message are shown once."""
    found: dict[tuple[str, str], Incident] = {}
    for incident in filter(is_surprise, logged):
        if not any(re.search(pattern, str(incident)) for pattern in expected):
            found.setdefault((incident.program, re.sub(r"\d+", "", incident.text[:120])), incident)
    return ["\n    ".join([str(incident), *incident.details]) for incident in found.values()][:SHOWN_MAX]


def of_files(paths: Iterable[Path]) -> list[str]:
    """Check programs that run without a cluster. Each file is named after its program."""
    logged: list[Incident] = []
    for path in paths:
        texts = path.read_text(errors="replace").split("\n")
        logged += incidents.find(Line(path.stem, reader.HOST, 0.0, text) for text in texts)
    return surprises(logged)


class Logs:
    """The logs of all clusters in one home, which includes a test's forks."""

    def __init__(self) -> None:
        self._readers: dict[Path, reader.Reader] = {}
        self._incidents: list[Incident] = []
        self._last_error_times: dict[tuple[Path, str], float] = {}  # By cluster and program.

    def collect(self, home: Path, faults_only: bool = False) -> None:
        """Read the new lines. `faults_only` is for a time in which errors and restarts are provoked on purpose."""
        for cluster_dir in layout.clusters(home):
            found = self._readers.setdefault(cluster_dir.root, reader.Reader(cluster_dir)).read()
            for incident in sorted(found, key=lambda each: each.time):
                if incident.kind is Kind.ERROR:
                    self._last_error_times[cluster_dir.root, incident.program] = incident.time
                if incident.is_fault or not (faults_only or self._is_provoked_restart(cluster_dir, incident)):
                    self._incidents.append(incident)

    def _is_provoked_restart(self, cluster_dir: layout.Layout, incident: Incident) -> bool:
        """A component that hangs says nothing. One that lacks a peer logs errors, which are judged by themselves."""
        if incident.kind is not Kind.FAILED_PROBE:
            return False
        # A member without a quorum logs no errors, but its clients do.
        witness = "kube-apiserver" if incident.program == "etcd" else incident.program
        silence_s = incident.time - self._last_error_times.get((cluster_dir.root, witness), 0.0)
        return silence_s < PROBING_S_MAX or bool(fault_journal.read(cluster_dir))

    def take_surprises(self, expected: Sequence[str] = ()) -> list[str]:
        found = surprises(self._incidents, expected)
        self._incidents = []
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
