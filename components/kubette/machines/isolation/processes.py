"""Finds and signals a machine's processes from the host, including those in its pods' own PID namespaces."""

import contextlib
import os
import signal
from collections.abc import Iterable

from kubette.kernel import proc_stat
from kubette.stdx import patience, polling

_STOPS_WITHIN_S = 0.5
_PAUSE_S = 0.001
SWEEPS_MAX = 10  # a sweep that finds nothing new ends the search; a fork bomb must not keep us for ever


def _pid_namespace(pid: int) -> str:
    try:
        return os.readlink(f"/proc/{pid}/ns/pid")
    except OSError:
        return ""


def _parent(pid: int) -> int:
    stat = proc_stat.read(pid)
    return stat.parent if stat else 0


def has_terminal(pid: int) -> bool:
    stat = proc_stat.read(pid)
    return stat is not None and stat.has_terminal


def _is_stopped(pid: int) -> bool:
    stat = proc_stat.read_living(pid)
    return stat is None or stat.is_stopped


def stopped_by_signal() -> set[int]:
    """Return all processes that wait for SIGCONT. One that a tracer holds does not."""
    return {pid for pid in patience.visible_processes() if (stat := proc_stat.read(pid)) and stat.state == "T"}


def suspended_jobs(init_pid: int) -> set[int]:
    """Return the processes of a running machine that a user has stopped with Ctrl-Z."""
    return {pid for pid in of_machine(init_pid) if has_terminal(pid) and _is_stopped(pid)}


def of_machine(init_pid: int) -> list[int]:
    """Return the host's PIDs of a machine. PID 1 comes first, and each parent before its children."""
    own = _pid_namespace(init_pid)
    pids = [int(name) for name in os.listdir("/proc") if name.isdigit()]
    parents = {pid: _parent(pid) for pid in pids}
    inside = {pid for pid in pids if own and _pid_namespace(pid) == own} | {init_pid}
    for pid in sorted(pids):
        chain = []
        current = pid
        while current not in inside and current in parents and current not in chain:
            chain.append(current)
            current = parents[current]
        if current in inside:
            inside.update(chain)

    def depth(pid: int) -> int:
        ancestors = set()
        while pid in inside and pid not in ancestors:
            ancestors.add(pid)
            pid = parents.get(pid, 0)
        return len(ancestors)

    return sorted(inside, key=lambda pid: (pid != init_pid, depth(pid), pid))


def signal_all(init_pid: int, which: signal.Signals, spared: Iterable[int] = ()) -> None:
    """Send a signal to every process that is not spared, again until a sweep finds nothing new.

    A shell that saw its job stopped would take the terminal away from it. So it stops before the job, and continues
    after it.
    """
    done = set(spared)
    for _ in range(SWEEPS_MAX):
        fresh = [pid for pid in of_machine(init_pid) if pid not in done]
        if not fresh:
            return
        for pid in reversed(fresh) if which == signal.SIGCONT else fresh:
            if which == signal.SIGSTOP and has_terminal(pid) and _parent(pid) in fresh:
                _wait_stopped(_parent(pid))
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.kill(pid, which)
        done.update(fresh)


def _wait_stopped(pid: int) -> None:
    for _ in polling.Attempts(_STOPS_WITHIN_S, _PAUSE_S):
        if _is_stopped(pid):
            return
