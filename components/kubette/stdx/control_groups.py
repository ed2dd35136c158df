"""Limits and counters of a machine's cgroups, the same for version 1 (a hierarchy for each controller) and version 2
(one for all).

A group is named by its path, as /proc/PID/cgroup shows it. What the machine has no controller for is left out;
`Tree.controllers` says what it has.
"""

import contextlib
import math
import os
import signal
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from kubette.stdx import system_errors

MOUNT_POINT = Path("/sys/fs/cgroup")
CONTROLLERS = {"cpu": "cpu", "memory": "memory", "pids": "pids", "io": "blkio"}  # with their names in version 1
# A stand-in is a Python process, however little memory the real program needs.
STAND_IN_BYTES_MIN = 48 << 20
CPU_PERIOD_US = 100_000
_MEMORY_AND_SWAP = "memory.memsw.limit_in_bytes"
_HOSTS_NAMESPACE = 0xEFFFFFFB  # PROC_CGROUP_INIT_INO


@dataclass(frozen=True, slots=True)
class Limits:
    """The limits of a cgroup. 0 means no limit, or the default weight."""

    cpu_weight: int = 0  # 1 to 10000; usually 100
    cpu_quota_us: int = 0
    cpu_period_us: int = CPU_PERIOD_US
    memory_bytes: int = 0
    tasks: int = 0
    cpu_shares: int = 0  # 2 to 262144, as Kubernetes counts; it takes the place of cpu_weight
    swap_bytes: int = 0  # what may be swapped in addition, if memory is limited
    cpus: str = ""
    memory_nodes: str = ""
    unified: Mapping[str, str] = field(default_factory=dict)  # further files of cgroup v2

    def files(self, version: int) -> dict[str, int | str]:
        """Return the content of the cgroup's files, by name."""
        cpuset = {"cpuset.cpus": self.cpus, "cpuset.mems": self.memory_nodes}
        pinned = {name: value for name, value in cpuset.items() if value}
        weight = weight_of_shares(self.cpu_shares) or self.cpu_weight or 100
        if version == 2:
            return {
                "cpu.weight": weight,
                "cpu.max": f"{self.cpu_quota_us or 'max'} {self.cpu_period_us}",
                "memory.max": self.memory_bytes or "max",
                "memory.swap.max": self.swap_bytes if self.memory_bytes else "max",
                "pids.max": self.tasks or "max",
                **pinned,
                **self.unified,
            }
        return {
            "cpu.shares": self.cpu_shares or weight * 1024 // 100,
            "cpu.cfs_period_us": self.cpu_period_us,
            "cpu.cfs_quota_us": self.cpu_quota_us or -1,
            "memory.limit_in_bytes": self.memory_bytes or -1,
            _MEMORY_AND_SWAP: self.memory_bytes + self.swap_bytes if self.memory_bytes else -1,
            "memory.swappiness": 0 if self.memory_bytes and not self.swap_bytes else 60,
            "pids.max": self.tasks or "max",
            **pinned,
        }


def weight_of_shares(shares: int) -> int:
    """Convert cpu.shares to cpu.weight as runc does since 1.3.2. Zero means unset in both.

    On logarithmic scales the curve is the parabola through both minima, both defaults and both maxima.
    """
    if shares <= 2:
        return min(shares, 1)
    bits = math.log2(shares)
    return min(math.ceil(10 ** ((bits - 1) * (bits + 126) / 612)), 10_000)


def slice_path(name: str) -> str:
    """Return the cgroup path of a slice. `a-b.slice` is inside `a.slice` (systemd.slice(5))."""
    parts = name.removesuffix(".slice").split("-")
    return "/".join("-".join(parts[: n + 1]) + ".slice" for n in range(len(parts)))


def path_of(parent: str) -> str:
    """Return the path of a cgroup from its name in the CRI, for either cgroup driver."""
    return slice_path(parent) if parent.endswith(".slice") and "/" not in parent else parent


def inherit_cpuset(directory: Path) -> None:
    """Copy the parent's cpuset values. On cgroup v1, a new cpuset is empty and accepts no process."""
    for file in (directory / "cpuset.cpus", directory / "cpuset.mems"):
        if file.exists() and not file.read_text().strip():
            file.write_text((directory.parent / file.name).read_text())


def _relative(group: str) -> str:
    return os.path.normpath(f"/{group}").lstrip("/")


def _text(path: Path) -> str:
    try:
        return path.read_text()
    except OSError:  # the kernel has no such counter, or the group is gone
        return ""


def is_v1() -> bool:
    """Return whether the kernel has its controllers in the hierarchies of cgroup v1."""
    controllers = [line.split(":")[1] for line in _text(Path("/proc/self/cgroup")).splitlines()]
    return any(names and not names.startswith("name=") for names in controllers)


class Tree:
    """The cgroups below a mount point. Without a mount point, the tree is empty."""

    def __init__(self, mount_point: Path | None) -> None:
        self.version = 2 if mount_point and (mount_point / "cgroup.controllers").exists() else 1
        roots: dict[str, Path] = {}
        if mount_point and self.version == 2:
            roots = {
                name: mount_point
                for name in _text(mount_point / "cgroup.subtree_control").split()
                if name in CONTROLLERS
            }
        elif mount_point:
            roots = {name: mount_point / old for name, old in CONTROLLERS.items()}
        self._roots = {name: root for name, root in roots.items() if os.access(root / "cgroup.procs", os.W_OK)}
        self._mount_point = mount_point
        self.controllers = frozenset(self._roots)

    @classmethod
    def of_machine(cls) -> "Tree":
        """Return the machine's cgroup tree. It is empty if we see the host's cgroups, which are not ours to change."""
        try:
            return cls(MOUNT_POINT if os.stat("/proc/self/ns/cgroup").st_ino != _HOSTS_NAMESPACE else None)
        except OSError:
            return cls(None)

    def _folder(self, controller: str, group: str) -> Path:
        return self._roots[controller] / _relative(group)

    def folders(self, group: str) -> list[Path]:
        return sorted({self._folder(name, group) for name in self._roots})

    def make_in_all_hierarchies(self, group: str) -> list[Path]:
        """Create a container's cgroup, and return its directories. Raises OSError.

        On cgroup v1 a container also needs the hierarchies that limit nothing. The JVM, for example,
        ignores all limits unless it finds cpuset and cpuacct.
        """
        directories = []
        for hierarchy in self._hierarchies():
            directory = hierarchy
            for name in _relative(group).split("/"):
                directory /= name
                directory.mkdir(exist_ok=True)
                if self.version == 1:
                    inherit_cpuset(directory)
            directories.append(directory)
        return directories

    def _hierarchies(self) -> list[Path]:
        if self.version == 2 or self._mount_point is None or not self._roots:
            return self.folders("")
        # A link is another name of a hierarchy with several controllers. Only cgroup v1 has `tasks`.
        candidates = sorted(path for path in self._mount_point.iterdir() if not path.is_symlink())
        return [path for path in candidates if os.access(path / "tasks", os.W_OK)]

    def make(self, group: str, limits: Limits) -> None:
        """Create the cgroup, or change the limits of one that exists. Raises OSError."""
        for folder in self.folders(group):
            folder.mkdir(parents=True, exist_ok=True)
        if self.version == 2:
            self._enable_controllers(group)
        values = limits.files(self.version)
        if "memory" in self._roots and (self._folder("memory", group) / _MEMORY_AND_SWAP).exists():
            # The kernel refuses a memory limit above the old limit of memory and swap together.
            self._write(group, _MEMORY_AND_SWAP, -1)
            del values["memory.swappiness"]  # It is only needed where swap cannot be limited.
        for name, value in values.items():
            self._write(group, name, value)

    def adjust(self, group: str, limits: Limits) -> None:
        """Set the CPU shares, memory and tasks that `limits` has, and leave all else as it is. Raises OSError."""
        given = {
            ("cpu.shares", "cpu.weight"): limits.cpu_shares,
            ("memory.limit_in_bytes", "memory.max"): limits.memory_bytes,
            ("pids.max", "pids.max"): limits.tasks,
        }
        for names, amount in given.items():
            name = names[self.version - 1]
            if amount:
                self._write(group, name, limits.files(self.version)[name])

    def has_cpuset(self, group: str) -> bool:
        return any((hierarchy / _relative(group) / "cpuset.cpus").exists() for hierarchy in self._hierarchies())

    def _enable_controllers(self, group: str) -> None:
        """cgroup v2: give the cgroup every controller that the machine has."""
        for root in self.folders(""):
            available = _text(root / "cgroup.subtree_control").split()
            change = " ".join(f"+{name}" for name in available)
            for parent in reversed(Path(_relative(group)).parents):
                (root / parent / "cgroup.subtree_control").write_text(change)

    def _write(self, group: str, name: str, value: int | str) -> None:
        """Write a cgroup's file, unless this machine's controllers do not have it."""
        if self._mount_point is None or not self._roots or "/" in name:
            return
        hierarchy = "" if self.version == 2 else name.partition(".")[0]
        file = self._mount_point / hierarchy / _relative(group) / name
        if not file.exists():
            return
        try:
            file.write_text(str(value))
        except OSError as error:
            cause = system_errors.by_number(error)
            raise OSError(error.errno, f'failed to write "{value}" to {file}: {cause}') from None

    def kill(self, group: str) -> None:
        """Send SIGKILL to every process in the cgroup and below it."""
        if self.version == 2:
            with contextlib.suppress(OSError):
                self._write(group, "cgroup.kill", 1)  # Linux 5.14 has it, and it misses no fork.
        for directory in self.folders(group)[:1]:
            for inner, _, _ in os.walk(directory):
                # A process outside this PID namespace is listed as 0, which would mean our own process group.
                for pid in set(_text(Path(inner, "cgroup.procs")).split()) - {"0"}:
                    with contextlib.suppress(OSError):
                        os.kill(int(pid), signal.SIGKILL)

    def remove(self, group: str) -> None:
        """Remove a cgroup and its descendants. Those that still have a process stay."""
        # On cgroup v1 containers also have cgroups in the hierarchies that limit nothing.
        roots = {
            root for own in self._roots.values() for root in ([own] if self.version == 2 else own.parent.iterdir())
        }
        for root in roots:
            for folder, _, _ in os.walk(root / _relative(group), topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(folder)

    def children(self, group: str) -> set[str]:
        """Return the names of the cgroups directly inside this one, in any hierarchy."""
        names: set[str] = set()
        for hierarchy in self._hierarchies():
            with contextlib.suppress(FileNotFoundError), os.scandir(hierarchy / _relative(group)) as entries:
                names.update(entry.name for entry in entries if entry.is_dir())
        return names

    def named(self, name: str) -> list[str]:
        """Return the cgroups of the memory controller whose path ends with this name."""
        if "memory" not in self._roots:
            return []
        root = self._roots["memory"]
        return [os.path.relpath(folder, root) for folder, _, _ in os.walk(root) if os.path.basename(folder) == name]

    def group_of(self, pid: int) -> str:
        """Return the cgroup of a process, or an empty string if the process is gone."""
        wanted = "" if self.version == 2 else "memory"
        lines = (line.split(":", 2) for line in _text(Path(f"/proc/{pid}/cgroup")).splitlines())
        return next((path for _, names, path in lines if wanted in names.split(",")), "")

    def _lines(self, controller: str, group: str, name: str) -> list[list[str]]:
        return (
            [line.split() for line in _text(self._folder(controller, group) / name).splitlines()]
            if controller in self._roots
            else []
        )

    def has_killed_for_memory(self, group: str) -> bool:
        lines = self._lines("memory", group, "memory.events" if self.version == 2 else "memory.oom_control")
        return any(name == "oom_kill" and count != "0" for name, count in lines)

    def working_set_bytes(self, group: str) -> int:
        """Return the memory in use, without the page cache that the kernel would drop first."""
        usage = self._lines("memory", group, "memory.current" if self.version == 2 else "memory.usage_in_bytes")
        counted = {name: int(count) for name, count in self._lines("memory", group, "memory.stat")}
        inactive = counted.get("inactive_file" if self.version == 2 else "total_inactive_file", 0)
        return max(int(usage[0][0]) - inactive, 0) if usage else 0

    def throttling(self, group: str) -> tuple[int, int, float] | None:
        """Return the periods, throttled periods and throttled seconds, or None if the cgroup never had a quota."""
        counted = {name: int(count) for name, count in self._lines("cpu", group, "cpu.stat")}
        if not counted.get("nr_periods"):
            return None
        return (
            counted["nr_periods"],
            counted["nr_throttled"],
            counted["throttled_usec"] / 1e6 if self.version == 2 else counted["throttled_time"] / 1e9,
        )

    def disk_work(self, group: str) -> dict[str, dict[str, int]]:
        """Return the I/O counters by device (`8:0`), under the cgroup v2 names `rios`, `wios`, `rbytes`, `wbytes`."""
        found: dict[str, dict[str, int]] = {}
        for device, *pairs in self._lines("io", group, "io.stat"):
            counters = [pair.partition("=") for pair in pairs]
            found[device] = {name: int(count) for name, _, count in counters if count.isdigit()}
        for unit, name in (("ios", "blkio.throttle.io_serviced"), ("bytes", "blkio.throttle.io_service_bytes")):
            for device, kind, *counts in self._lines("io", group, name):
                if kind in ("Read", "Write"):
                    found.setdefault(device, {})[kind[0].lower() + unit] = int(counts[0])
        return found
