"""Calls a function in a new Python process.

Booting a cluster and entering a machine fork, change namespaces and run an event loop. None of that is safe in a
process that has threads or a running loop, and a forked supervisor would keep all of the caller's memory.

The call is pickled into the worker's standard input. The worker sends text for the progress output through a pipe,
and then the result or the exception. When the caller is interrupted or dies, the worker gets SIGTERM and cleans up.
"""

import contextlib
import io
import os
import pickle
import signal
import subprocess
import sys
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import IO, Any, TextIO, TypeVar, cast

from kubette.cluster import causes
from kubette.cluster.errors import ClusterError, NotReadyError, PhaseError
from kubette.cluster.progress import Progress
from kubette.kernel import descriptors
from kubette.machines import layout, os_errors
from kubette.machines.isolation import apparmor, namespaces
from kubette.stdx.printable import with_log

T = TypeVar("T")
_OUTPUT = "output"
_RESULT = "result"
_ERROR = "error"


def call(function: Callable[[Progress], T], home: Path, output: TextIO | None = None) -> T:
    """Return what the function returns, or raise what it raises. It is a `functools.partial` of one of the `jobs`.

    `home` is the worker's KUBETTE_HOME. The function is given a `Progress`, which writes to `output`.
    """
    __tracebackhide__ = True
    try:
        kind, value = _run_worker(function, home, output)
    except OSError as error:
        if error.errno not in os_errors.SHORTAGES:  # It may come from the caller's `output` or signal handler.
            raise
        raise causes.explain(error, home) from error
    if kind == _ERROR:
        raise value
    result: T = value
    return result


def _run_worker(function: Callable[[Progress], object], home: Path, output: TextIO | None) -> tuple[str, Any]:
    __tracebackhide__ = True
    # The files are in memory, so that a cluster can be stopped and deleted while the disk is full.
    with open(descriptors.memory_file("request"), "w+b") as request, open(descriptors.memory_file("log"), "w+b") as log:
        pickle.dump(function, request)
        request.flush()
        read_fd, write_fd = os.pipe()
        with open(read_fd, "rb") as replies:
            try:
                process = subprocess.Popen(
                    apparmor.under_profile([sys.executable, "-P", "-m", __name__, str(write_fd), str(os.getpid())]),
                    stdin=request,
                    stdout=log,
                    stderr=log,
                    env={**os.environ, "KUBETTE_HOME": str(home)},
                    pass_fds=[write_fd],
                    start_new_session=True,
                )
            finally:
                os.close(write_fd)
            try:
                kind, value = _receive(replies, output)
            except BaseException:
                process.terminate()
                raise
            finally:
                replies.close()
                process.wait()
        if kind is None:
            log.seek(0)
            printed = log.read().decode(errors="replace")
            raise ClusterError(
                with_log(f"kubette's worker process ended with status {process.returncode}", printed.splitlines())
            )
    return kind, value


def _receive(replies: IO[bytes], output: TextIO | None) -> tuple[str | None, Any]:
    """Pass progress on until the last reply arrives. Its kind is None if the worker has died."""
    while True:
        try:
            kind, value = pickle.load(replies)
        except (EOFError, pickle.UnpicklingError):
            return None, None
        if kind != _OUTPUT:
            return kind, value
        if output is not None:
            output.write(value)
            output.flush()


class _Replies(io.TextIOBase):
    """The worker's end of the pipe. Text that is written to it becomes the caller's progress output."""

    def __init__(self, fd: int) -> None:
        self._fd = fd

    def write(self, text: str) -> int:
        self.send(_OUTPUT, text)
        return len(text)

    def send(self, kind: str, value: object) -> None:
        # A caller that has gone must not stop the cleanup.
        with contextlib.suppress(BrokenPipeError), open(self._fd, "wb", closefd=False) as pipe:
            pipe.write(pickle.dumps((kind, value)))


def _interrupt_once(*_: object) -> None:
    """Interrupt only once, to protect the cleanup. The kernel repeats the signal for each thread of a dying caller."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    raise KeyboardInterrupt


def _explained(error: Exception) -> Exception:
    if isinstance(error, subprocess.TimeoutExpired):
        return error
    error = causes.explain(error, layout.home())
    if isinstance(error, NotReadyError):
        from kubette.tools.doctor import verdict

        verdict.diagnose(error)
    if isinstance(error, NotReadyError) and error.diagnosis:
        error.add_note(error.diagnosis)
    elif isinstance(error, PhaseError) and error.tail:
        error.add_note(with_log(f"{error.component}, last log lines:", error.tail))
    if isinstance(error, ClusterError):
        return error
    explained = ClusterError(str(error) or type(error).__name__)
    explained.add_note("".join(traceback.format_exception(error)))
    return explained


def main(replies_fd: str, caller_pid: str) -> None:
    signal.signal(signal.SIGTERM, _interrupt_once)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # The caller may ignore or block signals, and we inherit that.
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    namespaces.die_with_parent(signal.SIGTERM)
    if os.getppid() != int(caller_pid):
        return
    replies = _Replies(int(replies_fd))
    try:
        sys.stdin.buffer.seek(0)  # The worker may have executed itself again, in the cluster's own Python.
        function = pickle.load(sys.stdin.buffer)
        replies.send(_RESULT, function(Progress(cast(TextIO, replies))))
    except Exception as error:
        replies.send(_ERROR, _explained(error))


if __name__ == "__main__":
    main(*sys.argv[1:])
