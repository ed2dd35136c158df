"""Times everything that people type, which `typed_commands.py` lists, on a small cluster and on a large one.

The clusters have the default machines, two pods, and a namespace with 200 or 2,000 objects from a seed. A script is
timed by the shell that runs it, so the time for entering a machine or a pod does not count. Where a real program can
do the same, it is timed in turn with ours, against the same cluster. So is another checkout, with its own cluster.

The table begins with the worst gap. That is the time on the large cluster, less the real program's if there is one.
"""

import asyncio
import contextlib
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from benchmarks import checkouts, seeded_objects, startup, table, typed_commands
from benchmarks.typed_commands import Typed
from harness.session import judges

SEED = 1
SIZES = (200, 2000)
QUICK_SIZES = (20,)
ROUNDS = 5
SETTLE_S_PER_OBJECT = 0.005  # The controllers make EndpointSlices and ReplicaSets for the new objects.
OURS = "ours"
REAL = "real"
OTHER = "other"
_ENTRANCES = {
    "host": "",
    "machine": "kubette ssh controlplane --",
    "pod": "kubectl exec client --",
}
_REAL_ON_MACHINE = "/opt/real"
_TIMED = """
began=${{EPOCHREALTIME/[.,]/}}
{{
{script}
}} >/dev/null
echo $((${{EPOCHREALTIME/[.,]/}} - began))
"""

Times = Mapping[tuple[str, int], float]  # a row's medians, by side and size


@dataclass(frozen=True, slots=True)
class Desk:
    """A shell with one checkout's programs and its cluster. `real` is a directory with the real programs."""

    kubette: startup.Kubette
    real: Path

    def run(self, script: str, *arguments: str) -> str:
        environment = self.kubette.environment
        environment["PATH"] = f"{self.kubette.programs}:{environment['PATH']}"
        done = subprocess.run(
            ["bash", "-ec", script, "bash", *arguments],
            cwd=self.kubette.home / "work",
            env=environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode:
            raise SystemExit(f"{' '.join([script, *arguments])} failed with {self.kubette.programs}:\n{done.stderr}")
        return done.stdout

    def time_s(self, typed: Typed, is_real: bool) -> float:
        is_on_machine = typed.place == "machine"
        lines = [typed_commands.ON_MACHINE] if is_on_machine else []
        if is_real:
            lines.append(f"PATH={_REAL_ON_MACHINE if is_on_machine else self.real}:$PATH")
        lines.append(_TIMED.format(script=typed.script))
        self.run(typed.before)
        microseconds = self.run(f'{_ENTRANCES[typed.place]} bash -ec "$1"', "\n".join(lines))
        self.run(typed.after)
        return int(microseconds) / 1e6


@contextlib.contextmanager
def _real_programs() -> Iterator[Path]:
    """Yield a directory with those of the real programs that this computer has."""
    with tempfile.TemporaryDirectory(prefix="kubette-bench-") as directory:
        for name in {typed.real for typed in typed_commands.ALL if typed.real}:
            if path := judges.find(name):
                shutil.copy(path, directory)
        yield Path(directory)


@contextlib.contextmanager
def _desk(programs: Path, real: Path, size: int) -> Iterator[Desk]:
    with startup.new_home(programs) as kubette:
        kubette("up", "--api-port=0", f"--mount={real}:{_REAL_ON_MACHINE}")
        (kubette.home / "work").mkdir()
        desk = Desk(kubette, real)
        desk.run(typed_commands.PREPARATION)
        config = Path(kubette.environment["KUBECONFIG"])
        asyncio.run(seeded_objects.create(config, typed_commands.NAMESPACE, size, SEED))
        time.sleep(size * SETTLE_S_PER_OBJECT)
        yield desk


def _medians(typed: Typed, desks: Mapping[str, Desk], rounds: int) -> dict[str, float]:
    sides = dict(desks)
    if typed.real and (desks[OURS].real / typed.real).exists():
        sides[REAL] = desks[OURS]
    seen = defaultdict(list)
    for _ in range(1 if typed.is_costly else rounds):
        for side, desk in sides.items():
            seen[side].append(desk.time_s(typed, side == REAL))
    return {side: statistics.median(values) for side, values in seen.items()}


def title(typed: Typed) -> str:
    text = typed.title or typed.script
    return text if typed.place == "host" else f"{typed.place}: {text}"


def lines(rows: Mapping[str, Times], sizes: tuple[int, ...]) -> list[list[str]]:
    """Return the table, with the worst gap first. The real program's time is that on the largest cluster."""
    largest = sizes[-1]
    has_other = any((OTHER, largest) in times for times in rows.values())
    header = ["", *(f"{size:,} objects" for size in sizes), REAL, f"{OURS} ÷ {REAL}"]
    if has_other:
        header += [f"{OURS} ÷ {OTHER}, {size:,}" for size in sizes]
    found = [header]
    for name, times in sorted(rows.items(), key=lambda row: row[1].get((REAL, largest), 0) - row[1][OURS, largest]):
        real_s = times.get((REAL, largest))
        line = [name, *(_shown(times[OURS, size]) for size in sizes), _shown(real_s)]
        line.append(table.ratio(times[OURS, largest], real_s))
        if has_other:
            line += [table.ratio(times[OURS, size], times[OTHER, size]) for size in sizes]
        found.append(line)
    return found


def _shown(time_s: float | None) -> str:
    return table.shown(time_s, "s") if time_s is None or time_s >= 1 else f"{time_s * 1000:.0f} ms"


def measure(quick: bool, other: Path | None) -> None:
    sizes = QUICK_SIZES if quick else SIZES
    rounds = 1 if quick else ROUNDS
    print(f"{os.cpu_count()} cores; the times are medians of {rounds}, except those of the costly commands\n")
    programs = dict(zip((OURS, OTHER), checkouts.programs(other, "--dev"), strict=False))
    rows: dict[str, dict[tuple[str, int], float]] = defaultdict(dict)
    with _real_programs() as real:
        for size in sizes:
            with contextlib.ExitStack() as stack:
                desks = {side: stack.enter_context(_desk(each, real, size)) for side, each in programs.items()}
                for typed in typed_commands.ALL:
                    medians = _medians(typed, desks, rounds)
                    rows[title(typed)] |= {(side, size): time_s for side, time_s in medians.items()}
                    print(f"{size:,} objects, {title(typed)}: {_shown(medians[OURS])}", file=sys.stderr)
    table.show(lines(rows, sizes))
