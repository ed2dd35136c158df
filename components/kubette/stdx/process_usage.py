"""Adds up the CPU time and the memory of a changing set of processes. This needs no cgroups."""

import contextlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from kubette.kernel import proc_stat


@dataclass(frozen=True, slots=True)
class Process:
    """The CPU time of one process, in clock ticks."""

    own_ticks: int
    children_ticks: int  # of the children that have exited and that it has waited for


Processes = dict[str, Process]  # by process id and start time, because ids are reused


@dataclass(frozen=True, slots=True)
class Memory:
    """Proportional set sizes in bytes. A page that several processes share is counted once overall."""

    resident: int = 0
    anonymous: int = 0
    swapped: int = 0


def cpu_times(found: Mapping[int, proc_stat.Stat]) -> Processes:
    return {f"{pid}@{stat.started}": Process(stat.own_ticks, stat.children_ticks) for pid, stat in found.items()}


def ticks_between(before: Processes, after: Processes) -> int:
    """Return the CPU time that was used between two scans.

    When a process exits, its time normally moves to its parent, so the sum over all processes keeps growing. The time
    is lost if the parent is outside the set or does not wait. The growth of the remaining processes is then the
    better estimate.
    """
    of_remaining = 0
    for key, process in after.items():
        earlier = before.get(key, Process(0, 0))
        of_remaining += process.own_ticks - earlier.own_ticks
    return max(of_remaining, _total_ticks(after) - _total_ticks(before))


def _total_ticks(processes: Processes) -> int:
    return sum(process.own_ticks + process.children_ticks for process in processes.values())


def memory(pids: Iterable[int]) -> Memory:
    totals = {"Pss": 0, "Pss_Anon": 0, "SwapPss": 0}
    for pid in pids:
        with contextlib.suppress(OSError):  # It has ended, or is a zombie.
            for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines():
                name, _, amount = line.partition(":")
                if name in totals:
                    totals[name] += int(amount.split()[0]) * 1024
    return Memory(totals["Pss"], totals["Pss_Anon"], totals["SwapPss"])
