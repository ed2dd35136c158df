"""The files on the host that belong to the fault `lose-unsynced`, and what one file has lost."""

import contextlib
from pathlib import Path
from typing import NamedTuple

from kubette.machines import layout

MODE = "lose-unsynced"
_ARMED = "armed"


class Paths(NamedTuple):
    """The paths for one machine. `kept` holds links to deleted files, as long as their deletion is not synced.

    The report of a boot has the name of `report`, with the boot's PID 1 before the suffix.
    """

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
        parts = [f"{self.bytes} {'byte' if self.bytes == 1 else 'bytes'}" if self.bytes else "", self.change]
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


def _folder(cluster_dir: layout.Layout) -> Path:
    return cluster_dir.root / "chaos" / "unsynced"
