"""Waits for a state that no event announces. At its timeout, a wait fails the test and shows what it saw last.

Prefer `kubectl wait` or an event where there is one. This module is for the rest, such as a file or a process.
"""

import asyncio
import inspect
import os
import subprocess
import time
from collections.abc import Awaitable, Callable
from typing import TypeVar

from harness.processes import warm_programs

T = TypeVar("T")
# These errors of a look mean "not yet". A LookupError usually comes from a status field that is still missing.
NOT_YET = (AssertionError, LookupError, OSError, subprocess.TimeoutExpired)
INTERVAL_S_MIN = 0.005
INTERVAL_S = 0.1
# A long wait pauses for this share of its time so far, because looking slows down the processes that it waits for.
SHARE = 0.05
# The pause is also at least this many times the CPU time of the look. One kubectl takes a tenth of a second.
REST = 4.0
REST_GROWTH_PER_S = 2.0  # The longer a wait has lasted, the less likely its next look is to be the last.
REST_S_MAX = 2.0


def eventually(
    look: Callable[[], T], is_reached: Callable[[T], object] = bool, timeout_s: float = 60.0, what: str = ""
) -> T:
    """Call `look` until its result satisfies `is_reached`, and return that result."""
    began = time.monotonic()
    while True:
        seen: object
        used_s = _processor_s()
        try:
            seen = value = look()
            if is_reached(value):
                return value
        except NOT_YET as error:
            seen = f"{type(error).__name__}: {error}"
        waited_s = time.monotonic() - began
        if waited_s > timeout_s:
            raise AssertionError(f"not within {timeout_s:.0f} s: {what or is_reached}; last seen: {seen}")
        rest = REST + REST_GROWTH_PER_S * waited_s
        rest_s = min(rest * (_processor_s() - used_s), REST_S_MAX)
        time.sleep(max(_pause_s(waited_s), rest_s))


async def eventually_async(
    look: Callable[[], T | Awaitable[T]], is_reached: Callable[[T], object] = bool, timeout_s: float = 60.0
) -> T:
    """Wait as `eventually` does, while the event loop runs. The result of `look` is awaited if it is awaitable."""
    loop = asyncio.get_running_loop()
    began = loop.time()
    seen: object = "no result"
    try:
        async with asyncio.timeout(timeout_s):
            while True:
                try:
                    value = look()
                    if inspect.isawaitable(value):
                        value = await value
                    seen = value
                    if is_reached(value):
                        return value
                except NOT_YET as error:
                    seen = f"{type(error).__name__}: {error}"
                await asyncio.sleep(_pause_s(loop.time() - began))
    except TimeoutError:
        raise AssertionError(f"not within {timeout_s:.0f} s: {is_reached}; last seen: {seen}") from None


def _pause_s(waited_s: float) -> float:
    """Return the pause before the next look. The first pauses are short, because most waits are."""
    return max(INTERVAL_S_MIN, min(waited_s / 4, INTERVAL_S), SHARE * waited_s)


def _processor_s() -> float:
    return sum(os.times()[:4]) + warm_programs.cpu_s()
