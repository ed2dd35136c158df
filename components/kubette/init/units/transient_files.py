"""Keeps the units of `systemd-run` as files in /run/systemd/transient, and removes them when they are done.

A container's unit has no file, and stays until the runtime has read its exit status (`UnitTable.add_transient`).
"""

import asyncio
import contextlib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from kubette.init.method_error import MethodError
from kubette.init.unit_files.loader import TRANSIENT_DIRECTORY
from kubette.init.units.jobs import Jobs
from kubette.init.units.unit import Unit
from kubette.init.units.unit_table import UnitTable


@dataclass(slots=True, eq=False)
class Run:
    """The units of one call of `systemd-run`. They are held for as long as it may ask for their result."""

    names: list[str]
    collects_failed: bool
    is_held: bool = True


class TransientFiles:
    def __init__(self, table: UnitTable, jobs: Jobs) -> None:
        self._table = table
        self._jobs = jobs
        self._runs: list[Run] = []

    def add(self, texts: Mapping[str, str], collects_failed: bool) -> Run:
        """Write and load units, either all of them or none. Raises MethodError."""
        self._collect()
        for name in texts:
            if self._table.unit(name).loaded.load_state != "not-found" or name in self._table.units:
                raise MethodError("UnitExists", f"Unit {name} was already loaded or has a fragment file.")
        run = Run(list(texts), collects_failed)
        for name, text in texts.items():
            if problem := self._load(name, text):
                self._remove(run)
                raise MethodError("org.freedesktop.DBus.Error.InvalidArgs", problem)
        self._runs.append(run)
        return run

    def release(self, run: Run) -> None:
        run.is_held = False
        self.collect_soon()

    def collect_soon(self) -> None:
        """Remove the finished units in the loop's next turn, because a restart passes through the inactive state."""
        if self._runs:
            asyncio.get_running_loop().call_soon(self._collect)

    def _load(self, name: str, text: str) -> str:
        """Return what is wrong with a new unit. A bad setting, which a file may have, is an error here."""
        path = Path(TRANSIENT_DIRECTORY, name)
        try:
            path.parent.mkdir(exist_ok=True)
            path.write_text(text, errors="surrogateescape")
        except OSError as error:
            return f"Failed to write {path}: {error.strerror}"
        loaded = self._table.unit(name).loaded
        for _, line in loaded.journal_lines():
            if line.startswith(f"{path}:") and ", ignoring" in line and "has no effect" not in line:
                return line.partition(": ")[2].replace(", ignoring", "")
        return loaded.error

    def _collect(self) -> None:
        for run in list(self._runs):
            if not run.is_held and all(self._is_done(unit, run) for unit in self._units(run)):
                self._runs.remove(run)
                self._remove(run)

    def _units(self, run: Run) -> list[Unit]:
        return [self._table.units[name] for name in run.names if name in self._table.units]

    def _is_done(self, unit: Unit, run: Run) -> bool:
        if unit.name in self._jobs:
            return False
        if unit.timer is not None and unit.sub_state == "elapsed":
            return not unit.timer.spec.remain_after_elapse and unit.timer.spec.unit not in self._jobs
        return unit.active_state == "inactive" or (unit.active_state == "failed" and run.collects_failed)

    def _remove(self, run: Run) -> None:
        for unit in self._units(run):
            # Children may outlive a unit with KillMode=process, so its output stays open until they close it.
            self._table.remove(unit)
        for name in run.names:
            with contextlib.suppress(OSError):
                Path(TRANSIENT_DIRECTORY, name).unlink()
