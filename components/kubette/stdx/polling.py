"""The one way to try again, for what sends no event: /proc, a port that is not open yet, or a peer that is away."""

import math
import random
import time
from collections.abc import Callable, Iterator
from typing import Self, TypeVar

from kubette.stdx.backoff import Backoff

T = TypeVar("T")
POLL_S_MIN = 0.005
POLL_S_MAX = 0.2
_GROWING = Backoff(POLL_S_MIN, POLL_S_MAX, factor=1.5)


class Attempts:
    """Numbers the turns of a `for` or `async for` loop from 0, and pauses between them.

    The loop ends with the first turn that finishes after `timeout_s`, or after `count_max` turns. No turn is
    interrupted, and the first always takes place. A number as `pause` means seconds.
    """

    def __init__(
        self, timeout_s: float = math.inf, pause: float | Backoff = _GROWING, count_max: float = math.inf
    ) -> None:
        self._timeout_s = timeout_s
        self._backoff = pause if isinstance(pause, Backoff) else Backoff(pause, pause)
        self._count_max = count_max
        self._number = -1
        self._started_at = 0.0

    def _next_pause_s(self, waited_s: float) -> float | None:
        """Return the pause before the next turn, or None if there is no further turn."""
        if waited_s >= self._timeout_s or self._number + 1 >= self._count_max:
            return None
        return self._backoff.delay(self._number, random.Random() if self._backoff.jitter else None)

    def __iter__(self) -> Iterator[int]:
        self._started_at = time.monotonic()
        while True:
            self._number += 1
            yield self._number
            if (pause_s := self._next_pause_s(time.monotonic() - self._started_at)) is None:
                return
            time.sleep(pause_s)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> int:
        import asyncio  # Short commands poll too, and this import would slow their start.

        now = asyncio.get_running_loop().time()
        if self._number < 0:
            self._started_at = now
        elif (pause_s := self._next_pause_s(now - self._started_at)) is None:
            raise StopAsyncIteration
        else:
            await asyncio.sleep(pause_s)
        self._number += 1
        return self._number


def wait_for(condition: Callable[[], T], timeout_s: float, pause: float | Backoff = _GROWING) -> T:
    """Block until the condition is true or the time is over, and return its last result."""
    for _ in Attempts(timeout_s, pause):
        if result := condition():
            break
    return result


async def until(condition: Callable[[], T], timeout_s: float = math.inf, pause: float | Backoff = _GROWING) -> T:
    """Do the same as `wait_for` in an event loop."""
    async for _ in Attempts(timeout_s, pause):
        if result := condition():
            break
    return result
