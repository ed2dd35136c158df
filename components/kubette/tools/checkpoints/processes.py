"""The processes of a machine, read through the machine's own /proc. That is much shorter than the host's."""

import contextlib
import os
import re
import signal
from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

from kubette.component_base.installation import programs
from kubette.kernel import descriptors, mount_table, proc_stat
from kubette.tools.chaos import targets
from kubette.tools.checkpoints import facts

_CHUNK_BYTES = 16 << 10
_CALLER = re.compile(rb"%b=(\d{1,9})\0" % programs.CALLER_VARIABLE.encode())


class _Status(NamedTuple):
    name: str
    state: str
    parent: int
    session: int
    started: int
    scheduling: str
    has_terminal: bool


class Processes:
    def __init__(self, init_pid: int) -> None:
        self._proc = f"/proc/{init_pid}/root/proc"
        self._spared: set[int] = set()  # `maybe_kill_pods` has found that these are the checkpoint's.
        self.of_logins: set[str] = set()  # `facts` has found that these things belong to logins.

    def directories(self) -> list[str]:
        return [f"{self._proc}/{pid}" for pid in self._pids()]

    def facts(self) -> dict[str, str]:
        """Describe the processes, without the children that a container or a service forks, which come and go."""
        found = {pid: self._under_caller(pid, status) for pid in self._pids() if (status := self._status(pid))}
        self.of_logins.update(_thing(pid, found[pid]) for pid in _of_logins(found))
        return {
            _thing(pid, status): f"{status.started} {status.state in 'Tt'} {status.scheduling}"
            for pid, status in found.items()
            # A daemon that `kubectl exec` has left behind is a child of the container, in a session without a leader.
            if status.state != "Z" and (status.parent in (0, 1) or status.session not in found or status.state in "Tt")
        }

    def _under_caller(self, pid: int, status: _Status) -> _Status:
        """Make a command that PID 1 has forked the child of its script, which may belong to a login or a service."""
        if status.parent != 1:
            return status
        marked = _CALLER.match(read_proc(f"{self._proc}/{pid}/environ"))
        return status._replace(parent=int(marked[1])) if marked else status

    def pod_uids(self) -> dict[str, str]:
        """Return the UID of the pod of each process in a container."""
        found = {}
        for pid in self._pids():
            uid = targets.pod_uid(mount_table.text_if_alive(f"{self._proc}/{pid}"))
            if uid and (status := self._status(pid)):
                found[_thing(pid, status)] = uid
        return found

    def maybe_kill_pods(self, kept_uids: Collection[str], before: Mapping[str, str]) -> bool:
        """Kill the containers of all other pods. Their kubelet would give each two seconds at least.

        `before` are the facts of the checkpoint, whose processes need no closer look.
        """
        has_killed = False
        for pid in self._pids():
            status = None if pid in self._spared else self._status(pid)
            if status is None or status.state == "Z":
                continue
            if _thing(pid, status) in before:
                self._spared.add(pid)
                continue
            # The descriptor ties the signal to the process that was examined, whoever has its number by then.
            with contextlib.suppress(FileNotFoundError, ProcessLookupError), contextlib.ExitStack() as stack:
                directory = os.open(f"{self._proc}/{pid}", os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
                stack.callback(os.close, directory)
                uid = targets.pod_uid(mount_table.text_if_alive(f"/proc/self/fd/{directory}"))
                if uid and uid not in kept_uids:
                    descriptors.send_signal(directory, signal.SIGKILL)
                    has_killed = True
        return has_killed

    def _pids(self) -> list[int]:
        return [int(name) for name in os.listdir(self._proc) if name.isdecimal()]

    def _status(self, pid: int) -> _Status | None:
        stat = proc_stat.read(pid, self._proc)
        if stat is None:
            return None
        scheduling = f"{stat.nice} {stat.scheduling_policy}"
        return _Status(stat.name, stat.state, stat.parent, stat.session, stat.started, scheduling, stat.has_terminal)


def _of_logins(found: Mapping[int, _Status]) -> set[int]:
    """Return the processes that have entered the machine or have a terminal, with their families.

    A family descends from one child of init or of the host. So it includes the servers of tmux and sudo.
    """
    founders = {}
    for pid in found.keys() - {1}:
        line = [pid]
        while (parent := found[line[-1]].parent) in found and parent not in (1, *line):
            line.append(parent)
        founders[pid] = line[-1]
    logins = {founders[pid] for pid in founders if found[pid].has_terminal or found[pid].parent == 0}
    return {pid for pid, founder in founders.items() if founder in logins}


def _thing(pid: int, status: _Status) -> str:
    return f"{facts.PROCESS}{status.name} (pid {pid})"


def find_working(directories: Iterable[str]) -> str | None:
    """Return one of these processes that has work in hand. Unlike a time limit, that holds on a busy host too."""
    for directory in directories:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            for thread in os.listdir(f"{directory}/task"):
                if (stat := proc_stat.read(thread, f"{directory}/task")) and stat.is_working:
                    return directory
    return None


def read_proc(path: str) -> bytes:
    """Return a file of the kernel's, or nothing if it is gone. A rollback reads thousands, so no buffer is made."""
    chunks = []
    with contextlib.suppress(OSError):
        fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        try:
            while chunk := os.read(fd, _CHUNK_BYTES):
                chunks.append(chunk)
        finally:
            os.close(fd)
    return b"".join(chunks)
