"""Lets those who wait for an unreachable API server notice its return early, at little cost.

A back-off that doubles oversleeps the return by almost half of the outage on average, and every boot begins with such
an outage. So the waiters of one client take turns to try early. When one of them gets a response, the others follow.
"""

import asyncio
import contextlib

from kubette.stdx.clock import SYSTEM_CLOCK

TURN_S_MIN = 0.1
TURN_SHARE = 1 / 5  # a fraction of the outage's duration so far


class Outage:
    """Whether one client's latest attempt could connect. Upstream has no counterpart."""

    def __init__(self) -> None:
        self._began_at = 0.0
        self._is_over = asyncio.Event()
        self._is_over.set()
        self._turn = asyncio.Lock()

    def begin(self) -> None:
        if self._is_over.is_set():
            self._began_at = SYSTEM_CLOCK.monotonic()
            self._is_over.clear()

    def end(self) -> None:
        self._is_over.set()

    async def back_off(self, delay_s: float) -> bool:
        """Wait for `delay_s` after a failure. During an outage, wait only for the caller's turn or the outage's end.

        Return whether the whole delay has passed. Only then should the caller's next delay be longer.
        """
        if self._is_over.is_set():
            await asyncio.sleep(delay_s)
            return True
        try:
            async with asyncio.timeout(delay_s), self._turn:
                await self._wait_turn()
        except TimeoutError:
            return True
        return False

    async def _wait_turn(self) -> None:
        turn_s = max(TURN_S_MIN, (SYSTEM_CLOCK.monotonic() - self._began_at) * TURN_SHARE)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(turn_s):
                await self._is_over.wait()
