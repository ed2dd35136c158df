"""Retired code from the time when each feature traced by itself."""

import contextlib
import os

from kubette.kernel.ptrace import (
    AT_CALL,
    DETACH,
    EVENT_EXEC,
    FOLLOW_CHILDREN,
    INTERRUPT,
    MARK_CALLS,
    SEIZE,
    STOP_AT_EXEC,
    SYSCALL,
    WAIT_ALL,
    WAIT_OWN,
    replace_call,
    restore_call,
    send_request,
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
    send_request(SEIZE, task, 0, MARK_CALLS | FOLLOW_CHILDREN)
    send_request(INTERRUPT, task)


def next_event(spared: int) -> tuple[int, int]:
    """Wait until a tracee of this thread stops or ends, and return it with its status.

    The end of `spared` raises ChildProcessError instead. It is left for its parent, which may be another thread.
    """
    event = os.waitid(os.P_ALL, 0, os.WEXITED | os.WSTOPPED | os.WNOWAIT | WAIT_ALL | WAIT_OWN)
    assert event is not None
    if event.si_code in (os.CLD_TRAPPED, os.CLD_STOPPED):
        return event.si_pid, event.si_status << 8 | _STOPPED
    if event.si_pid == spared:
        raise ChildProcessError
    return os.waitpid(event.si_pid, WAIT_ALL | WAIT_OWN)


def go_on(task: int) -> None:
    send_request(SYSCALL, task)


class Tracee:
    """Traces one thread within a `with` block. The tracer must have no children and no other tracee.

    Raises OSError when the thread ends meanwhile.
    """

    def __init__(self, thread: int) -> None:
        self.pid = thread
        self._signal = 0  # a signal that was being delivered when the thread stopped
        send_request(SEIZE, self.pid, 0, MARK_CALLS | STOP_AT_EXEC)

    def __enter__(self) -> "Tracee":
        return self

    def __exit__(self, *_: object) -> None:
        try:
            send_request(DETACH, self.pid, 0, self._signal)
        except OSError:  # The thread is running, or it is dead and its parent is notified after us.
            with contextlib.suppress(OSError):
                self.stop()
                send_request(DETACH, self.pid, 0, self._signal)

    def _wait(self) -> int:
        self.pid, status = os.waitpid(-1, WAIT_ALL)  # a thread that executes a program takes its leader's id
        if not os.WIFSTOPPED(status):
            raise ProcessLookupError
        why = status >> 8
        self._signal = why if why < AT_CALL else 0
        return why

    def stop(self) -> None:
        """Stop the thread outside any call. A waiting call will begin again later, and an execve is completed."""
        with contextlib.suppress(ProcessLookupError):
            send_request(INTERRUPT, self.pid)
        if self._wait() >> 8 == EVENT_EXEC:
            self._run_to_edge_of_call()

    def _run_to_edge_of_call(self) -> None:
        send_request(SYSCALL, self.pid, 0, self._signal)
        while self._wait() != AT_CALL:
            send_request(SYSCALL, self.pid, 0, self._signal)

    def call(self, number: int, argument: int) -> bool:
        """Put a call in the place of the next one that the stopped thread makes, which it then makes again.

        Return whether it succeeded. Some calls, such as unshare, act only on the process that makes them.
        """
        self._run_to_edge_of_call()
        saved = replace_call(self.pid, number, argument)
        self._run_to_edge_of_call()
        return restore_call(self.pid, saved) >= 0
