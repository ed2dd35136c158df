"""Traces a family of processes, to hold each new program until its clock is right.

A traced process stops only when it forks, executes a program or receives a signal. A new Go program also stops at its
first few system calls. Its runtime finds the vDSO before one of them, and reads the time only later.

The kernel ties tracees to one thread, and lets them all go when that thread ends. So the tracer is a thread, and it
stops tracing by ending.
"""

import contextlib
import os
import queue
import threading
from collections.abc import Callable, Iterable
from typing import Protocol

from kubette.former import tracing
from kubette.kernel import ptrace
from kubette.stdx import polling

CALLS_WATCHED_MAX = 2000  # A dynamic loader makes some dozens for each library.
SWEEPS_MAX = 10  # A family that forks all the time must not keep us for ever.
ANSWER_TIMEOUT_S = 5.0
LOOK_S = 0.002


class Observer(Protocol):
    def executed(self, pid: int) -> Callable[[], bool] | None:
        """Learn of a new program. The result is called at each of its system calls, until that returns True."""


class ExecTracer:
    """Traces `root` and the others that `family` returns, and all their later children, until `root` ends."""

    def __init__(self, root: int, family: Callable[[], Iterable[int]], observer: Observer) -> None:
        self._root = root
        self._family = family
        self._observer = observer
        self._starting: dict[int, tuple[Callable[[], bool], int]] = {}  # with the number of calls that are left
        self._newcomers: queue.SimpleQueue[tuple[int, threading.Event]] = queue.SimpleQueue()
        self._has_begun = threading.Event()
        self._is_ending = False
        self._thread = threading.Thread(target=self._run, name="kubette-clock-tracer", daemon=True)
        self._thread.start()
        self._has_begun.wait(ANSWER_TIMEOUT_S)

    @property
    def is_tracing(self) -> bool:
        return self._thread.is_alive() and not self._is_ending

    def admit(self, pid: int) -> None:
        """Trace one more process, which descends from none of the others."""
        is_traced = threading.Event()
        self._newcomers.put((pid, is_traced))
        self._wake()
        is_traced.wait(ANSWER_TIMEOUT_S)

    def end(self) -> None:
        """Let all processes go. The observer may call this too, and cannot wait for it."""
        self._is_ending = True
        if threading.current_thread() is not self._thread:
            self._wake()
            # `join` would return a moment before the kernel has let the tracees go.
            task = f"/proc/self/task/{self._thread.native_id}"
            polling.wait_for(lambda: not os.path.exists(task), ANSWER_TIMEOUT_S, LOOK_S)

    def _wake(self) -> None:
        """Only an event of a tracee ends the thread's wait."""
        if self._thread.is_alive():
            ptrace.nudge(self._root, self._root)

    def _run(self) -> None:
        # The root may have another tracer, or the host may forbid tracing.
        with contextlib.suppress(OSError):
            try:
                self._seize_family()
            except OSError:
                self._is_ending = True
            self._has_begun.set()
            while not self._is_ending:
                self._attend(*tracing.next_event(spared=self._root))
                self._seize_newcomers()

    def _seize_family(self) -> None:
        ptrace.watch_programs(self._root)
        seized = {self._root}
        for _ in range(SWEEPS_MAX):
            fresh = {thread for pid in self._family() for thread in ptrace.threads(pid)} - seized
            if not fresh:
                return
            for thread in fresh:
                _try_to_seize(thread)
            seized |= fresh

    def _seize_newcomers(self) -> None:
        while not self._newcomers.empty():
            pid, is_traced = self._newcomers.get()
            _try_to_seize(pid)
            is_traced.set()

    def _attend(self, task: int, status: int) -> None:
        if not os.WIFSTOPPED(status):
            self._starting.pop(task, None)
            return
        if ptrace.is_at_exec(status):
            self._starting.pop(task, None)
            if is_ready := self._observer.executed(task):
                self._starting[task] = (is_ready, CALLS_WATCHED_MAX)
        elif ptrace.is_at_call(status) and task in self._starting:
            is_ready, calls_left = self._starting.pop(task)
            if calls_left and not is_ready():
                self._starting[task] = (is_ready, calls_left - 1)
        with contextlib.suppress(ProcessLookupError):  # It was killed meanwhile.
            ptrace.pass_on(task, status, stops_at_calls=task in self._starting)


def _try_to_seize(thread: int) -> None:
    """Try to trace a thread. It may have ended, have a debugger, or be traced already as the child of a traced one."""
    with contextlib.suppress(OSError):
        ptrace.watch_programs(thread)
