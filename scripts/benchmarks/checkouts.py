"""Compares this checkout of kubette with another one that was measured in the same run."""

import statistics
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from benchmarks import table

BASELINE = "76325929"


@dataclass(frozen=True, slots=True)
class Figure:
    """`share` is a target as a share of the figure of commit `BASELINE`, and `most` is an absolute one."""

    title: str
    unit: str
    share: float = 0.0
    most: float = 0.0

    def verdict(self, ours: float, other: float | None) -> str:
        if self.most:
            return f"≤ {self.most:g} {self.unit}: {'met' if ours <= self.most else 'MISSED'}"
        if not self.share:
            return ""
        target = f"≤ {self.share:g} × {BASELINE}"
        if other is None:
            return f"{target}: needs --beside"
        return f"{target}: {'met' if ours <= self.share * other else 'MISSED'}"


def programs(other: Path | None, *install_flags: str) -> list[Path]:
    """Return the directories of this checkout's programs and of the other's, which is installed if necessary."""
    ours = Path(sys.executable).parent
    if other is None:
        return [ours]
    install = other.resolve() / "scripts/install"
    if not install.exists():
        raise SystemExit(f"cannot measure beside {other}: it is no checkout of kubette")
    installed = subprocess.run([install, *install_flags], stdout=subprocess.PIPE, text=True, check=False)
    if installed.returncode:
        raise SystemExit(f"cannot measure beside {other}: its scripts/install failed")
    return [ours, Path(installed.stdout.strip(), "bin")]


def show(sides: Sequence[Mapping[Figure, Sequence[float]]]) -> bool:
    """Print the medians of this checkout and of the other one, if there is one. Return whether every target is met."""
    lines = [["", "this checkout", "the other", "this ÷ other", "target"]]
    for figure, values in sides[0].items():
        ours = statistics.median(values)
        other = statistics.median(sides[1][figure]) if len(sides) > 1 else None
        shown = [table.shown(value, figure.unit) for value in (ours, other)]
        lines.append([figure.title, *shown, f"{ours / other:.2f}" if other else "", figure.verdict(ours, other)])
    table.show(lines)
    return not any("MISSED" in line[-1] for line in lines)
