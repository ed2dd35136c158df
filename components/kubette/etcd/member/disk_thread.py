"""The thread in which the Raft loop waits for its disk.

Every write passes through it, so it does without a ThreadPoolExecutor, whose locks and second future add a tenth to the
latency of a write.
"""

import asyncio
import contextlib
import queue
import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Protocol, TypeVar

from kubette.etcd.member import futures

Result = TypeVar("Result")


class DiskWorker(Protocol):
    """Runs jobs outside the event loop, one after the other. A simulation has its own."""

    def submit(self, work: Callable[..., Result], *args: object) -> "asyncio.Future[Result]":
        """Start the job. It runs to its end even if the future is cancelled."""

    def shutdown(self) -> None:
        """Block until all jobs have ended."""


@dataclass(slots=True)
class _Job:
    work: Callable[..., Any]
    args: tuple[object, ...]
    future: "asyncio.Future[Any]"


class DiskThread:
    """A `DiskWorker` whose thread starts with the first job."""

    def __init__(self) -> None:
        self._jobs: queue.SimpleQueue[_Job | None] = queue.SimpleQueue()
        self._thread: threading.Thread | None = None

    def submit(self, work: Callable[..., Result], *args: object) -> "asyncio.Future[Result]":
        future: asyncio.Future[Result] = asyncio.get_running_loop().create_future()
        if self._thread is None:
            thread = threading.Thread(target=self._run, name="wal", daemon=True)
            thread.start()
            self._thread = thread
        self._jobs.put(_Job(work, args, future))
        return future

    def shutdown(self) -> None:
        if self._thread is not None:
            self._jobs.put(None)
            self._thread.join()
            self._thread = None

    def _run(self) -> None:
        while (job := self._jobs.get()) is not None:
            result = None
            error = None
            try:
                result = job.work(*job.args)
            except BaseException as raised:
                error = raised
            with contextlib.suppress(RuntimeError):  # The event loop is closed, so nobody waits any more.
                job.future.get_loop().call_soon_threadsafe(_finish, job.future, result, error)


def _finish(future: "asyncio.Future[object]", result: object, error: BaseException | None) -> None:
    if future.cancelled():
        return
    if error is None:
        future.set_result(result)
    else:
        futures.fail(future, error)
