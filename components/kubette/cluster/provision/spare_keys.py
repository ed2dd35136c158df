"""Has a new cluster's RSA keys ready before kubeadm needs them.

They are generated in memory, on the cores that the beginning of a boot leaves idle. Each key is handed out once, and
kubeadm generates those that are not ready in time.
"""

import contextlib
import os
import signal

from kubette.kubeadm.certificates import pki
from kubette.machines.isolation import namespaces
from kubette.stdx import forking

FOR_INIT = 16
FOR_JOINING_CONTROL_PLANE = 10

_PROCESSES_MAX = 4
_RECORD_BYTES = 2048  # A key in PEM fits, and a pipe delivers a write of this size in one piece.
_LOWEST_PRIORITY = 19


class SpareKeys:
    """A supply of `count` keys. The processes that generate them end when they are done, or with `close`.

    Keys are read only when they are needed, because the machines inherit the memory that this process has before then.
    """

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
    """Fork a child that writes keys to the pipe. A failure only means that kubeadm has more keys to generate."""

    def generate() -> None:
        forking.reset({pipe})
        namespaces.die_with_parent(signal.SIGKILL)
        with contextlib.suppress(OSError):
            os.nice(_LOWEST_PRIORITY)
        for _ in range(count):
            os.write(pipe, pki.key_pem(pki.new_key()).ljust(_RECORD_BYTES, b"\0"))

    return forking.start(generate)
