"""Reads cAdvisor's figures that CRI lacks: CPU throttling, OOM kills, processes, and disk and network traffic."""

import collections
import contextlib
import os
from collections.abc import Iterator, Mapping
from pathlib import Path

from kubette.kubelet.serving.exposition import counter, gauge
from kubette.stdx import control_groups

_THROTTLING = {
    "container_cpu_cfs_periods_total": "Periods of the CPU limit in which the container wanted to run.",
    "container_cpu_cfs_throttled_periods_total": (
        "Periods in which the container used up its CPU limit. A large share means that the limit is too low."
    ),
    "container_cpu_cfs_throttled_seconds_total": "Seconds for which the CPU limit has held the container back.",
}
_DISKS = {
    "rios": ("container_fs_reads_total", "Reads that the container has made from each disk."),
    "wios": ("container_fs_writes_total", "Writes that the container has made to each disk."),
    "rbytes": ("container_fs_reads_bytes_total", "Bytes that the container has read from each disk."),
    "wbytes": ("container_fs_writes_bytes_total", "Bytes that the container has written to each disk."),
}
METRICS = {
    **{name: counter(meaning) for name, meaning in (*_THROTTLING.items(), *_DISKS.values())},
    "container_cpu_system_seconds_total": counter("CPU seconds that the container has used in the kernel."),
    "container_cpu_user_seconds_total": counter("CPU seconds that the container has used in its own code."),
    "container_file_descriptors": gauge("Files and sockets that the container's processes have open."),
    "container_oom_events_total": counter("How often the container has run out of memory."),
    "container_processes": gauge("How many processes the container has."),
    "container_threads": gauge("How many threads the container's processes have."),
}
INTERFACE = "eth0"
# The columns of /proc/net/dev.
TRAFFIC = {
    "receive_bytes": 0,
    "receive_packets": 1,
    "receive_errors": 2,
    "receive_packets_dropped": 3,
    "transmit_bytes": 8,
    "transmit_packets": 9,
    "transmit_errors": 10,
    "transmit_packets_dropped": 11,
}


def of_container(tree: control_groups.Tree, container_id: str, pid: int) -> Iterator[tuple[str, str, float]]:
    """Yield the metric, the device (if any) and the value of each counter. Unavailable counters are left out."""
    group = tree.group_of(pid)
    has_group = container_id in group
    if has_group and (throttling := tree.throttling(group)):
        yield from ((name, "", value) for name, value in zip(_THROTTLING, throttling, strict=True))
    if has_group and (kills := _oom_kills(tree, group)) is not None:
        yield "container_oom_events_total", "", kills
    of_processes = _of_processes(pid)
    yield from ((name, "", value) for name, value in of_processes.items() if name in METRICS)
    # Processes count bytes, but neither operations nor devices. A machine has one disk.
    disks = tree.disk_work(group) if has_group else {}
    by_device: dict[str, Mapping[str, float]] = {_device_name(number): counted for number, counted in disks.items()}
    for device, counted in (by_device or {device_of("/"): of_processes}).items():
        yield from ((metric, device, counted[key]) for key, (metric, _) in _DISKS.items() if key in counted)


def _oom_kills(tree: control_groups.Tree, group: str) -> int | None:
    for directory in tree.folders(group):
        with contextlib.suppress(OSError):
            lines = (
                (directory / ("memory.events" if tree.version == 2 else "memory.oom_control")).read_text().splitlines()
            )
            return next((int(line.split()[1]) for line in lines if line.startswith("oom_kill ")), None)
    return None


def _of_processes(pid: int) -> dict[str, float]:
    """Sum the counters of a process and its descendants, by metric or by the keys of _DISKS.

    Processes that have ended count with their parents.
    """
    import psutil

    total: dict[str, float] = collections.defaultdict(int)
    try:
        first = psutil.Process(pid)
        processes = [first, *first.children(recursive=True)]
    except psutil.Error:
        return {}
    for process in processes:
        # AttributeError: the kernel counts no I/O, and psutil then has no such method.
        with contextlib.suppress(psutil.Error, AttributeError):
            times = process.cpu_times()
            total["container_cpu_user_seconds_total"] += times.user + times.children_user
            total["container_cpu_system_seconds_total"] += times.system + times.children_system
            total["container_processes"] += 1
            total["container_threads"] += process.num_threads()
            total["container_file_descriptors"] += process.num_fds()
            counted = process.io_counters()
            total["rbytes"] += counted.read_bytes
            total["wbytes"] += counted.write_bytes
    return dict(total)


def device_of(path: str) -> str:
    """Return the name of the device that holds the path."""
    number = os.stat(path).st_dev
    return _device_name(f"{os.major(number)}:{os.minor(number)}")


def _device_name(number: str) -> str:
    device = os.path.realpath(f"/sys/dev/block/{number}")
    return f"/dev/{os.path.basename(device)}" if os.path.exists(device) else number


def traffic(process: int | str) -> dict[str, int]:
    """Return the TRAFFIC counters of INTERFACE in the network namespace of a process."""
    with contextlib.suppress(OSError):
        for line in Path(f"/proc/{process}/net/dev").read_text().splitlines():
            name, _, columns = line.partition(":")
            if name.strip() == INTERFACE:
                return {counter_name: int(columns.split()[column]) for counter_name, column in TRAFFIC.items()}
    return {}


def pod_traffic(pid: int) -> dict[str, int]:
    """Return the same counters as `traffic`, but none for a process in the machine's network namespace."""
    with contextlib.suppress(OSError):
        if not os.path.samefile(f"/proc/{pid}/ns/net", "/proc/self/ns/net"):
            return traffic(pid)
    return {}
