"""A machine's bad disk: says which system calls must fail or wait.

This is what `strace -e inject` does. It needs no device, no mount and no privilege, it reaches files that are open
already, and it works on any program.
"""

import collections
import os
import stat
from collections.abc import Callable
from typing import NamedTuple

from kubette.kernel import ptrace
from kubette.machines.tracing import disk_calls, task_files, tracees
from kubette.machines.tracing.disk_calls import Does, Found

_FREE_BLOCKS_AT = 24  # struct statfs has f_bfree and f_bavail here.
_FREE_BLOCKS_BYTES = 16


class Verdict(NamedTuple):
    """What happens to a call: it fails with `error`, it waits, or the free blocks in its result become zero.

    `afterwards` is called when the call has ended. A call that `must_wait` is judged again later.
    """

    error: int = 0
    delay_s: float = 0.0
    statfs_buffer: int = 0
    afterwards: Callable[[], None] | None = None
    must_wait: bool = False

    def begin(self, task: int) -> None:
        if self.error:
            ptrace.refuse(task, self.error)

    def finish(self, task: int) -> None:
        if self.afterwards:
            self.afterwards()
        elif self.error:
            # A seccomp profile does not know the number of a skipped call, and has put its own error there.
            ptrace.set_result(task, -self.error)
        elif self.statfs_buffer:
            with open(f"/proc/{task}/mem", "r+b", buffering=0) as memory:
                os.pwrite(memory.fileno(), bytes(_FREE_BLOCKS_BYTES), self.statfs_buffer + _FREE_BLOCKS_AT)


class BadDisk:
    """One fault on the directory `folder` of a machine. Raises OSError with the reason if that is not on its disk."""

    def __init__(self, init_pid: int, mode: str, folder: str, delay_s: float) -> None:
        architecture = os.uname().machine
        self.hits: collections.Counter[str] = collections.Counter()
        self._mode = mode
        self._delay_s = delay_s
        self._calls = disk_calls.concerned(mode, architecture)
        self._architecture = disk_calls.ARCHITECTURES[architecture]
        self._files = task_files.Finder(init_pid, folder)
        self._mounting_calls = disk_calls.MOUNTING[architecture]
        self.numbers = {*self._calls, *self._mounting_calls}  # of the calls that `judge` must see

    def judge(self, task: int, entry: ptrace.Entry) -> Verdict | None:
        """Return what must happen to a call that is about to be made, or None if the fault spares it."""
        if entry.number in self._mounting_calls:
            return Verdict(afterwards=self._files.forget_mounts)
        call = self._calls.get(entry.number)
        if call is None or entry.architecture != self._architecture:
            return None
        try:
            if not self._is_hit(task, call, entry.arguments):
                return None
        except (OSError, OverflowError):  # The descriptor, path or address is bad, which the kernel will say itself.
            return None
        if call.does is Does.MEASURE:
            return Verdict(statfs_buffer=task_files.detail(task, call, entry.arguments))
        self.hits[tracees.program_name(task)] += 1
        error = disk_calls.ERRORS[self._mode]
        return Verdict(error=error) if error else Verdict(delay_s=self._delay_s)

    def _is_hit(self, task: int, call: disk_calls.Call, arguments: list[int]) -> bool:
        flags = task_files.detail(task, call, arguments)
        if disk_calls.is_harmless(self._mode, call, flags):
            return False
        if call.does is Does.SYNC_EVERYTHING:
            return True
        files = map(self._look_at, self._files.of_call(task, call, arguments))
        return any(found and disk_calls.is_hit(self._mode, call, flags, found) for found in files)

    def _look_at(self, file: task_files.TaskFile) -> Found | None:
        """Look up a call's file. Return None if the fault does not cover it."""
        area = self._files.area
        if file.mount is None or not area.is_disk(file.mount) or not area.covers(file.mount, file.path):
            return None
        if file.descriptor:
            return Found(True, file.descriptor.flags) if _is_stored(os.stat(file.in_proc)) else None
        try:
            status = os.lstat(file.in_proc)
        except FileNotFoundError:
            return Found(False) if os.path.isdir(os.path.dirname(file.in_proc)) else None
        # A device or a named pipe can be used on a bad disk, but its name cannot be removed.
        return Found(True) if _is_stored(status) or file.is_name else None


def _is_stored(status: os.stat_result) -> bool:
    return stat.S_ISREG(status.st_mode) or stat.S_ISDIR(status.st_mode)
