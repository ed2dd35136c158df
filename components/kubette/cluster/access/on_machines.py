"""Runs commands on machines, each with a time limit, and collects their output. Only a login enters one otherwise."""

import contextlib
import os
import select
import signal
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from kubette.cluster import causes
from kubette.cluster.errors import CommandError
from kubette.kernel import descriptors
from kubette.machines import client, layout, spec
from kubette.machines.isolation import enter
from kubette.stdx.clock import SYSTEM_CLOCK

OUTPUT_BYTES_MAX = 16 << 20  # The limit for one command. Further output is cut off.
TIMED_OUT = 124  # the exit code of timeout(1)
_GRACE_S = 1.0  # between SIGTERM and SIGKILL


@dataclass(frozen=True, slots=True)
class Done:
    """How a command ended, and what it printed, errors too."""

    code: int
    output: str
    is_late: bool = False


@dataclass(slots=True)
class Started:
    pid: int
    pidfd: int
    out: int


def start(
    init_pid: int,
    command: enter.Command,
    stdin: int | None = None,
    stdout: int | None = None,
    stderr: int | None = None,
) -> Started:
    """Start `command` on the machine whose PID 1 is `init_pid`; `finish` must follow. The caller has a single thread.

    An output stream without a descriptor is collected.
    """
    out = descriptors.memory_file("output")
    with open(os.devnull, "rb") as null:
        pid = enter.spawn(
            init_pid,
            command,
            null.fileno() if stdin is None else stdin,
            out if stdout is None else stdout,
            out if stderr is None else stderr,
        )
    return Started(pid, descriptors.pidfd_open(pid), out)


def finish(one: Started, timeout_s: float, check: Callable[[], None] = lambda: None) -> Done:
    """Wait for a command. One that is late is ended with its children, and returns 124 with what it has printed.

    `check` is called every second. If it raises, or at Ctrl-C, the command is ended too.
    """
    is_over = False
    try:
        try:
            is_over = _wait_exit(one, timeout_s, check)
        finally:
            if not is_over:
                _end(one)
            status = os.waitpid(one.pid, 0)[1]
        output = os.pread(one.out, OUTPUT_BYTES_MAX, 0).decode(errors="replace")
        return Done(os.waitstatus_to_exitcode(status) if is_over else TIMED_OUT, output, is_late=not is_over)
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


def _end(one: Started) -> None:
    os.kill(one.pid, signal.SIGTERM)
    try:
        select.select([one.pidfd], [], [], _GRACE_S)
    finally:
        os.kill(one.pid, signal.SIGKILL)
        with contextlib.suppress(ProcessLookupError, PermissionError):  # It may not have made its process group yet.
            os.killpg(one.pid, signal.SIGKILL)


def run(init_pid: int, command: enter.Command, timeout_s: float) -> Done:
    return finish(start(init_pid, command), timeout_s)


def run_all(
    init_pids: Mapping[str, int],
    command_of: Callable[[str], enter.Command],
    timeout_s: float,
    check: Callable[[], None] = lambda: None,
) -> dict[str, Done]:
    """Run each machine's command at once. They share the processors, so each gets the timeout after the one before."""
    started = {}
    try:
        for name, pid in init_pids.items():
            started[name] = start(pid, command_of(name))
        return {name: finish(started.pop(name), timeout_s, check) for name in init_pids}
    finally:
        for one in started.values():  # After Ctrl-C, they must not work against a rollback.
            finish(one, 0.0)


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
