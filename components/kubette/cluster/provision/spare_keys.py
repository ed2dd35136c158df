"""Generates a new cluster's RSA keys ahead of kubeadm, on the cores that the beginning of a boot leaves idle.

The keys exist only in memory, and each is handed out once. kubeadm generates those that are not ready in time.
"""

import contextlib
import os
import signal

from kubette.kubeadm import pki
from kubette.machines import machine, namespaces
from kubette.stdx import forking

FOR_INIT = 16
FOR_JOINING_CONTROL_PLANE = 10

_PROCESSES_MAX = 4
_RECORD_BYTES = 2048  # A key in PEM fits, and a pipe delivers a write of this size in one piece.
_LOWEST_PRIORITY = 19


class SpareKeys:
    """The processes that generate keys. They end when they have made `count` keys, or with `close`."""

    def __init__(self, count: int) -> None:
        self._pipe, write_end = os.pipe2(os.O_CLOEXEC)
        os.set_blocking(self._pipe, False)
        idle_cores = len(os.sched_getaffinity(0)) - 1
        processes = min(idle_cores, _PROCESSES_MAX, count)
        self._pids = [_start(len(range(index, count, processes)), write_end) for index in range(processes)]
        os.close(write_end)

    def take(self, count: int) -> list[bytes]:
        """Return up to `count` keys in PEM, without waiting for any."""
        try:
            data = os.read(self._pipe, count * _RECORD_BYTES)
        except BlockingIOError:
            return []
        return [data[at : at + _RECORD_BYTES].rstrip(b"\0") for at in range(0, len(data), _RECORD_BYTES)]

    def close(self) -> None:
        for pid in self._pids:
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)
        os.close(self._pipe)


def _start(count: int, pipe: int) -> int:
    pid = forking.fork()
    if pid == 0:
        _generate(count, pipe)
    return pid


def _generate(count: int, pipe: int) -> None:
    """Never returns. A failure only means that kubeadm has more keys to generate."""
    try:
        machine.reset_after_fork({pipe})
        namespaces.die_with_parent(signal.SIGKILL)
        with contextlib.suppress(OSError):
            os.nice(_LOWEST_PRIORITY)
        for _ in range(count):
            os.write(pipe, pki.key_pem(pki.new_key()).ljust(_RECORD_BYTES, b"\0"))
    finally:
        os._exit(0)
