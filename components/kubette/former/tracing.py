"""Retired code from the time when each feature traced by itself."""

import contextlib
import os

from kubette.kernel.ptrace import (
    _AT_CALL,
    _DETACH,
    _EVENT_EXEC,
    _FOLLOW_CHILDREN,
    _INTERRUPT,
    _MARK_CALLS,
    _SEIZE,
    _STOP_AT_EXEC,
    _SYSCALL,
    _WAIT_OWN,
    WAIT_ALL,
    _request,
    replace_call,
    restore_call,
)
from kubette.machines.go_clock import program

_STOPPED = 0x7F  # the low byte of a stopped task's status


def find_go_program(pid: int) -> program.Program | None:
    """Return the Go program that a process runs, if it runs one and we may change it."""
    try:
        return program.examine(pid)
    except OSError:
        return None


def seize(task: int) -> None:
    """Make a task and its future children stop at each system call, until this process ends."""
    _request(_SEIZE, task, 0, _MARK_CALLS | _FOLLOW_CHILDREN)
    _request(_INTERRUPT, task)


def next_event(spared: int) -> tuple[int, int]:
    """Wait until a tracee of this thread stops or ends, and return it with its status.

    The end of `spared` raises ChildProcessError instead. It is left for its parent, which may be another thread.
    """
    event = os.waitid(os.P_ALL, 0, os.WEXITED | os.WSTOPPED | os.WNOWAIT | WAIT_ALL | _WAIT_OWN)
    assert event is not None
    if event.si_code in (os.CLD_TRAPPED, os.CLD_STOPPED):
        return event.si_pid, event.si_status << 8 | _STOPPED
    if event.si_pid == spared:
        raise ChildProcessError
    return os.waitpid(event.si_pid, WAIT_ALL | _WAIT_OWN)


def go_on(task: int) -> None:
    _request(_SYSCALL, task)


class Tracee:
    """Traces one thread within a `with` block. The tracer must have no children and no other tracee.

    Raises OSError when the thread ends meanwhile.
    """

    def __init__(self, thread: int) -> None:
        self.pid = thread
        self._signal = 0  # a signal that was being delivered when the thread stopped
        _request(_SEIZE, self.pid, 0, _MARK_CALLS | _STOP_AT_EXEC)

    def __enter__(self) -> "Tracee":
        return self

    def __exit__(self, *_: object) -> None:
        try:
            _request(_DETACH, self.pid, 0, self._signal)
        except OSError:  # The thread is running, or it is dead and its parent is notified after us.
            with contextlib.suppress(OSError):
                self.stop()
                _request(_DETACH, self.pid, 0, self._signal)

    def _wait(self) -> int:
        self.pid, status = os.waitpid(-1, WAIT_ALL)  # a thread that executes a program takes its leader's id
        if not os.WIFSTOPPED(status):
            raise ProcessLookupError
        why = status >> 8
        self._signal = why if why < _AT_CALL else 0
        return why

    def stop(self) -> None:
        """Stop the thread outside any call. A waiting call will begin again later, and an execve is completed."""
        with contextlib.suppress(ProcessLookupError):
            _request(_INTERRUPT, self.pid)
        if self._wait() >> 8 == _EVENT_EXEC:
            self._run_to_edge_of_call()

    def _run_to_edge_of_call(self) -> None:
        _request(_SYSCALL, self.pid, 0, self._signal)
        while self._wait() != _AT_CALL:
            _request(_SYSCALL, self.pid, 0, self._signal)

    def call(self, number: int, argument: int) -> bool:
        """Put a call in the place of the next one that the stopped thread makes, which it then makes again.

        Return whether it succeeded. Some calls, such as unshare, act only on the process that makes them.
        """
        self._run_to_edge_of_call()
        saved = replace_call(self.pid, number, argument)
        self._run_to_edge_of_call()
        return restore_call(self.pid, saved) >= 0
