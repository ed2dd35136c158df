"""Starts a user's program under a reaper (`stdx/reaper.py`), so that none of its descendants is left behind."""

import contextlib
import errno
import marshal
import os
import select
import signal
import socket
import subprocess
import sys
import threading
import weakref
from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path
from typing import Any

from kubette.kernel import descriptors
from kubette.stdx import reaper

_SOURCE_ROOT = str(Path(reaper.__file__).parents[2])
_MAIN = f"import sys; sys.path += sys.argv[1:2]; from {reaper.__name__} import main; main(*map(int, sys.argv[2:]))"


class ProcessTree(subprocess.Popen[Any]):
    """A `Popen` whose descendants are killed by `end`, at the end of a `with` block, or when this process dies.

    Our child is the reaper, but `pid`, `pidfd`, the signals and the exit code are the program's.
    `before_exec` is called with the program's process ID, before its first instruction.
    """

    def __init__(
        self,
        command: Sequence[str],
        env: Mapping[str, str] = os.environ,
        pass_fds: Collection[int] = (),
        before_exec: Callable[[int], None] = lambda _: None,
        **options: Any,
    ) -> None:
        order = _order(command, env)
        self._receiving = threading.Lock()
        self._channel, theirs = socket.socketpair()
        self._close_when_collected(self._channel.close)
        with theirs, contextlib.ExitStack() as closing:
            myself = descriptors.pidfd_open(os.getpid())
            closing.callback(os.close, myself)
            fds = (theirs.fileno(), myself)
            words = [sys.executable, "-IS", "-c", _MAIN, _SOURCE_ROOT, *map(str, fds)]
            super().__init__(words, pass_fds=(*fds, *pass_fds), **options)
        self.args = command
        self._reaper: int | None = self.pid
        try:
            self._start(order, before_exec)
        except BaseException:
            self.__exit__()
            raise

    def _close_when_collected(self, close: Callable[..., None], *args: object) -> None:
        """Close a descriptor when no thread can be waiting for it any more."""
        weakref.finalize(self, close, *args).atexit = False

    def _start(self, order: bytes, before_exec: Callable[[int], None]) -> None:
        self._channel.settimeout(None)  # The caller may have set a default for all sockets.
        self._channel.sendall(order, socket.MSG_NOSIGNAL)
        pid = self._receive()
        if pid is None:
            raise OSError(errno.ECHILD, f"its parent process, {reaper.NAME}, has ended")
        self.pid = pid
        self.pidfd = descriptors.pidfd_open(pid)
        self._close_when_collected(os.close, self.pidfd)
        before_exec(pid)
        self._channel.sendall(reaper.GO, socket.MSG_NOSIGNAL)
        if number := self._receive():
            raise OSError(number, os.strerror(number))

    def _receive(self) -> int | None:
        """Return the reaper's next number, or None if it has ended."""
        try:
            data = self._channel.recv(reaper.NUMBER_BYTES, socket.MSG_WAITALL)
        except ConnectionError:
            return None
        return int.from_bytes(data, signed=True) if data else None

    def poll(self) -> int | None:
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.wait(0)
        return self.returncode

    def wait(self, timeout: float | None = None) -> int:
        if not self.wait_ended(timeout):
            raise subprocess.TimeoutExpired(self.args, timeout or 0)
        return self._take_exit_code()

    def _take_exit_code(self) -> int:
        with self._receiving:
            if self.returncode is None:
                code = self._receive()
                self.returncode = -signal.SIGKILL if code is None else code  # A program dies with its reaper.
        return self.returncode

    def wait_ended(self, timeout_s: float | None) -> bool:
        """Return whether the program has ended in that time."""
        if self.returncode is not None:
            return True
        ending = select.poll()
        ending.register(self.pidfd, select.POLLIN)
        return bool(ending.poll(None if timeout_s is None else max(timeout_s, 0) * 1000))

    def send_signal(self, sig: int) -> None:
        with contextlib.suppress(ProcessLookupError):
            descriptors.send_signal(self.pidfd, sig)

    def end(self) -> None:
        """Kill the program and its descendants, and wait until they are gone."""
        if self._reaper is None:
            return
        self._channel.shutdown(socket.SHUT_WR)
        with contextlib.suppress(ChildProcessError):  # The caller ignores SIGCHLD, or reaps all its children.
            ended = os.waitid(os.P_PID, self._reaper, os.WEXITED | os.WSTOPPED | os.WNOWAIT)
            if ended and ended.si_code == os.CLD_STOPPED:
                os.kill(self._reaper, signal.SIGCONT)
            elif ended and ended.si_code != os.CLD_EXITED:
                # Somebody has killed the reaper. A group that it has made is all that can still be found.
                with contextlib.suppress(ProcessLookupError, PermissionError):
                    os.killpg(self._reaper, signal.SIGKILL)
            os.waitpid(self._reaper, 0)
        self._reaper = None
        self._take_exit_code()

    def __exit__(self, *_: object) -> None:
        self.end()
        super().__exit__(None, None, None)


def _order(command: Sequence[str], environment: Mapping[str, str]) -> bytes:
    """Encode what the reaper must run. Raises ValueError where `Popen` would."""
    words = [os.fsencode(word) for word in command]
    variables = {os.fsencode(name): os.fsencode(value) for name, value in environment.items()}
    if any(b"\0" in text for text in (*words, *variables, *variables.values())):
        raise ValueError("embedded null byte")
    if any(b"=" in name for name in variables):
        raise ValueError("illegal environment variable name")
    if not words[0]:
        raise OSError(errno.ENOENT, os.strerror(errno.ENOENT))
    variables.pop(b"", None)  # Python's exec refuses a variable without a name.
    return marshal.dumps((words, variables))
