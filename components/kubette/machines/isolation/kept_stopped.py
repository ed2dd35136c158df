"""The list of processes that a fault has paused, which must stay stopped when their machine is resumed.

Without a cgroup to freeze, a machine is paused and resumed with signals. A fork, a checkpoint or a backup does that
too, and its SIGCONT would end the fault silently. The chaos daemon writes the list, and the supervisor reads it.
"""

from collections.abc import Iterable
from pathlib import Path

from kubette.kernel import proc_stat
from kubette.machines import layout
from kubette.stdx import files


def _path(cluster_dir: layout.Layout) -> Path:
    return cluster_dir.root / "chaos" / "stopped"


def _identity(pid: int) -> str:
    """Return a process ID with the process's start time, which guards against a reused ID."""
    stat = proc_stat.read(pid)
    return f"{pid}:{stat.started}" if stat else ""


def write(cluster_dir: layout.Layout, pids: Iterable[int]) -> None:
    """Replace the list. Raises OSError."""
    identities = [identity for identity in map(_identity, pids) if identity]
    if identities:
        files.write_atomic(_path(cluster_dir), "\n".join(identities), 0o600)
    else:
        _path(cluster_dir).unlink(missing_ok=True)  # This works on a full disk too.


def read(cluster_dir: layout.Layout) -> set[int]:
    """Return the listed processes that still exist."""
    try:
        identities = _path(cluster_dir).read_text(errors="replace").split()
    except OSError:
        return set()
    found = set()
    for identity in identities:
        number = identity.partition(":")[0]
        if number.isdecimal() and _identity(int(number)) == identity:
            found.add(int(number))
    return found
