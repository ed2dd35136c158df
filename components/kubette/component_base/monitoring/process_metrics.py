"""Reports a process's memory, CPU time, files and tasks, under the names that dashboards ask for."""

import asyncio
import os
import re
import resource
import threading

from kubette.component_base import version
from kubette.component_base.monitoring.metrics import Registry
from kubette.stdx.clock import SYSTEM_CLOCK


def open_files() -> float:
    return float(len(os.listdir("/proc/self/fd")) - 1)


def file_limit() -> float:
    return float(resource.getrlimit(resource.RLIMIT_NOFILE)[0])


def _memory_pages(field: int) -> float:
    with open("/proc/self/statm") as file:
        return float(int(file.read().split()[field]) * resource.getpagesize())


def _virtual_limit() -> float:
    limit = resource.getrlimit(resource.RLIMIT_AS)[0]
    return -1.0 if limit == resource.RLIM_INFINITY else float(limit)


def _cpu_seconds() -> float:
    times = os.times()
    return times.user + times.system


def _tasks() -> float:
    try:
        return float(len(asyncio.all_tasks()))
    except RuntimeError:
        return 0.0  # No event loop is running.


def register(registry: Registry) -> None:
    """Add the metrics that Prometheus' client libraries have for a process."""
    started = SYSTEM_CLOCK.wall()
    for name, help_text, read in (
        ("process_open_fds", "Files and sockets that the process has open.", open_files),
        ("process_max_fds", "How many files and sockets the process may have open.", file_limit),
        (
            "process_virtual_memory_bytes",
            "Bytes of address space that the process has mapped.",
            lambda: _memory_pages(0),
        ),
        ("process_virtual_memory_max_bytes", "Bytes of address space that the process may map.", _virtual_limit),
        (
            "process_resident_memory_bytes",
            "Bytes of RAM that the process occupies, including shared pages.",
            lambda: _memory_pages(1),
        ),
        (
            "process_start_time_seconds",
            "When the process started, as a Unix time. A change means a restart.",
            lambda: started,
        ),
    ):
        registry.function(name, help_text, read)
    registry.function(
        "process_cpu_seconds_total",
        "CPU seconds that the process has used, in its own code and in the kernel.",
        _cpu_seconds,
        "counter",
    )


def register_tasks(registry: Registry) -> None:
    """Add the metrics of Go's runtime that have a counterpart here. Tasks count as goroutines."""
    registry.function("go_goroutines", "The process's asyncio tasks, which take the place of goroutines.", _tasks)
    registry.function("go_threads", "Python threads that are alive.", lambda: float(threading.active_count()))


def register_component(registry: Registry) -> None:
    """Add the metrics of a process and those of every Kubernetes component."""
    register(registry)
    register_tasks(registry)
    known = {re.sub("(?=[A-Z])", "_", key).lower(): value for key, value in sorted(version.version_info().items())}
    build = registry.gauge(
        "kubernetes_build_info",
        "[ALPHA] Always 1. The labels say which release is running.",
        tuple(known),
    )
    build.set(1, *known.values())
