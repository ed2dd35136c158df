"""Gives each machine a cgroup v2, which freezes and counts all its processes at once.

Where the host forbids that, the processes are found by their namespaces.
"""

import contextlib
import os
import stat
from pathlib import Path

from kubette.kernel import mount_table, proc_stat
from kubette.machines.isolation import cgroup_controllers

# A cgroup cannot hold a file of ours, so the sticky bit marks the ones that we made.
_MARK = stat.S_ISVTX


def hierarchy() -> Path | None:
    """Return where cgroup v2 is mounted (on a hybrid host: /sys/fs/cgroup/unified)."""
    for mount in mount_table.read():
        if mount.kind == "cgroup2":
            return Path(mount.point)
    return None


def _own(base: Path) -> Path:
    """Return the group this process is in."""
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        if line.startswith("0::"):
            return base / line[3:].strip().lstrip("/")
    return base


def _ancestry(base: Path) -> list[Path]:
    """Return the group this process is in, and those above it."""
    own = _own(base)
    return [group for group in (own, *own.parents) if group.is_relative_to(base)]


def make_with_controllers(cluster: str) -> Path:
    """Create a cluster's cgroup with the controllers that runc needs, at the top as Docker does. Raises OSError."""
    base = hierarchy()
    if base is not None and not cgroup_controllers.hierarchies():
        if missing := [name for name in cgroup_controllers.NEEDED if name not in cgroup_controllers.hand_down(base)]:
            raise OSError(
                f"cannot enable {', '.join(missing)} in {base}; in a container, first move that cgroup's "
                "processes into a child cgroup"
            )
        group = _make_in(base, cluster)
    else:
        group = make(cluster)
    if group is None:
        raise OSError("containerd's machines need cgroups, and kubette cannot create a cgroup v2 on this host")
    return group


def make(cluster: str) -> Path | None:
    """Create a cluster's cgroup, or return None if that is forbidden.

    A cgroup with processes, such as the caller's, cannot give its children controllers. So an ancestor is preferred.
    """
    base = hierarchy()
    if base is None:
        return None
    giving = [group for group in _ancestry(base) if can_give_memory(group)]
    return _make_in(choose_parent(giving) if giving else _own(base), cluster)


def can_give_memory(group: Path) -> bool:
    """Return whether this user can make a child of `group` that has the memory controller."""
    if not os.access(group / "cgroup.procs", os.W_OK):
        return False
    if "memory" in cgroup_controllers.handed_down(group):
        return True
    # Without systemd, nobody may have turned any controller on. Only the kernel's root cgroup, which has no type,
    # can do that while it has processes.
    is_root = not (group / "cgroup.type").exists()
    return is_root and "memory" in (group / "cgroup.controllers").read_text().split()


def choose_parent(candidates: list[Path]) -> Path:
    """Return the first cgroup that can give its children every needed controller, or else the very first.

    systemd turns the CPU controller on only where a unit asks for it, so we may have to do that ourselves.
    """
    for group in candidates:
        missing = [name for name in cgroup_controllers.NEEDED if name not in cgroup_controllers.handed_down(group)]
        if not set(missing) <= set((group / "cgroup.controllers").read_text().split()):
            continue
        with contextlib.suppress(OSError):
            if missing:
                (group / "cgroup.subtree_control").write_text(" ".join(f"+{name}" for name in missing))
            return group
    return candidates[0]


def _make_in(parent: Path, cluster: str) -> Path | None:
    group = parent / f"kubette-{cluster}-{os.getpid()}"
    try:
        group.mkdir(mode=_MARK | 0o777)
    except OSError:  # A group that has this name already is somebody else's, and must not be cleaned up.
        return None
    try:
        probe = group / "probe"
        probe.mkdir()
        if not os.access(probe / "cgroup.procs", os.W_OK):
            raise PermissionError
        probe.rmdir()
    except OSError:
        with contextlib.suppress(OSError):
            (group / "probe").rmdir()
        with contextlib.suppress(OSError):
            group.rmdir()
        return None
    cgroup_controllers.hand_down(group)
    return group


def join(group: Path) -> bool:
    """Move the calling process into `group`, which is created if necessary."""
    try:
        group.mkdir(exist_ok=True)
        (group / "cgroup.procs").write_text("0")
    except OSError:
        return False
    return True


def freeze(group: Path, frozen: bool) -> bool:
    """Stop (or continue) everything in the group at once."""
    try:
        (group / "cgroup.freeze").write_text("1" if frozen else "0")
    except OSError:
        return False
    return True


def remove(cluster_group: Path, machine: str = "") -> None:
    """Remove the empty cgroups of a cluster or of one machine, in every hierarchy."""
    for group in (cluster_group, *(each.group / cluster_group.name for each in cgroup_controllers.hierarchies())):
        for folder, _, _ in os.walk(group / machine, topdown=False):
            with contextlib.suppress(OSError):
                os.rmdir(folder)


def remove_leftovers(cluster: str) -> None:
    """Remove the cgroups that killed supervisors of this cluster's name have left."""
    base = hierarchy()
    if base is None:
        return
    prefix = f"kubette-{cluster}-"
    for group in [found for parent in _ancestry(base) for found in parent.glob(f"{prefix}[0-9]*")]:
        pid = group.name.removeprefix(prefix)
        if pid.isdigit() and not proc_stat.read_living(pid) and _is_leftover(group):
            remove(group)


def _is_leftover(group: Path) -> bool:
    """Return whether the cgroup is ours and empty. Its name is no proof: anybody can choose it, and a supervisor in
    another PID namespace only seems dead.
    """
    try:
        is_ours = bool(group.stat().st_mode & _MARK)
        return is_ours and "populated 0" in (group / "cgroup.events").read_text()
    except OSError:
        return False
