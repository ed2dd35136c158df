"""Decides which lines of a cluster's logs fail a test or a run of upstream's suites.

A fault of kubette always does, and so does an error in the words of a Python exception. Any other error line passes
if it only says that a peer is away, or if upstream's program logs an error in the same situation.
"""

import re
from collections.abc import Iterable, Sequence
from pathlib import Path

from harness import ordinary_errors
from kubette.machines import layout
from kubette.tools.log_check import incidents, reader
from kubette.tools.log_check.incidents import Incident, Line

SHOWN_MAX = 20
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

    def collect(self, home: Path) -> None:
        for cluster_dir in layout.clusters(home):
            self._incidents += self._readers.setdefault(cluster_dir.root, reader.Reader(cluster_dir)).read()

    def take_surprises(self, expected: Sequence[str] = ()) -> list[str]:
        found = surprises(self._incidents, expected)
        self._incidents = []
        return found
