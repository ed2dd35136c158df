"""The files on the host that belong to the fault `lose-unsynced`, and the report of what a power cut has lost."""

import contextlib
import json
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from kubette.machines import layout
from kubette.stdx import files

MODE = "lose-unsynced"
_NAMED_MAX = 20  # A proof names this many files of a machine, and this many caveats.
_ARMED = "armed"


class Paths(NamedTuple):
    """The paths for one machine. `kept` holds links to deleted files, as long as their deletion is not synced."""

    disk: Path
    kept: Path
    report: Path

    @property
    def armed(self) -> Path:
        """Return the file without which a power cut loses nothing."""
        return self.kept / _ARMED


class Loss(NamedTuple):
    """What one file has lost: written bytes, and maybe another change such as "its creation"."""

    path: str
    bytes: int = 0
    change: str = ""

    def __str__(self) -> str:
        parts = [_counted(self.bytes, "byte") if self.bytes else "", self.change]
        return f"{self.path} ({' and '.join(filter(None, parts))})"


def paths(cluster_dir: layout.Layout, machine: str) -> Paths:
    folder = _folder(cluster_dir)
    return Paths(cluster_dir.machine_root(machine).resolve(), folder / machine, folder / f"{machine}.json")


def disarm_all(cluster_dir: layout.Layout) -> None:
    with contextlib.suppress(OSError):  # A read-only disk cannot lose anything either.
        for marker in _folder(cluster_dir).glob(f"*/{_ARMED}"):
            marker.unlink(missing_ok=True)


def remove_leftovers(cluster_dir: layout.Layout) -> None:
    """Remove the reports, and the links that a killed tracer has kept. Raises OSError."""
    folder = _folder(cluster_dir)
    for file in [*folder.glob("*/*"), *folder.glob("*.json")]:
        file.unlink()


def write_report(path: Path, init_pid: int, losses: Sequence[Loss], caveats: Sequence[str]) -> None:
    """Record the losses of the boot that had this PID 1, with the largest first. Raises OSError."""
    ordered = sorted(losses, key=lambda loss: (-loss.bytes, loss.path))
    report = {"pid": init_pid, "lost": [loss._asdict() for loss in ordered], "caveats": list(caveats)}
    files.write_atomic(path, json.dumps(report, indent=1) + "\n")


def proofs(cluster_dir: layout.Layout, init_pids: Mapping[str, int]) -> list[str]:
    """Return a sentence for each machine whose boot with this PID 1 has ended in a power cut under the fault."""
    sentences = []
    for machine, init_pid in init_pids.items():
        path = paths(cluster_dir, machine).report
        with contextlib.suppress(FileNotFoundError):
            report = json.loads(path.read_text())
            if report["pid"] == init_pid:
                sentences.append(_proof(machine, [Loss(**loss) for loss in report["lost"]], report["caveats"], path))
    return sentences


def _proof(machine: str, losses: Sequence[Loss], caveats: Sequence[str], report: Path) -> str:
    if losses:
        total = _counted(sum(loss.bytes for loss in losses), "unsynced byte")
        named = ", ".join(map(str, losses[:_NAMED_MAX]))
        parts = [f"{machine} lost {total} in {_counted(len(losses), 'file')}: {named}"]
    else:
        parts = [f"{machine} lost nothing"]
    parts += caveats[:_NAMED_MAX]
    if max(len(losses), len(caveats)) > _NAMED_MAX:
        parts.append(f"{report} has the whole list")
    return _printable("; ".join(parts))


def _printable(text: str) -> str:
    """Escape what a terminal cannot show, because a file's name may have any bytes."""
    decoded = os.fsencode(text).decode(errors="backslashreplace")
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in decoded)


def _counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def _folder(cluster_dir: layout.Layout) -> Path:
    return cluster_dir.root / "chaos" / "unsynced"
