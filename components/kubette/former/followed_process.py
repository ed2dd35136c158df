"""The process of a spawned program without a reaper. `library/process_tree.py` has taken its place."""

import os
import select
import signal
import subprocess

from kubette.kernel import descriptors
from kubette.library.programs import Group


def resume(self: Group) -> None:
    """Undo a SIGSTOP of the watchdog, which could otherwise not end the group."""
    self._watchdog.send_signal(signal.SIGCONT)


class Process(subprocess.Popen[bytes]):
    """A `Popen` that another thread may trace. A plain one would take the first stop of its tracee for the end."""

    def poll(self) -> int | None:
        return super().poll() if self.wait_ended(0) else None

    def wait(self, timeout: float | None = None) -> int:
        if timeout is None:
            self.wait_ended(None)
        elif not self.wait_ended(max(timeout, 0)):
            raise subprocess.TimeoutExpired(self.args, timeout)
        return super().wait()

    def wait_ended(self, timeout_s: float | None) -> bool:
        """Return whether the process has ended in that time. It is not reaped."""
        if self.returncode is not None:
            return True
        try:
            fd = descriptors.pidfd_open(self.pid)
        except ProcessLookupError:  # Another thread has reaped it.
            return True
        try:
            ending = select.poll()
            ending.register(fd, select.POLLIN)
            return bool(ending.poll(None if timeout_s is None else timeout_s * 1000))
        finally:
            os.close(fd)
