"""Runs commands on machines concurrently, each with a time limit, and collects their output."""

import contextlib
import os
import select
import signal
from collections.abc import Callable
from dataclasses import dataclass

from kubette.cluster import causes
from kubette.cluster.errors import CommandError
from kubette.kernel import descriptors
from kubette.machines import client, layout, spec
from kubette.machines.isolation import enter
from kubette.stdx.clock import SYSTEM_CLOCK

OUTPUT_BYTES_MAX = 16 << 20  # The limit for one command. Further output is cut off.
TIMED_OUT = 124  # the exit code of timeout(1)


@dataclass(frozen=True, slots=True)
class Done:
    """How a command ended, and what it printed, errors too."""

    code: int
    output: str


@dataclass(slots=True)
class Started:
    pid: int
    pidfd: int
    out: int


def start(init_pid: int, command: enter.Command, stdin: int | None = None, stdout: int | None = None) -> Started:
    """Start `command` on the machine whose PID 1 is `init_pid`; `finish` must follow.

    With a descriptor for `stdout`, only the errors are collected.
    """
    out = descriptors.memory_file("output")
    null = os.open("/dev/null", os.O_RDONLY | os.O_CLOEXEC)
    try:
        pid = enter.spawn(init_pid, command, null if stdin is None else stdin, out if stdout is None else stdout, out)
    finally:
        os.close(null)
    return Started(pid, descriptors.pidfd_open(pid), out)


def finish(one: Started, timeout_s: float, check: Callable[[], None] = lambda: None) -> Done:
    """Wait for a command. One that is late is ended, and returns 124 with what it has printed so far.

    `check` is called every second. If it raises, or at Ctrl-C, the command is ended too.
    """
    is_over = False
    try:
        try:
            is_over = _wait_exit(one, timeout_s, check)
        finally:
            if not is_over:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(one.pid, signal.SIGTERM)
            status = os.waitpid(one.pid, 0)[1]
        output = os.pread(one.out, OUTPUT_BYTES_MAX, 0).decode(errors="replace")
        return Done(os.waitstatus_to_exitcode(status) if is_over else TIMED_OUT, output)
    finally:
        os.close(one.pidfd)
        os.close(one.out)


def _wait_exit(one: Started, timeout_s: float, check: Callable[[], None]) -> bool:
    deadline = SYSTEM_CLOCK.monotonic() + timeout_s
    while True:
        left_s = max(0.0, deadline - SYSTEM_CLOCK.monotonic())
        if select.select([one.pidfd], [], [], min(left_s, causes.DISK_CHECK_PERIOD_S))[0]:
            return True
        if not left_s:
            return False
        check()


def run(init_pid: int, command: enter.Command, timeout_s: float) -> Done:
    return finish(start(init_pid, command), timeout_s)


def init_pid(cluster: str, machine: str) -> int:
    """Return a machine's PID 1. Raises CommandError if the machine cannot be entered."""
    spec.check_name(cluster)
    with client.Control(layout.of(cluster)) as control:
        status = control.machine(machine)
    if status["state"] not in ("running", "stopping"):
        remedy = {"off": f"kubette machine start {machine}", "paused": f"kubette machine resume {machine}"}.get(
            status["state"], "wait a moment"
        )
        reason = f" ({status['reason']})" if status["reason"] else ""
        raise CommandError(f'machine "{machine}" is {status["state"]}{reason}; {remedy}')
    return status["pid"]
