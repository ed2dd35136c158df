"""Limits and counters of a machine's control groups, the same for version 1 (a hierarchy for each controller) and version 2 (one for all).

A group is named by its path, as /proc/PID/cgroup shows it. What the machine has no controller for is left out; `Tree.controllers` says what it has.
"""

import contextlib
import os
from dataclasses import dataclass
from pathlib import Path

MOUNT_POINT = Path("/sys/fs/cgroup")
CONTROLLERS = {"cpu": "cpu", "memory": "memory", "pids": "pids", "io": "blkio"}  # with their names in version 1
CPU_PERIOD_US = 100_000
_HOSTS_NAMESPACE = 0xEFFFFFFB  # PROC_CGROUP_INIT_INO


@dataclass(frozen=True, slots=True)
class Limits:
    """0 is no limit, and the usual weight."""

    cpu_weight: int = 0  # 1 to 10000; usually 100
    cpu_quota_us: int = 0
    cpu_period_us: int = CPU_PERIOD_US
    memory_bytes: int = 0
    tasks: int = 0

    def files(self, version: int) -> dict[str, int | str]:
        """What says so to the kernel. Memory that is limited is not swapped instead."""
        weight = self.cpu_weight or 100
        if version == 2:
            return {
                "cpu.weight": weight,
                "cpu.max": f"{self.cpu_quota_us or 'max'} {self.cpu_period_us}",
                "memory.max": self.memory_bytes or "max",
                "memory.swap.max": 0 if self.memory_bytes else "max",
                "pids.max": self.tasks or "max",
            }
        return {
            "cpu.shares": weight * 1024 // 100,
            "cpu.cfs_period_us": self.cpu_period_us,
            "cpu.cfs_quota_us": self.cpu_quota_us or -1,
            "memory.limit_in_bytes": self.memory_bytes or -1,
            "memory.swappiness": 0 if self.memory_bytes else 60,
            "pids.max": self.tasks or "max",
        }


def slice_path(name: str) -> str:
    """`a-b.slice` is inside `a.slice` (systemd.slice(5))."""
    parts = name.removesuffix(".slice").split("-")
    return "/".join("-".join(parts[: n + 1]) + ".slice" for n in range(len(parts)))


def path_of(parent: str) -> str:
    """Of a group as CRI names it, by either driver."""
    return slice_path(parent) if parent.endswith(".slice") and "/" not in parent else parent


def _text(path: Path) -> str:
    try:
        return path.read_text()
    except OSError:  # the kernel has no such counter, or the group is gone
        return ""


class Tree:
    """The groups below a mount point; without one, none."""

    def __init__(self, mount_point: Path | None) -> None:
        self.version = 2 if mount_point and (mount_point / "cgroup.controllers").exists() else 1
        roots: dict[str, Path] = {}
        if mount_point and self.version == 2:
            roots = {name: mount_point for name in _text(mount_point / "cgroup.subtree_control").split() if name in CONTROLLERS}
        elif mount_point:
            roots = {name: mount_point / old for name, old in CONTROLLERS.items()}
        self._roots = {name: root for name, root in roots.items() if os.access(root / "cgroup.procs", os.W_OK)}
        self.controllers = frozenset(self._roots)

    @classmethod
    def of_machine(cls) -> "Tree":
        """Nothing for a program that sees the host's own groups: they are not ours to change."""
        try:
            return cls(MOUNT_POINT if os.stat("/proc/self/ns/cgroup").st_ino != _HOSTS_NAMESPACE else None)
        except OSError:
            return cls(None)

    def _folder(self, controller: str, group: str) -> Path:
        return self._roots[controller] / os.path.normpath(f"/{group}").lstrip("/")

    def folders(self, group: str) -> list[Path]:
        return sorted({self._folder(name, group) for name in self._roots})

    def make(self, group: str, limits: Limits) -> None:
        """Or change one that is there. Raises OSError."""
        for folder in self.folders(group):
            folder.mkdir(parents=True, exist_ok=True)
        if self.version == 2:
            for parent in reversed(Path(group).parents):
                for folder in self.folders(str(parent)):
                    (folder / "cgroup.subtree_control").write_text(" ".join(f"+{name}" for name in self._roots))
        for name, value in limits.files(self.version).items():
            controller = name.partition(".")[0]
            if controller in self._roots and (file := self._folder(controller, group) / name).exists():
                try:
                    file.write_text(str(value))
                except OSError as error:
                    raise OSError(error.errno, f'failed to write "{value}" to {file}: {os.strerror(error.errno or 0).lower()}') from None

    def remove(self, group: str) -> None:
        """With the groups inside; those that still have a process stay."""
        # In version 1 runc makes groups in hierarchies that we do not use.
        roots = {root for own in self._roots.values() for root in ([own] if self.version == 2 else own.parent.iterdir())}
        for root in roots:
            for folder, _, _ in os.walk(root / os.path.normpath(f"/{group}").lstrip("/"), topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(folder)

    def group_of(self, pid: int) -> str:
        """Nothing for a process that is gone."""
        wanted = "" if self.version == 2 else "memory"
        lines = (line.split(":", 2) for line in _text(Path(f"/proc/{pid}/cgroup")).splitlines())
        return next((path for _, names, path in lines if wanted in names.split(",")), "")

    def _lines(self, controller: str, group: str, name: str) -> list[list[str]]:
        return [line.split() for line in _text(self._folder(controller, group) / name).splitlines()] if controller in self._roots else []

    def has_killed_for_memory(self, group: str) -> bool:
        lines = self._lines("memory", group, "memory.events" if self.version == 2 else "memory.oom_control")
        return any(name == "oom_kill" and count != "0" for name, count in lines)

    def throttling(self, group: str) -> tuple[int, int, float] | None:
        """Periods, those of them in which it was held back, and for how many seconds; None for a group that never had a quota."""
        counted = {name: int(count) for name, count in self._lines("cpu", group, "cpu.stat")}
        if not counted.get("nr_periods"):
            return None
        return (
            counted["nr_periods"],
            counted["nr_throttled"],
            counted["throttled_usec"] / 1e6 if self.version == 2 else counted["throttled_time"] / 1e9,
        )

    def disk_work(self, group: str) -> dict[str, dict[str, int]]:
        """By device (`8:0`), under the names of version 2: `rios`, `wios`, `rbytes`, `wbytes`."""
        found: dict[str, dict[str, int]] = {}
        for device, *pairs in self._lines("io", group, "io.stat"):
            found[device] = {name: int(count) for name, _, count in (pair.partition("=") for pair in pairs) if count.isdigit()}
        for unit, name in (("ios", "blkio.throttle.io_serviced"), ("bytes", "blkio.throttle.io_service_bytes")):
            for device, kind, *counts in self._lines("io", group, name):
                if kind in ("Read", "Write"):
                    found.setdefault(device, {})[kind[0].lower() + unit] = int(counts[0])
        return found
