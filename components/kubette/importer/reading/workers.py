"""Spreads a pure function over forked processes, which inherit its arguments instead of receiving copies."""

import contextlib
import fcntl
import functools
import os
import pickle
import signal
from collections.abc import Callable, Iterator, Sequence
from typing import Any, BinaryIO, TypeVar

from kubette.importer.reading.errors import InputError
from kubette.stdx import forking

WORKERS_MAX = 8
BATCH_ITEMS = 32
PIPE_BYTES = 1 << 20
ITEMS_PER_WORKER_MIN = 256  # Fewer items do not pay for a fork, and for the modules that each worker then imports.

_Item = TypeVar("_Item")
_Result = TypeVar("_Result")


def mapped(function: Callable[[_Item], _Result], items: Sequence[_Item]) -> Iterator[_Result]:
    """Yield the result for each item in order, and raise what the function raises."""
    count = min(len(os.sched_getaffinity(0)), WORKERS_MAX, len(items) // ITEMS_PER_WORKER_MIN)
    if count < 2:
        yield from map(function, items)
        return
    batches = [items[start : start + BATCH_ITEMS] for start in range(0, len(items), BATCH_ITEMS)]
    with contextlib.ExitStack() as stack:
        pipes = [stack.enter_context(_worker(function, batches[number::count])) for number in range(count)]
        for number, batch in enumerate(batches):
            for _ in batch:
                yield _receive(pipes[number % count])


@contextlib.contextmanager
def _worker(function: Callable[[_Item], object], batches: Sequence[Sequence[_Item]]) -> Iterator[BinaryIO]:
    """Start a process, and yield the pipe with its results."""
    reading, writing = os.pipe()
    # A worker can run ahead of the others only as far as its pipe holds its results.
    with contextlib.suppress(PermissionError):  # The user's pipes may have used up their quota.
        fcntl.fcntl(writing, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
    with open(reading, "rb") as pipe:
        try:
            pid = forking.start(functools.partial(_work, function, batches, writing))
        finally:
            os.close(writing)
        try:
            yield pipe
        finally:
            os.kill(pid, signal.SIGKILL)
            forking.wait(pid)


def _work(function: Callable[[_Item], object], batches: Sequence[Sequence[_Item]], writing: int) -> None:
    forking.reset({writing})
    with open(writing, "wb") as pipe:
        try:
            for batch in batches:
                for item in batch:
                    pickle.dump(function(item), pipe)
                pipe.flush()
        except Exception as error:  # The parent raises it.
            pickle.dump(error, pipe)


def _receive(pipe: BinaryIO) -> Any:
    try:
        result = pickle.load(pipe)
    except (EOFError, pickle.UnpicklingError):
        raise InputError("cannot read the inputs: a worker process was killed, perhaps for lack of memory") from None
    if isinstance(result, Exception):
        raise result
    return result
