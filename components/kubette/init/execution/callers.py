"""Describes a process that asks PID 1 to run a command in its place (`init/warm_commands.py`)."""

import os
import resource
from dataclasses import dataclass
from pathlib import Path

from kubette.kernel import proc_stat
from kubette.stdx import guard_client

# A fork of PID 1 has PID 1's value of these lines of /proc/PID/status. `TracerPid` keeps strace working.
_INHERITED = ("Uid", "Gid", "TracerPid", "CapBnd", "NoNewPrivs", "Cpus_allowed")
_LIMITS = tuple(name for name in dir(resource) if name.startswith("RLIMIT_"))


@dataclass(frozen=True, slots=True)
class Caller:
    """Holds the settings that a fork of PID 1 must adopt, to act as this process would."""

    working_directory: str
    umask: int
    nice: int
    limits: dict[str, tuple[int, int]]
    capabilities: int


def read(pid: int, stdin: int) -> Caller | None:
    """Return the settings of a process, or None if a fork of PID 1 would differ from it in any other way.

    Raises OSError if the process has ended.
    """
    status = _status(pid)
    own_status = _status("self")
    if any(status.get(key) != own_status.get(key) for key in _INHERITED) or _has_own_filter(status, own_status):
        return None
    if _place(pid) != _place("self") or _is_background_job(pid, stdin):
        return None
    return Caller(
        working_directory=f"/proc/{pid}/cwd",  # Unlike its path, this also leads to a deleted or covered directory.
        umask=int(status["Umask"], 8),
        nice=os.getpriority(os.PRIO_PROCESS, pid),
        limits={name: resource.prlimit(pid, getattr(resource, name)) for name in _LIMITS},
        capabilities=int(status["CapEff"], 16),
    )


def _status(pid: int | str) -> dict[str, str]:
    lines = Path(f"/proc/{pid}/status").read_text(errors="replace").splitlines()
    parts = [line.partition(":") for line in lines]
    return {key: value for key, _, value in parts}


def _has_own_filter(status: dict[str, str], own_status: dict[str, str]) -> bool:
    """Return whether a process has a seccomp filter besides the guard's. Linux counts them from 5.9 on."""
    guards = 1 if guard_client.is_on_guarded_machine() else 0
    return int(status.get("Seccomp_filters", 0)) > int(own_status.get("Seccomp_filters", 0)) + guards


def _place(pid: int | str) -> tuple[object, ...]:
    """Return a process's namespaces, root directory and cgroups."""
    process = Path(f"/proc/{pid}")
    namespaces = {link.name: os.readlink(link) for link in (process / "ns").iterdir()}
    return namespaces, os.readlink(process / "root"), (process / "cgroup").read_bytes()


def _is_background_job(pid: int, stdin: int) -> bool:
    """Return whether the kernel would stop the process if it read its terminal. It would not stop a fork of PID 1."""
    stat = proc_stat.read(pid)
    return stat is not None and os.isatty(stdin) and stat.has_terminal and not stat.is_in_foreground
