"""The cgroups that hold every process of a set of servers. The mounts and the network end with those processes."""

import contextlib
import os
import signal
import time
from pathlib import Path

from emulated_hosts.commands import BuildError

ROOT = Path("/sys/fs/cgroup")
REMOVAL_S_MAX = 60


def choose(name: str) -> list[Path]:
    """Return the path of a new cgroup in each hierarchy."""
    if (ROOT / "cgroup.controllers").exists():
        return [ROOT / name]  # With cgroup v2, a group that has processes can give its children no controllers.
    groups = []
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, own = line.split(":", 2)
        hierarchy = ROOT / (controllers.removeprefix("name=") or "unified")
        if hierarchy.exists():
            groups.append(hierarchy / own.lstrip("/") / name)  # This keeps the servers within our own limits.
    return groups


def remove(groups: list[Path]) -> None:
    """Kill the processes in these cgroups and below them, and remove the cgroups."""
    deadline = time.monotonic() + REMOVAL_S_MAX
    while left := [group for group in groups if group.exists()]:
        if time.monotonic() > deadline:
            raise BuildError(f"cannot remove the cgroup {left[0]}: its processes do not end")
        for group in left:
            for directory, _, _ in os.walk(group, topdown=False):
                with contextlib.suppress(OSError):  # A cgroup stays busy until its last process has ended.
                    _kill_and_remove(Path(directory))
        time.sleep(0.1)


def _kill_and_remove(group: Path) -> None:
    for pid in map(int, (group / "cgroup.procs").read_text().split()):
        if pid:  # A process outside our PID namespace is listed as 0.
            os.kill(pid, signal.SIGKILL)
    if (group / "freezer.state").exists():
        (group / "freezer.state").write_text("THAWED")  # With cgroup v1, a frozen process cannot die.
    group.rmdir()
