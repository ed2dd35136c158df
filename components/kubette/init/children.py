"""Reaps init's children, which include all orphans of the machine, and knows which service each belongs to."""

import asyncio
import collections
import os
import signal
import weakref
from collections.abc import Callable
from typing import Generic, Protocol, TypeVar

from kubette.init.execution import processes

# Exits of children nobody has claimed yet (a daemon may die before its launcher's PIDFile is read).
UNCLAIMED_EXITS_MAX = 4096
ANCESTORS_MAX = 64  # This is deeper than any real tree of processes.


class ProcessOwner(Protocol):
    """Is notified about the processes that it has adopted."""

    def exited(self, pid: int, code: str, status: int) -> None: ...

    def forget_session(self, pid: int) -> None: ...


_Owner = TypeVar("_Owner", bound=ProcessOwner)


class Children(Generic[_Owner]):
    """Knows each child's owner. `on_sigkill` gets a child that SIGKILL has ended, while /proc still shows it."""

    def __init__(self, on_sigkill: Callable[[int], None] = lambda pid: None) -> None:
        self._on_sigkill = on_sigkill
        self._owners: dict[int, _Owner] = {}
        self._exit_codes: dict[int, asyncio.Future[int]] = {}
        self._all_owners: weakref.WeakSet[_Owner] = weakref.WeakSet()
        self._unclaimed: collections.OrderedDict[int, tuple[str, int]] = collections.OrderedDict()

    def adopt(self, pid: int, runner: _Owner) -> None:
        """Report the exit of this process to `runner`."""
        self._owners[pid] = runner
        self._all_owners.add(runner)
        self._forget_earlier(pid, runner)

    def exit_code_of(self, pid: int) -> asyncio.Future[int]:
        """Return the future exit code of a new child that belongs to no service. It is negative after a signal."""
        self._forget_earlier(pid, None)
        self._exit_codes[pid] = asyncio.get_running_loop().create_future()
        return self._exit_codes[pid]

    def _forget_earlier(self, pid: int, runner: _Owner | None) -> None:
        self._unclaimed.pop(pid, None)  # That was the exit of an earlier process with this number.
        # An owner remembers its dead children's numbers as session IDs, and the kernel may just have reused one.
        for other in self._all_owners:
            if other is not runner:
                other.forget_session(pid)

    def take_exit(self, pid: int) -> tuple[str, int] | None:
        """Return the exit of a child that was reaped before any unit claimed it."""
        return self._unclaimed.pop(pid, None)

    def of_others(self, runner: _Owner) -> set[int]:
        return {pid for pid, owner in self._owners.items() if owner is not runner}

    def owner_of_ancestor(self, pid: int) -> _Owner | None:
        """Return the service that owns this process, or the nearest of its ancestors."""
        for _ in range(ANCESTORS_MAX):
            if pid in self._owners:
                return self._owners[pid]
            process = processes.read(pid)
            if process is None or process.parent <= 1:
                break
            pid = process.parent
        return None

    def maybe_reap(self, read_messages: Callable[[], None] = lambda: None) -> bool:
        """Collect every dead child, and tell its owner. Return whether a service may have lost one."""
        has_reaped = False
        while child := _dead_child():
            pid = child.si_pid
            if child.si_code == os.CLD_KILLED and child.si_status == signal.SIGKILL:
                self._on_sigkill(pid)
            # The child can send nothing more, and its unit is known only until it has been reaped.
            read_messages()
            try:
                _, status = os.waitpid(pid, 0)
            except ChildProcessError:
                continue  # The code that started this child has waited for it meanwhile.
            if exit_code := self._exit_codes.pop(pid, None):
                exit_code.set_result(os.waitstatus_to_exitcode(status))
                continue
            has_reaped = True
            if runner := self._owners.pop(pid, None):
                runner.exited(pid, *_ending(status))
                continue
            self._unclaimed[pid] = _ending(status)
            if len(self._unclaimed) > UNCLAIMED_EXITS_MAX:
                self._unclaimed.popitem(last=False)
        return has_reaped


def _dead_child() -> os.waitid_result | None:
    """Return a child that has ended, without reaping it."""
    try:
        return os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return None


def _ending(status: int) -> tuple[str, int]:
    """Return how a process has ended in systemd's words, with its signal or exit code."""
    if os.WIFSIGNALED(status):
        return "dumped" if os.WCOREDUMP(status) else "killed", os.WTERMSIG(status)
    return "exited", os.WEXITSTATUS(status)
