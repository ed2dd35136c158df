"""Draws a timeline of `kubette up`, with a row for each process and the phases that the command reports.

It looks at every new process of the computer ten times a second, which slows the start a little. A process that lives
for less than that is mostly missed.

The *longest chain* estimates the start on a computer with enough cores. It takes the busiest process of each interval
for the one that the start is waiting for, and subtracts the time in which that process has waited for a core.
"""

import contextlib
import select
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import psutil

INTERVAL_S = 0.1
SHOWN_S_MIN = 0.05  # A process with less CPU time gets no row.
_NAMING_INTERVALS = 10  # A new process gets its title and its machine within this time.
_LEGEND = "A column is 0.1 s. A digit is the tenths of a core in use, and a dot is a wait for something else."


@dataclass(slots=True)
class Track:
    """One process. The counters have its use in each interval of its life."""

    name: str = ""
    cpu_s: Counter[int] = field(default_factory=Counter)
    queued_s: Counter[int] = field(default_factory=Counter)  # how long it could have run, but had no core

    def note(self, interval: int, cpu_s: float, queued_s: float) -> None:
        """Take in the totals since the process began. A late look is spread over the intervals that it has missed."""
        first = min(max(self.cpu_s, default=interval) + 1, interval)
        covered = range(first, interval + 1)
        for counter, total_s in ((self.cpu_s, cpu_s), (self.queued_s, queued_s)):
            share_s = (total_s - counter.total()) / len(covered)
            for each in covered:
                counter[each] += share_s


def record(command: subprocess.Popen[bytes], role: Callable[[psutil.Process], str]) -> tuple[list[Track], list[str]]:
    """Follow a command that has just begun until it ends. Return the tracks, and its phases with their ends."""
    assert command.stderr is not None
    began = time.monotonic()
    earlier = set(psutil.pids()) - {command.pid}
    tracks: dict[int, Track] = {}
    phases = []
    while command.poll() is None:
        time.sleep(INTERVAL_S - (time.monotonic() - began) % INTERVAL_S)
        now_s = time.monotonic() - began
        for pid in set(psutil.pids()) - earlier:
            with contextlib.suppress(psutil.Error, OSError):  # It has ended.
                _look(psutil.Process(pid), tracks.setdefault(pid, Track()), round(now_s / INTERVAL_S) - 1, role)
        if select.select([command.stderr], [], [], 0)[0]:
            lines = command.stderr.read1().decode().splitlines()
            phases += [f"{now_s:5.1f} s {line}" for line in lines if "✓" in line]
    return [tracks[pid] for pid in tracks if tracks[pid].cpu_s], phases


def _look(process: psutil.Process, track: Track, interval: int, role: Callable[[psutil.Process], str]) -> None:
    directory = Path("/proc", str(process.pid))
    queued_ns = int((directory / "schedstat").read_text().split()[1])
    track.note(interval, sum(process.cpu_times()[:2]), queued_ns / 1e9)
    if len(track.cpu_s) <= _NAMING_INTERVALS:
        hostname = directory / "root/etc/hostname"
        is_on_host = not hostname.exists() or hostname.samefile("/etc/hostname")
        track.name = role(process) if is_on_host else f"{hostname.read_text().strip()} {role(process)}"


def longest_chain_s(tracks: Sequence[Track]) -> float:
    """Estimate how long the start would take if no process had to wait for a core."""
    chain_s = 0.0
    for interval in range(_length(tracks)):
        busiest = max(tracks, key=lambda track: track.cpu_s[interval])
        chain_s += INTERVAL_S - min(busiest.queued_s[interval], INTERVAL_S)
    return chain_s


def _length(tracks: Sequence[Track]) -> int:
    return 1 + max(max(track.cpu_s) for track in tracks)


def drawn(tracks: Sequence[Track]) -> list[str]:
    """Return the lines of the picture, with the processes in the order of their starts."""
    shown = [track for track in tracks if track.cpu_s.total() >= SHOWN_S_MIN]
    width = max(len(track.name) for track in shown)
    intervals = range(_length(tracks))
    seconds = "".join(f"{second:<10}" for second in range(len(intervals) // 10 + 1))
    lines = [_LEGEND, f"{'':{width}}    CPU queued  {seconds}".rstrip()]
    for track in shown:
        marks = "".join(_mark(track.cpu_s.get(interval)) for interval in intervals)
        totals = f"{track.cpu_s.total():4.2f} s {track.queued_s.total():4.2f} s"
        lines.append(f"{track.name:{width}} {totals}  {marks}".rstrip())
    return lines


def _mark(cpu_s: float | None) -> str:
    if cpu_s is None:
        return " "
    tenths = min(round(cpu_s / INTERVAL_S * 10), 9)
    return str(tenths) if tenths else "."
