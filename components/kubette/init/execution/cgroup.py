"""Manages a unit's cgroup, which is the only reliable way to track its processes.

It is used if the machine's /sys/fs/cgroup is cgroup v2 and writable. Otherwise `processes` finds a unit's processes by
other means. If there are v1 hierarchies too, the root is /sys/fs/cgroup/unified, as with systemd.
"""

import contextlib
import itertools
import os
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from kubette.init.unit_files.resource_settings import SETTINGS, Amount
from kubette.kernel import mount_table
from kubette.stdx import control_groups

MOUNT_POINT = "/sys/fs/cgroup"
QUOTA_US_MIN = 1000  # the kernel's minimum


def find_root(mount_point: str = MOUNT_POINT) -> Path | None:
    """Return the directory in which init may create cgroups, or None. It tries, because permissions do not tell."""
    if control_groups.Tree.of_machine().controllers and os.path.ismount(f"{mount_point}/unified"):
        mount_point += "/unified"
    try:
        # Only the last mount on a path is visible.
        here = [mount for mount in mount_table.read() if mount.point == mount_point]
        if not here or here[-1].kind != "cgroup2":
            return None
        probe = Path(mount_point, "system.slice")
        probe.mkdir(exist_ok=True)
        return Path(mount_point) if os.access(probe / "cgroup.procs", os.W_OK) else None
    except OSError:
        return None


def limits(resources: Mapping[str, Amount]) -> control_groups.Limits:
    """Convert a unit's settings into limits for this machine."""
    cpu = resources.get("CPUQuota", Amount())
    weight = resources.get("CPUWeight", Amount())
    memory = resources.get("MemoryMax", Amount())
    tasks = resources.get("TasksMax", Amount())
    return control_groups.Limits(
        cpu_weight=weight.number,
        cpu_quota_us=max(cpu.of(control_groups.CPU_PERIOD_US), QUOTA_US_MIN) if cpu.percent else 0,
        memory_bytes=memory.of(os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")),
        tasks=tasks.of(int(Path("/proc/sys/kernel/pid_max").read_text())),
    )


class Limiter:
    """The limits of one unit. A unit that never had any is in no controller's group."""

    def __init__(self, tree: control_groups.Tree) -> None:
        self._tree = tree
        self._group = ""

    @property
    def procs_files(self) -> list[str]:
        return [str(folder / "cgroup.procs") for folder in self._tree.folders(self._group)] if self._group else []

    def apply(self, group: str, resources: Mapping[str, Amount], pids: Callable[[], list[int]]) -> list[str]:
        """Apply the limits, also to running processes. Return those that have no effect, with the reasons."""
        if not resources and not self._group:
            return []
        try:
            self._tree.make(self._group or group, limits(resources))
        except OSError as error:
            return [f"Failed to apply limits: {error.strerror}"]
        self._group = self._group or group
        for file, pid in itertools.product(self.procs_files, pids()):
            with contextlib.suppress(OSError):  # The process has ended.
                Path(file).write_text(str(pid))
        return without_controller(resources, self._tree)

    def release(self) -> None:
        if self._group:
            self._tree.remove(self._group)
            self._group = ""


def without_controller(keys: Iterable[str], tree: control_groups.Tree) -> list[str]:
    lacking = {key: SETTINGS[key].controller for key in keys if SETTINGS[key].controller not in tree.controllers}
    return [
        f"{key}= has no effect on this machine, which has no {controller} controller."
        for key, controller in lacking.items()
    ]


@dataclass(frozen=True, slots=True)
class Group:
    """The cgroup of one unit."""

    path: Path

    @property
    def procs_file(self) -> str:
        return str(self.path / "cgroup.procs")

    def create(self) -> bool:
        try:
            self.path.mkdir(parents=True, exist_ok=True)
        except OSError:
            return False
        return True

    def pids(self) -> list[int]:
        """Return the processes in the cgroup and below it."""
        found: list[int] = []
        for folder, _, _ in os.walk(self.path):
            try:
                with open(os.path.join(folder, "cgroup.procs")) as file:
                    found.extend(int(line) for line in file)
            except OSError:
                continue
        return found

    def remove(self) -> None:
        for folder, _, _ in os.walk(self.path, topdown=False):
            try:
                os.rmdir(folder)
            except OSError:
                return  # The cgroup still has processes.
