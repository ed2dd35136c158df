"""Runs one command on a machine as `subprocess.run` would: with input, separate output streams and a time limit."""

import contextlib
import os
import select
import signal
import subprocess
from collections.abc import Sequence
from typing import IO

from kubette.cluster.access import on_machines
from kubette.kernel import descriptors
from kubette.machines.isolation import enter


def run(
    cluster: str,
    machine: str,
    command: Sequence[str],
    stdin: str,
    timeout_s: float | None,
) -> subprocess.CompletedProcess[str]:
    """Run the command, whatever its exit code. The calling process must have a single thread.

    After the timeout, the command and its children are killed and subprocess.TimeoutExpired is raised.
    """
    init_pid = on_machines.init_pid(cluster, machine)
    with _memory_file() as given, _memory_file() as out, _memory_file() as err:
        given.write(stdin.encode())
        given.seek(0)
        pid = enter.spawn(init_pid, command, given.fileno(), out.fileno(), err.fileno())
        code = _wait(pid, timeout_s)
        if code is None:
            raise subprocess.TimeoutExpired(list(command), timeout_s or 0.0)
        return subprocess.CompletedProcess(list(command), code, _text(out), _text(err))


def _wait(pid: int, timeout_s: float | None) -> int | None:
    """Return the exit code, or None after the timeout."""
    pidfd = descriptors.pidfd_open(pid)
    has_ended = False
    try:
        has_ended = bool(select.select([pidfd], [], [], timeout_s)[0])
    finally:
        os.close(pidfd)
        if not has_ended:
            os.kill(pid, signal.SIGKILL)
            with contextlib.suppress(ProcessLookupError):  # It may not have made its process group yet.
                os.killpg(pid, signal.SIGKILL)
        status = os.waitpid(pid, 0)[1]
    return os.waitstatus_to_exitcode(status) if has_ended else None


def _memory_file() -> IO[bytes]:
    return os.fdopen(descriptors.memory_file("stream"), "w+b")


def _text(file: IO[bytes]) -> str:
    file.seek(0)
    return file.read().decode(errors="replace")
