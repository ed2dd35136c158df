"""Runs the event loop of etcd's client in a thread, so that any thread of a command can wait for a call.

The connections then answer pings even while the command runs a program or waits for its output to be read.
"""

import asyncio
import signal
import threading
from collections.abc import Coroutine
from typing import TypeVar

_T = TypeVar("_T")


class LoopThread:
    """An event loop that runs until the process ends."""

    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()
        self.call_soon = self._loop.call_soon_threadsafe
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        # etcdctl lets SIGPIPE end it when its output is closed. A closed socket must not.
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGPIPE])
        self._loop.run_forever()

    def run(self, work: Coroutine[object, None, _T], timeout_s: float | None = None) -> _T:
        """Wait for the result of `work`. Raises its error, or TimeoutError."""
        return asyncio.run_coroutine_threadsafe(asyncio.wait_for(work, timeout_s), self._loop).result()
