"""Finding the processes of a unit without a cgroup.

A process belongs to a unit when it is one the unit started, a descendant of one, in a session one of them led (a child
left behind by its parent stays in its session), in the private mount namespace of the main process (everything inside a
container), or carries the unit's INVOCATION_ID in its environment (a daemon that forked twice and made its own session
keeps it). One pass over /proc finds them all. It is done when a unit stops, not while it runs.
"""

import os
from collections.abc import Collection
from dataclasses import dataclass

from kubette.kernel import proc_stat


@dataclass(frozen=True, slots=True)
class Process:
    pid: int
    comm: str
    state: str
    parent: int
    session: int


@dataclass(frozen=True, slots=True)
class Marks:
    """Identifies a unit's processes. init has forked the `pids`, and `mount_namespace` is 0 unless it is private."""

    pids: frozenset[int]
    invocation_id: str
    mount_namespace: int = 0


def read(pid: int) -> Process | None:
    """Read one process from /proc, or return None if it is gone."""
    stat = proc_stat.read(pid)
    return Process(pid, stat.name, stat.state, stat.parent, stat.session) if stat else None


def is_alive(pid: int) -> bool:
    """Return whether `pid` is a process that is not merely waiting to be reaped."""
    return proc_stat.read_living(pid) is not None


def snapshot() -> dict[int, Process]:
    """Return all living processes that are visible in /proc."""
    found = {}
    for name in os.listdir("/proc"):
        if name.isdigit():
            process = read(int(name))
            if process is not None and process.state not in ("Z", "X"):
                found[process.pid] = process
    return found


def mount_namespace(pid: int | str) -> int:
    """Return the inode of a process's mount namespace, or 0 if it cannot be read."""
    try:
        return os.stat(f"/proc/{pid}/ns/mnt").st_ino
    except OSError:
        return 0


def environment_value(pid: int, name: str) -> str:
    """Return a variable of the environment that a process started with, or an empty string."""
    prefix = name.encode() + b"="
    try:
        with open(f"/proc/{pid}/environ", "rb") as file:
            for entry in file.read().split(b"\0"):
                if entry.startswith(prefix):
                    return entry[len(prefix) :].decode(errors="replace")
    except OSError:
        pass
    return ""


def cgroup_names(pid: int) -> list[str]:
    """Return the names on the path of a process's cgroup, innermost first."""
    try:
        with open(f"/proc/{pid}/cgroup", errors="replace") as file:
            return next((line.strip().split("/")[:0:-1] for line in file if line.startswith("0::")), [])
    except OSError:
        return []


def members(marks: Marks, foreign: Collection[int]) -> list[int]:
    """Return the living processes of a unit, by PID. `foreign` are those that init forked for other units."""
    everything = snapshot()
    own_pid = os.getpid()
    own_namespace = mount_namespace("self")
    inherited: dict[int, bool] = {own_pid: False}

    def belongs(pid: int) -> bool:
        known = inherited.get(pid)
        if known is not None:
            return known
        inherited[pid] = False  # /proc changes while it is read, so the parents may seem to form a cycle.
        process = everything.get(pid)
        if process is None or pid in foreign:
            return False
        answer = pid in marks.pids or belongs(process.parent) or _marked(process)
        inherited[pid] = answer
        return answer

    def _marked(process: Process) -> bool:
        if process.session in marks.pids and process.session not in foreign:
            return True
        if (
            marks.mount_namespace
            and marks.mount_namespace != own_namespace
            and mount_namespace(process.pid) == marks.mount_namespace
        ):
            return True
        return environment_value(process.pid, "INVOCATION_ID") == marks.invocation_id

    return [pid for pid in sorted(everything) if pid != own_pid and belongs(pid)]


def name_of(pid: int) -> str:
    """Return a process's name for the journal, or `n/a` if it has ended."""
    try:
        with open(f"/proc/{pid}/comm", errors="replace") as file:
            return file.read().strip()
    except OSError:
        return "n/a"
