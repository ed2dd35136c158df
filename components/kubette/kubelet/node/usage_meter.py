"""Measures the CPU time and the memory that a node uses.

/proc/stat and /proc/meminfo describe the whole host. On one of our machines, /proc lists only that machine's
processes, so the meter adds those up. This needs no cgroups, and the runtime measures containers in the same way.
"""

import dataclasses
import os
import threading

from kubette.component_base.node import machine_size
from kubette.kernel import proc_stat
from kubette.kubelet.node import machine
from kubette.stdx import process_usage


class UsageMeter:
    """Remembers its last scan, so that the CPU counter never decreases. `read` may be called from any thread."""

    def __init__(self) -> None:
        self._size = machine_size.read()
        self._lock = threading.Lock()
        self._processes: process_usage.Processes = {}
        self._ticks = 0

    def read(self) -> machine.Usage:
        host = machine.usage()
        if self._size is None:
            return host
        pids = [int(name) for name in os.listdir("/proc") if name.isdigit()]
        memory = process_usage.memory(pids)
        available_bytes = host.available_bytes
        if self._size.memory_bytes:
            unused_bytes = max(0, self._size.memory_bytes - memory.resident)
            available_bytes = min(available_bytes, unused_bytes)
        return dataclasses.replace(
            host,
            cpu_s=self._cpu_s(pids),
            available_bytes=available_bytes,
            usage_bytes=memory.resident,
            working_set_bytes=memory.resident,
            rss_bytes=memory.anonymous,
            swap_usage_bytes=memory.swapped,
        )

    def _cpu_s(self, pids: list[int]) -> float:
        with self._lock:
            processes = process_usage.cpu_times({pid: stat for pid in pids if (stat := proc_stat.read(pid))})
            self._ticks += process_usage.ticks_between(self._processes, processes)
            self._processes = processes
            return self._ticks / proc_stat.TICKS_PER_S
