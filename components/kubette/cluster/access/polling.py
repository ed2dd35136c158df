"""Waits for conditions that send no events."""

import time
from collections.abc import Callable
from typing import TypeVar

from kubette.stdx.clock import SYSTEM_CLOCK

T = TypeVar("T")
POLL_S_MIN = 0.005
POLL_S_MAX = 0.2


def wait_for(condition: Callable[[], T], timeout_s: float) -> T:
    """Its first true answer, or its last. Neither /proc nor a port that is not open yet tells of its changes."""
    deadline = SYSTEM_CLOCK.monotonic() + timeout_s
    pause_s = POLL_S_MIN
    while not (answer := condition()) and SYSTEM_CLOCK.monotonic() < deadline:
        time.sleep(pause_s)
        pause_s = min(pause_s * 1.5, POLL_S_MAX)
    return answer
