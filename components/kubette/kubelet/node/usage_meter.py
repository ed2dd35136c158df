"""Measures the CPU time and the memory that a node uses.

/proc/stat and /proc/meminfo describe the whole host. On one of our machines, /proc lists only that machine's
processes, so the meter adds those up. This needs no cgroups, and the runtime measures containers in the same way.
"""

import contextlib
import dataclasses
import os
import threading
from dataclasses import dataclass
from pathlib import Path

from kubette.component_base.node import machine_size
from kubette.kubelet.node import machine


@dataclass(frozen=True, slots=True)
class Process:
    """The CPU time of one process, in clock ticks."""

    own_ticks: int
    children_ticks: int  # of the children that have exited and that it has waited for


Processes = dict[str, Process]  # by process id and start time, because ids are reused


def ticks_between(before: Processes, after: Processes) -> int:
    """Return the CPU time that was used between two scans.

    When a process exits, its time normally moves to its parent, so the sum over all processes keeps growing. The time
    is lost if the parent is outside the machine or does not wait. The growth of the remaining processes is then the
    better estimate.
    """
    of_remaining = 0
    for key, process in after.items():
        earlier = before.get(key, Process(0, 0))
        of_remaining += process.own_ticks - earlier.own_ticks
    return max(of_remaining, _total_ticks(after) - _total_ticks(before))


def _total_ticks(processes: Processes) -> int:
    return sum(process.own_ticks + process.children_ticks for process in processes.values())


class UsageMeter:
    """Remembers its last scan, so that the CPU counter never decreases. `read` may be called from any thread."""

    def __init__(self) -> None:
        self._size = machine_size.read()
        self._lock = threading.Lock()
        self._processes: Processes = {}
        self._ticks = 0

    def read(self) -> machine.Usage:
        host = machine.usage()
        if self._size is None:
            return host
        pids = [name for name in os.listdir("/proc") if name.isdigit()]
        memory = _memory(pids)
        available_bytes = host.available_bytes
        if self._size.memory_bytes:
            unused_bytes = max(0, self._size.memory_bytes - memory["Pss"])
            available_bytes = min(available_bytes, unused_bytes)
        return dataclasses.replace(
            host,
            cpu_s=self._cpu_s(pids),
            available_bytes=available_bytes,
            usage_bytes=memory["Pss"],
            working_set_bytes=memory["Pss"],
            rss_bytes=memory["Pss_Anon"],
            swap_usage_bytes=memory["SwapPss"],
        )

    def _cpu_s(self, pids: list[str]) -> float:
        with self._lock:
            processes = _scan(pids)
            self._ticks += ticks_between(self._processes, processes)
            self._processes = processes
            return self._ticks / os.sysconf("SC_CLK_TCK")


def _scan(pids: list[str]) -> Processes:
    processes = {}
    for pid in pids:
        with contextlib.suppress(OSError, IndexError):  # It has exited meanwhile.
            # proc_pid_stat(5). The command's name comes before these fields and may contain any byte.
            fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
            own_ticks = int(fields[11]) + int(fields[12])
            children_ticks = int(fields[13]) + int(fields[14])
            processes[f"{pid}@{int(fields[19])}"] = Process(own_ticks, children_ticks)
    return processes


def _memory(pids: list[str]) -> dict[str, int]:
    """Add up proportional set sizes in bytes, so that a page that several machines share is counted once overall."""
    totals = {"Pss": 0, "Pss_Anon": 0, "SwapPss": 0}
    for pid in pids:
        with contextlib.suppress(OSError):
            for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines():
                name, _, amount = line.partition(":")
                if name in totals:
                    totals[name] += int(amount.split()[0]) * 1024
    return totals
