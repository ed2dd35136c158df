"""Cgroups with controllers (memory, cpu, …): each machine sees its own part of the host's hierarchies as the whole.

With version 2 that is the machine's group of `cgroups`. With version 1 it is one more group in each hierarchy, under
the same name.
"""

import contextlib
import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from kubette.kernel import mount_entries, mount_table, syscalls
from kubette.machines.isolation import namespaces
from kubette.stdx import control_groups

NEEDED = ("cpu", "memory", "pids")
CPU_SHARES = 4 * 1024  # A cluster has many processes, but on a busy host its cgroup would weigh as much as one.
_QUIET = syscalls.MS_NOSUID | syscalls.MS_NODEV | syscalls.MS_NOEXEC


@dataclass(frozen=True, slots=True)
class Hierarchy:
    """A hierarchy of cgroup v1, and a process's cgroup in it."""

    controllers: str  # "cpu,cpuacct", "name=systemd"
    mount_point: Path
    group: Path

    @property
    def has_limits(self) -> bool:
        """Return whether the embedded runtime sets or reads anything in it."""
        return any(name in control_groups.CONTROLLERS.values() for name in self.controllers.split(","))


def parse_hierarchies(mountinfo: str, membership: str) -> list[Hierarchy]:
    """Return the v1 hierarchies in /proc/self/mountinfo and /proc/PID/cgroup. A host with cgroup v2 has none."""
    mounts = [mount for mount in mount_entries.parse(mountinfo) if mount.kind == "cgroup"]
    found = {}
    for _, controllers, path in (line.split(":", 2) for line in membership.splitlines()):
        for mount in mounts:
            if {*controllers.split(",")} <= {*mount.file_system_options} and Path(path).is_relative_to(mount.root):
                group = mount.point / Path(path).relative_to(mount.root)
                found[controllers] = Hierarchy(controllers, Path(mount.point), group)
    return list(found.values()) if "memory" in found else []


def hierarchies(pid: int | str = "self") -> list[Hierarchy]:
    return parse_hierarchies(mount_table.text(), Path(f"/proc/{pid}/cgroup").read_text())


def wanted(for_runc: bool) -> list[Hierarchy]:
    """Return the v1 hierarchies that a machine gets. Without runc it can do with fewer, or with none."""
    if for_runc:
        return hierarchies()
    writable = []
    for hierarchy in hierarchies():
        if os.access(hierarchy.group, os.W_OK):
            writable.append(hierarchy)
        elif hierarchy.has_limits:
            return []
    return writable


def handed_down(group: Path) -> list[str]:
    """Return the v2 controllers that are enabled for a cgroup's children."""
    try:
        return (group / "cgroup.subtree_control").read_text().split()
    except OSError:
        return []


def hand_down(group: Path) -> list[str]:
    """Try to enable all of a cgroup's v2 controllers for its children, and return the enabled ones."""
    own = (group / "cgroup.controllers").read_text().split()
    for name in own if "memory" in own else ():
        with contextlib.suppress(OSError):
            (group / "cgroup.subtree_control").write_text(f"+{name}")
    return handed_down(group)


def join(hierarchy: Hierarchy, *names: str) -> None:
    """Move the calling process into the v1 cgroup `names` below the hierarchy's group."""
    group = hierarchy.group
    for name in names:
        group /= name
        group.mkdir(exist_ok=True)
        if (group / "cpu.shares").exists():
            (group / "cpu.shares").write_text(str(CPU_SHARES))
        control_groups.inherit_cpuset(group)
    (group / "cgroup.procs").write_text("0")


def join_wanted(names: Sequence[str], for_runc: bool) -> list[Hierarchy]:
    """Enter a machine's v1 cgroups, and return their hierarchies. Raises OSError if a needed one fails."""
    joined = []
    for hierarchy in wanted(for_runc):
        try:
            join(hierarchy, *names)
        except OSError:
            if for_runc or hierarchy.has_limits:
                raise
        else:
            joined.append(hierarchy)
    return joined


def mount_own(shown: list[Hierarchy], has_namespace: bool) -> None:
    """Mount the machine's cgroups in the host's layout. Its cgroup namespace makes them look like the roots."""
    # Without a namespace, root would mount the host's tree, and the units of all machines would share cgroups.
    if not has_namespace:
        return
    target = control_groups.MOUNT_POINT
    if not shown:
        with contextlib.suppress(OSError):  # A machine can run without it.
            namespaces.mount("cgroup2", target, "cgroup2", _QUIET)
            (target / "init.scope").mkdir(exist_ok=True)
            # A cgroup that has processes cannot enable controllers for its children.
            (target / "init.scope/cgroup.procs").write_text("0")
            hand_down(target)
        return
    namespaces.mount("tmpfs", target, "tmpfs", _QUIET, "mode=755")
    for hierarchy in shown:
        point = target / hierarchy.mount_point.name
        point.mkdir()
        namespaces.mount("cgroup", point, "cgroup", _QUIET, hierarchy.controllers)
        for name in point.name.split(","):
            if name != point.name:
                (target / name).symlink_to(point.name)
    (target / "unified").mkdir()
    namespaces.mount("cgroup2", target / "unified", "cgroup2", _QUIET)
