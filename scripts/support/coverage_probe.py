"""Runs coverage.py in a Python process and in its forks, and sends the results to scripts/test-coverage.

coverage.py's own support for subprocesses writes a file when a process exits. That does not work in a cluster, where
each process has another root directory and many are killed. But every process sees the Python environment, so this
module sends its results to a socket there. It does that before an exit or an exec, and regularly in an event loop.
"""

import asyncio
import atexit
import contextlib
import functools
import os
import socket
import sys
from collections.abc import Callable
from typing import Any

import coverage

ADDRESS = os.path.join(sys.prefix, "coverage.sock")
_INTERVAL_S = 1.0
_reporters: list[Callable[[], None]] = []


def report() -> None:
    """Send the results so far. A process without an event loop calls this if it expects to be killed."""
    for send in _reporters:
        send()


def start(source: str) -> None:
    """Measure the files below the directory `source` from now on."""
    if not os.path.exists(ADDRESS) or coverage.Coverage.current():
        return
    measurement = coverage.Coverage(data_file=None, config_file=False, branch=True, include=f"{source}/*")
    measurement.set_option("run:disable_warnings", ["no-data-collected", "trace-changed"])
    measurement.start()

    def send() -> None:
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as collector:
            collector.connect(ADDRESS)
            data = measurement.get_data()
            if data.measured_files():
                collector.sendall(data.dumps(), socket.MSG_NOSIGNAL)
                data.erase()

    def send_regularly(loop: asyncio.AbstractEventLoop, pause_s: float = 0.05) -> None:
        send()
        # The pauses begin short, because many servers of the tests live for less than a second.
        loop.call_later(pause_s, send_regularly, loop, min(pause_s * 1.2, _INTERVAL_S))

    def follow(runner: asyncio.Runner, *_: object) -> None:
        # A timer would keep the compressed time of a test running for ever.
        if "looptime" not in sys.modules:
            send_regularly(runner.get_loop())

    _reporters.append(send)
    atexit.register(send)
    # A thread cannot do the sending, because a process with threads cannot enter a user namespace.
    _call_before(asyncio.Runner, "run", follow)
    for name in ("fork", "_exit", "execv", "execve"):
        _call_before(os, name, lambda *_: send())


def _call_before(owner: object, name: str, step: Callable[..., None]) -> None:
    function = getattr(owner, name)

    @functools.wraps(function)
    def with_step(*args: Any, **kwargs: Any) -> Any:
        step(*args)
        return function(*args, **kwargs)

    setattr(owner, name, with_step)
