"""Compares this checkout of kubette with another one that was measured in the same run."""

import statistics
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from benchmarks import table
from benchmarks.table import Row


def checked(other: Path) -> Path:
    """Return the full path of the other checkout, or end the benchmark if there is none."""
    if not (other / "scripts/install").exists():
        raise SystemExit(f"cannot measure beside {other}: it is no checkout of kubette")
    return other.resolve()


def programs(other: Path | None, *install_flags: str) -> list[Path]:
    """Return the directories of this checkout's programs and of the other's, which is installed if necessary."""
    ours = Path(sys.executable).parent
    if other is None:
        return [ours]
    install = checked(other) / "scripts/install"
    installed = subprocess.run([install, *install_flags], stdout=subprocess.PIPE, text=True, check=False)
    if installed.returncode:
        raise SystemExit(f"cannot measure beside {other}: its scripts/install failed")
    return [ours, Path(installed.stdout.strip(), "bin")]


def show(measured: Sequence[Mapping[Row, Sequence[float]]]) -> None:
    """Print the medians of this checkout and of the other one, if there is one."""
    sides = {}
    for name, figures in zip(("ours", "other"), measured, strict=False):
        sides[name] = {row: statistics.median(values) for row, values in figures.items()}
    table.show_sides(sides)
