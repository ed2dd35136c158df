"""The master process of the stand-in for nginx. It holds the sockets, and keeps one worker process running."""

import contextlib
import gc
import os
import signal
from collections.abc import Callable

from kubette.stdx import forking

_STOPS = {signal.SIGTERM, signal.SIGINT, signal.SIGQUIT}
SIGNALS = {*_STOPS, signal.SIGHUP, signal.SIGUSR1, signal.SIGCHLD}


def run(work: Callable[[], int], maybe_reload: Callable[[], bool], notice: Callable[[str], None]) -> int:
    """Return when a signal has stopped all workers. `work` begins with `SIGNALS` blocked, so that it misses none."""
    signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)
    for number in SIGNALS:
        signal.signal(number, lambda *_: None)  # The runtime repeats an early stop signal once there is a handler.
    gc.freeze()  # A collection in the worker would copy the pages that it shares with the master.
    workers: set[int] = set()
    current = 0
    is_stopping = False
    while workers or not is_stopping:
        if current not in workers and not is_stopping:
            current = forking.start(work)
            workers.add(current)
            notice(f"start worker process {current}")
        received = signal.sigwait(SIGNALS)
        if received in _STOPS:
            is_stopping = True
            for pid in workers:
                os.kill(pid, received)
        elif received == signal.SIGHUP and not is_stopping and maybe_reload():
            os.kill(current, signal.SIGQUIT)
            current = 0
        with contextlib.suppress(ChildProcessError):
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                pid, status = ended
                workers.discard(pid)
                if pid == current and os.waitstatus_to_exitcode(status) > 0:
                    notice(f"worker process {pid} exited with a fatal code and cannot be respawned")
                    return 1
    return 0
