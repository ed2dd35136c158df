"""Pauses all machines of a cluster for a moment, so that their disks show one consistent instant.

They need not stop together. Any message from a machine that stopped earlier was sent, and therefore written, before
that machine stopped.
"""

import contextlib
import re
from collections.abc import Collection, Iterator
from pathlib import Path

from kubette.kernel import proc_stat
from kubette.machines import client, errors
from kubette.machines.isolation import cgroups, processes
from kubette.stdx import polling

SETTLE_TRIES = 3000
SETTLE_PAUSE_S = 0.01
_SHARED_MAPPING = re.compile(rb"^\S+ .w.s \S+ \S+ (\d+)", re.MULTILINE)


@contextlib.contextmanager
def of_cluster(control: client.Control, only: Collection[str] | None = None) -> Iterator[set[int]]:
    """Pause the running machines, and yield the inodes that they have mapped for writing. Raises ControlError.

    With `only`, the other machines keep running.
    """
    machines = [machine for machine in control.status()["machines"] if only is None or machine["name"] in only]
    with contextlib.ExitStack() as afterwards:
        for machine in machines:
            if machine["state"] not in ("paused", "off"):
                afterwards.callback(_resume, control, machine["name"])
                # A copy is no fault. Lost packets would leave the connections in TCP's back-off afterwards.
                control.call("PauseMachine", name=machine["name"], keepsNetwork=True)
        mapped: set[int] = set()
        for machine in machines:
            if machine["pid"]:
                pids = processes.of_machine(machine["pid"])
                _wait_still(machine["name"], pids)
                mapped.update(
                    int(inode) for pid in pids for inode in _SHARED_MAPPING.findall(_read(Path(f"/proc/{pid}/maps")))
                )
        yield mapped


def _resume(control: client.Control, name: str) -> None:
    """Resume a machine. Earlier responses are skipped, because a Ctrl-C may have left one unread."""
    asked = control.send("ResumeMachine", name=name)
    while control.receive()["id"] != asked:
        pass


def _wait_still(name: str, pids: list[int]) -> None:
    """Wait until the processes have stopped, as one may be in a write. Only a parent gets an event for that."""
    for _ in polling.Attempts(pause=SETTLE_PAUSE_S, count_max=SETTLE_TRIES):
        if _is_frozen(pids[0]) or all(_is_stopped(task) for pid in pids for task in _tasks(pid)):
            return
    raise errors.ControlError(f'cannot pause machine "{name}" for the copy')


def _is_frozen(init_pid: int) -> bool:
    base = cgroups.hierarchy()
    line = re.search(rb"^0::/(.+)", _read(Path(f"/proc/{init_pid}/cgroup")), re.MULTILINE)
    if base is None or line is None:
        return False
    own = base / line[1].decode()
    # PID 1 has a group of its own inside the machine's, and that one is frozen sooner.
    return any(
        _read(group / "cgroup.freeze") == b"1\n" and b"frozen 1" in _read(group / "cgroup.events")
        for group in (own, *own.parents)
    )


def _tasks(pid: int) -> list[Path]:
    try:
        return list(Path(f"/proc/{pid}/task").iterdir())
    except OSError:
        return []


def _is_stopped(task: Path) -> bool:
    """Return whether a thread is stopped or dead, or waits in vfork for a stopped child."""
    stat = proc_stat.read_living(task.name, str(task.parent))
    return stat is None or stat.is_stopped or _read(task / "wchan") in (b"kernel_clone", b"wait_for_vfork_done")


def _read(path: Path) -> bytes:
    """Return a file's content, or no bytes if its process is gone."""
    try:
        return path.read_bytes()
    except OSError:
        return b""
