"""Times `kubette up` and `kubette down` as a user types them, and measures what the idle cluster uses.

One more start of each kind is drawn as a timeline, which `start_timeline.py` explains.
"""

import contextlib
import json
import os
import subprocess
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import psutil

from benchmarks import checkouts, start_timeline, table
from benchmarks.table import Row

ROUNDS = 5
SETTLE_S = 30  # A cluster is not idle in its first seconds.
IDLE_WINDOW_S = 20
PODS_START_S = 3  # `kubette down` is timed with the cluster's own pods running.

UP = {count: Row(f"kubette up, {count} + 2 machines", "s") for count in (1, 3)}
UP_CPU = {count: Row(f"CPU time of the start, {count} + 2", "s") for count in UP}
DOWN = {count: Row(f"kubette down, {count} + 2", "s") for count in UP}
MEMORY = Row("idle 1 + 2, memory (PSS)", "MB")
IDLE_CPU = Row("idle 1 + 2, CPU", "% of a core")


@dataclass(frozen=True, slots=True)
class Kubette:
    """One checkout's command, with a home directory and a kubeconfig of its own."""

    programs: Path
    home: Path

    @property
    def environment(self) -> dict[str, str]:
        return {**os.environ, "KUBETTE_HOME": str(self.home), "KUBECONFIG": str(self.home / "kubeconfig")}

    def __call__(self, *words: str) -> str:
        command = [self.programs / "kubette", *words]
        done = subprocess.run(command, env=self.environment, capture_output=True, text=True, check=False)
        if done.returncode:
            raise SystemExit(f"{self.programs / 'kubette'} {words[0]} failed:\n{done.stderr}")
        return done.stdout

    def processes(self) -> list[psutil.Process]:
        supervisor = psutil.Process(json.loads(self("status", "--output=json"))["pid"])
        return [supervisor, *supervisor.children(recursive=True)]


@contextlib.contextmanager
def new_home(programs: Path) -> Iterator[Kubette]:
    with tempfile.TemporaryDirectory(prefix="kubette-bench-") as home:
        kubette = Kubette(programs, Path(home))
        try:
            yield kubette
        finally:
            with contextlib.suppress(SystemExit):  # A failed start leaves no cluster.
                kubette("down", "--purge")


def busy_time_s() -> float:
    """Return the CPU time of the whole computer, because many processes of a start are too brief to be asked."""
    times = psutil.cpu_times()
    return times.user + times.nice + times.system + times.irq + times.softirq


def _start_and_stop(programs: Path, control_planes: int) -> dict[Row, float]:
    with new_home(programs) as kubette:
        busy_s = busy_time_s()
        began = time.monotonic()
        kubette("up", f"--control-planes={control_planes}")
        figures = {UP[control_planes]: time.monotonic() - began, UP_CPU[control_planes]: busy_time_s() - busy_s}
        time.sleep(PODS_START_S)
        began = time.monotonic()
        kubette("down")
        return {**figures, DOWN[control_planes]: time.monotonic() - began}


def _role(process: psutil.Process) -> str:
    words = " ".join(process.cmdline()).split() or [process.name()]
    if words[1:] and Path(words[1]).name == "kubette":  # Python runs the command.
        return "kubette"
    if words[0] == "kubette:":
        return "supervisor" if words[1] == "cluster" else words[1]
    return Path(words[0].rstrip(":")).name


def _draw_start(programs: Path, control_planes: int) -> None:
    command = [programs / "kubette", "up", f"--control-planes={control_planes}"]
    with new_home(programs) as kubette:
        with subprocess.Popen(
            command, env=kubette.environment, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE
        ) as up:
            tracks, phases = start_timeline.record(up, _role)
        if up.returncode:
            raise SystemExit(f"{command[0]} up failed while its timeline was recorded")
    print(UP[control_planes].title, *start_timeline.drawn(tracks), *phases, sep="\n")
    print(f"The longest chain takes about {start_timeline.longest_chain_s(tracks):.1f} s.\n", flush=True)


def _idle(programs: Path, quick: bool) -> dict[Row, float]:
    """Measure an idle default cluster, and print each program's share."""
    window_s = 1 if quick else IDLE_WINDOW_S
    count: Counter[str] = Counter()
    memory_mb: dict[str, float] = defaultdict(float)
    cpu_percent: dict[str, float] = defaultdict(float)
    with new_home(programs) as kubette:
        kubette("up")
        time.sleep(PODS_START_S if quick else SETTLE_S)
        processes = kubette.processes()
        for process in processes:
            with contextlib.suppress(psutil.NoSuchProcess):
                process.cpu_percent()  # The next call reports the use since this one.
        time.sleep(window_s)
        for process in processes:
            with contextlib.suppress(psutil.NoSuchProcess):
                role = _role(process)
                cpu_percent[role] += process.cpu_percent()
                memory_mb[role] += process.memory_full_info().pss / 2**20
                count[role] += 1
    lines = [[f"idle, {programs / 'kubette'}", "processes", "memory (PSS)", "CPU"]]
    for role in sorted(count, key=memory_mb.__getitem__, reverse=True):
        use = [table.shown(memory_mb[role], "MB"), table.shown(cpu_percent[role], "%")]
        lines.append([role, str(count[role]), *use])
    table.show(lines)
    print(flush=True)
    return {MEMORY: sum(memory_mb.values()), IDLE_CPU: sum(cpu_percent.values())}


def measure(quick: bool, ha: bool, other: Path | None) -> None:
    rounds = 1 if quick else ROUNDS
    print(f"New clusters on {os.cpu_count()} cores; the times are medians of {rounds}\n", flush=True)
    measured = checkouts.programs(other)
    # The idle clusters come first, because a checkout's first start also compiles its source.
    idle = [_idle(programs, quick) for programs in measured]
    sides: list[dict[Row, list[float]]] = [defaultdict(list) for _ in measured]
    for control_planes in (1, 3) if ha else (1,):
        _draw_start(measured[0], control_planes)
        for _ in range(rounds):
            for programs, seen in zip(measured, sides, strict=True):
                for figure, value in _start_and_stop(programs, control_planes).items():
                    seen[figure].append(value)
    for seen, figures in zip(sides, idle, strict=True):
        seen.update({figure: [value] for figure, value in figures.items()})
    checkouts.show(sides)
