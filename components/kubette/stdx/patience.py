"""Time limits that follow progress, for the waits while a cluster starts.

A start that takes long on a slow or busy computer must not fail, but a start that is stuck must.
The awaited processes tell the two apart: on a slow computer they run, or wait for a processor or a disk.
So the time in which one of them does that counts for little.
"""

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator, Callable, Iterable

from kubette.kernel import proc_stat
from kubette.stdx import polling
from kubette.stdx.clock import SYSTEM_CLOCK

SAMPLE_PERIOD_S = 1.0
# A wait ends at the latest after this many times its limit, because a process may be busy in vain.
STRETCH_MAX = 20
# The pause between two polls is at least this share of the time that has been waited, up to a maximum.
PAUSE_SHARE = 1 / 20
PAUSE_S_MAX = 5.0

Processes = Callable[[], Iterable[int]]


def visible_processes() -> list[int]:
    """Return all processes in /proc. On a machine, these are the machine's own."""
    return [int(name) for name in os.listdir("/proc") if name.isdigit()]


def is_working(pid: int) -> bool:
    """Return whether a process runs, or waits for a processor or a disk."""
    stat = proc_stat.read(pid)
    return stat is not None and stat.is_working


def pause_s(waited_s: float, shortest_s: float) -> float:
    """Return the pause before the next poll. Frequent ones would starve a slow computer's other processes."""
    return max(shortest_s, min(waited_s * PAUSE_SHARE, PAUSE_S_MAX))


def _clock() -> Callable[[], float]:
    try:
        return asyncio.get_running_loop().time
    except RuntimeError:
        return SYSTEM_CLOCK.monotonic


class Deadline:
    """A limit for a polling loop. Inside an event loop, it uses that loop's clock."""

    def __init__(self, limit_s: float, processes: Processes = visible_processes) -> None:
        self._limit_s = limit_s
        self._left_s = limit_s
        self._processes = processes
        self._now = _clock()
        self._started_at = self._now()
        self._sampled_at = self._started_at

    def attempts(self, shortest_s: float) -> polling.Attempts:
        """Return the turns of an `async for` loop that ends with this deadline. Several loops may share one."""
        return _Attempts(self, shortest_s)

    async def pause(self, shortest_s: float) -> None:
        """Sleep before the next poll."""
        await asyncio.sleep(pause_s(self._now() - self._started_at, shortest_s))

    def renew(self) -> None:
        """Grant the whole limit again, because a part of what is awaited has happened."""
        self._left_s = self._limit_s

    def has_passed(self) -> bool:
        elapsed_s = self._now() - self._sampled_at
        if elapsed_s < SAMPLE_PERIOD_S:
            return elapsed_s > self._left_s
        has_work = any(is_working(pid) for pid in self._processes() if pid != os.getpid())
        self._left_s -= elapsed_s / STRETCH_MAX if has_work else elapsed_s
        self._sampled_at += elapsed_s
        return self._left_s < 0


class _Attempts(polling.Attempts):
    def __init__(self, deadline: Deadline, shortest_s: float) -> None:
        super().__init__()
        self._deadline = deadline
        self._shortest_s = shortest_s

    def _next_pause_s(self, waited_s: float) -> float | None:
        return None if self._deadline.has_passed() else pause_s(waited_s, self._shortest_s)


@contextlib.asynccontextmanager
async def timeout(limit_s: float, processes: Processes = visible_processes) -> AsyncIterator[Deadline]:
    """Like `asyncio.timeout`, with a limit that follows progress."""
    loop = asyncio.get_running_loop()
    deadline = Deadline(limit_s, processes)
    period_s = min(limit_s, SAMPLE_PERIOD_S)
    timer: asyncio.TimerHandle

    def check() -> None:
        nonlocal timer
        if deadline.has_passed():
            scope.reschedule(loop.time())
        else:
            timer = loop.call_later(period_s, check)

    async with asyncio.timeout(None) as scope:
        timer = loop.call_later(period_s, check)
        try:
            yield deadline
        finally:
            timer.cancel()
