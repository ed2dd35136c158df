"""Control groups with controllers (memory, cpu, …) for machines that run runc: each sees its own part of the host's hierarchies as the whole.

With version 2 that is the machine's group of `cgroups`. With version 1 it is one more group in each hierarchy, under the same name.
"""

import contextlib
from dataclasses import dataclass
from pathlib import Path

from kubette.machines import namespaces

NEEDED = ("cpu", "memory", "pids")
_QUIET = namespaces.MS_NOSUID | namespaces.MS_NODEV | namespaces.MS_NOEXEC


@dataclass(frozen=True, slots=True)
class Hierarchy:
    """One of version 1, and a process's group in it."""

    controllers: str  # "cpu,cpuacct", "name=systemd"
    mount_point: Path
    group: Path


def parse_hierarchies(mountinfo: str, membership: str) -> list[Hierarchy]:
    """From /proc/self/mountinfo and /proc/PID/cgroup; none on a host whose controllers are of version 2."""
    mounts = [line.split() for line in mountinfo.splitlines() if " - cgroup " in line]
    found = {}
    for _, controllers, path in (line.split(":", 2) for line in membership.splitlines()):
        for _, _, _, shown, mount_point, *_, options in mounts:
            if {*controllers.split(",")} <= {*options.split(",")} and Path(path).is_relative_to(shown):
                found[controllers] = Hierarchy(controllers, Path(mount_point), mount_point / Path(path).relative_to(shown))
    return list(found.values()) if "memory" in found else []


def hierarchies(pid: int | str = "self") -> list[Hierarchy]:
    return parse_hierarchies(Path("/proc/self/mountinfo").read_text(), Path(f"/proc/{pid}/cgroup").read_text())


def hand_down(group: Path) -> None:
    """Version 2: let the groups inside this one have its controllers. Raises OSError when it has not those that limits need."""
    control = group / "cgroup.subtree_control"
    for name in (group / "cgroup.controllers").read_text().split():
        with contextlib.suppress(OSError):
            control.write_text(f"+{name}")
    if missing := [name for name in NEEDED if name not in control.read_text().split()]:
        raise OSError(f"cannot enable {', '.join(missing)} in {control}; in a container, first move its processes out of {group} into a group below")


def join(hierarchy: Hierarchy, *names: str) -> None:
    """Version 1: move the calling process that far below the hierarchy's group."""
    group = hierarchy.group
    for name in names:
        group /= name
        group.mkdir(exist_ok=True)
        for file in (group / "cpuset.cpus", group / "cpuset.mems"):
            if file.exists():  # empty in a new group, which takes no process then
                file.write_text((group.parent / file.name).read_text())
    (group / "cgroup.procs").write_text("0")


def mount_own(target: Path, shown: list[Hierarchy]) -> None:
    """By PID 1 of the machine, in its own cgroup namespace: the same layout as the host has."""
    if not shown:
        namespaces.mount("cgroup2", target, "cgroup2", _QUIET)
        (target / "init.scope").mkdir(exist_ok=True)
        (target / "init.scope/cgroup.procs").write_text("0")  # a group with a process of its own hands nothing down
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
