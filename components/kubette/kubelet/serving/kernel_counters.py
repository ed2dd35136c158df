"""What cAdvisor reads from the kernel and CRI does not carry: how a container was held back by its CPU limit, and its work on disks."""

import collections
import contextlib
import os
from collections.abc import Iterator

from kubette.stdx import control_groups

_THROTTLING = {
    "container_cpu_cfs_periods_total": "Number of elapsed enforcement period intervals.",
    "container_cpu_cfs_throttled_periods_total": "Number of throttled period intervals.",
    "container_cpu_cfs_throttled_seconds_total": "Total time duration the container has been throttled.",
}
_DISKS = {
    "rios": ("container_fs_reads_total", "Cumulative count of reads completed"),
    "wios": ("container_fs_writes_total", "Cumulative count of writes completed"),
    "rbytes": ("container_fs_reads_bytes_total", "Cumulative count of bytes read"),
    "wbytes": ("container_fs_writes_bytes_total", "Cumulative count of bytes written"),
}
METRICS = {name: ("counter", meaning) for name, meaning in (*_THROTTLING.items(), *_DISKS.values())}


def of_container(tree: control_groups.Tree, container_id: str, pid: int) -> Iterator[tuple[str, str, float]]:
    """Metric, device (where it is of one) and value. What nobody has counted is left out."""
    group = tree.group_of(pid)
    has_group = container_id in group
    if has_group and (throttling := tree.throttling(group)):
        yield from ((name, "", value) for name, value in zip(_THROTTLING, throttling, strict=True))
    for number, counted in ((has_group and tree.disk_work(group)) or _by_processes(pid)).items():
        device = os.path.realpath(f"/sys/dev/block/{number}")
        name = f"/dev/{os.path.basename(device)}" if os.path.exists(device) else number
        yield from ((metric, name, counted[key]) for key, (metric, _) in _DISKS.items() if key in counted)


def _by_processes(pid: int) -> dict[str, dict[str, int]]:
    """Processes count bytes, no operations and no devices: a machine has one disk. Those that have ended count with their parents."""
    import psutil

    total: collections.Counter[str] = collections.Counter()
    with contextlib.suppress(psutil.Error, AttributeError):  # it has ended; or the kernel does not count, and psutil has no such method
        first = psutil.Process(pid)
        for process in (first, *first.children(recursive=True)):
            with contextlib.suppress(psutil.Error):
                counted = process.io_counters()
                total.update(rbytes=counted.read_bytes, wbytes=counted.write_bytes)
    disk = os.stat("/").st_dev
    return {f"{os.major(disk)}:{os.minor(disk)}": total}
