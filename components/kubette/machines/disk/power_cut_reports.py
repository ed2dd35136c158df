"""The report of one power cut under the fault `lose-unsynced`, and the proof that sums it up.

Each boot of a machine has its own file. The fault begins by writing a report which says that it has lapsed. The tracer
replaces that one after a cut, and a healing or a shutdown withdraws it. So a dead tracer is always noticed.
"""

import contextlib
import json
import os
from collections.abc import Collection, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from kubette.machines import layout
from kubette.machines.disk import lost_writes
from kubette.machines.disk.lost_writes import Loss
from kubette.stdx import files

LAPSED = "the fault lose-unsynced had lapsed, because its tracer or its daemon had died, so unsynced changes were kept"
_NAMED_MAX = 4  # A proof names this many lost files of a machine, and this many reasons.


class Report(NamedTuple):
    """What one machine has lost. `untested` has each reason why changes were kept, with the files that it concerns."""

    machine: str
    path: Path
    losses: list[Loss]
    untested: dict[str, list[str]]

    @property
    def has_lapsed(self) -> bool:
        return LAPSED in self.untested


def path_of(paths: lost_writes.Paths, init_pid: int) -> Path:
    return paths.report.with_suffix(f".{init_pid}.json")


def expect(path: Path) -> None:
    """Note that the fault has begun, unless the power has been cut already. Raises OSError."""
    with contextlib.suppress(FileExistsError), path.open("x") as file:
        file.write(_text([], {LAPSED: []}))


def withdraw(path: Path) -> None:
    with contextlib.suppress(OSError):  # The disk may have become read-only.
        path.unlink()


def write(path: Path, losses: Iterable[Loss], untested: Mapping[str, Collection[str]]) -> None:
    """Record what a cut has done. Raises OSError."""
    files.write_atomic(path, _text(losses, untested))


def _text(losses: Iterable[Loss], untested: Mapping[str, Collection[str]]) -> str:
    largest_first = sorted(losses, key=lambda loss: (-loss.bytes, loss.path))
    # A reason without files concerns a whole program or the whole disk.
    widest_first = sorted(untested, key=lambda reason: bool(untested[reason]))
    report = {
        "untested": {reason: sorted(untested[reason]) for reason in widest_first},
        "lost": [loss._asdict() for loss in largest_first],
    }
    return json.dumps(report, indent=1) + "\n"


def read(cluster_dir: layout.Layout, init_pids: Mapping[str, int]) -> list[Report]:
    """Return the reports of the boots that had these PIDs 1. The boots must be over."""
    reports = []
    for machine, init_pid in init_pids.items():
        path = path_of(lost_writes.paths(cluster_dir, machine), init_pid)
        with contextlib.suppress(FileNotFoundError, ValueError):  # A full disk may have torn it.
            stored = json.loads(path.read_text())
            reports.append(Report(machine, path, [Loss(**loss) for loss in stored["lost"]], stored["untested"]))
    return reports


def values(reports: Iterable[Report]) -> dict[str, list[dict[str, Any]]]:
    """Return what the Python API and the JSON output add to a fault's record."""
    found: dict[str, list[dict[str, Any]]] = {"untested": [], "losses": []}
    for report in reports:
        for reason, paths in report.untested.items():
            found["untested"].append({"machine": report.machine, "reason": reason, "paths": paths})
        found["losses"] += [{"machine": report.machine, **loss._asdict()} for loss in report.losses]
    return found


def proof(reports: Sequence[Report], event: str = "") -> str:
    """Say first what could not be tested, then the `event` itself, and then what was lost."""
    parts = [*map(_untested, reports), event, *map(_lost, reports)]
    parts += [f"{report.path} has the whole list" for report in reports if _is_shortened(report)]
    return _printable("; ".join(filter(None, parts)))


def _untested(report: Report) -> str:
    reasons = []
    for reason, paths in list(report.untested.items())[:_NAMED_MAX]:
        reasons.append(f"{reason} ({_some(paths[:1], len(paths))})" if paths else reason)
    if len(report.untested) > _NAMED_MAX:
        reasons.append(_counted(len(report.untested) - _NAMED_MAX, "more reason"))
    return f"not tested on {report.machine}: {', and '.join(reasons)}" if reasons else ""


def _lost(report: Report) -> str:
    if report.has_lapsed:
        return ""
    if not report.losses:
        return f"{report.machine} lost nothing"
    total = _counted(sum(loss.bytes for loss in report.losses), "unsynced byte")
    named = _some(list(map(str, report.losses[:_NAMED_MAX])), len(report.losses))
    return f"{report.machine} lost {total} in {_counted(len(report.losses), 'file')}: {named}"


def _is_shortened(report: Report) -> bool:
    has_more_paths = any(len(paths) > 1 for paths in report.untested.values())
    return has_more_paths or max(len(report.losses), len(report.untested)) > _NAMED_MAX


def _some(named: Sequence[str], count: int) -> str:
    return ", ".join(named) + (f" and {count - len(named)} more" if count > len(named) else "")


def _printable(text: str) -> str:
    """Escape what a terminal cannot show, because a file's name may have any bytes."""
    decoded = os.fsencode(text).decode(errors="backslashreplace")
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in decoded)


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"
