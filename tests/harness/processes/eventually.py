"""Waiting for the world to reach a state, with the last thing seen in the failure.

`kubectl wait` and `kubectl get -w` are better where they can say it; this is for the rest (an answer over the network,
a file, a process).
"""

import os
import subprocess
import time
from collections.abc import Callable
from typing import TypeVar

from harness.processes import warm_programs

T = TypeVar("T")
INTERVAL_S = 0.1
# of the time that was waited already: what takes long is looked at less often, since a look that starts processes slows
# down what it waits for
SHARE = 0.05
# times the processor time of a look: a kubectl takes a tenth of a second, and who waits must not take a core from those
# who work
REST = 4.0
REST_GROWTH_PER_S = 2.0  # The longer a wait has lasted, the less likely its next look is to be the last.
REST_S_MAX = 2.0


def eventually(
    look: Callable[[], T], is_reached: Callable[[T], object] = bool, timeout_s: float = 60.0, what: str = ""
) -> T:
    """Looks until what is seen satisfies `is_reached`, and returns it.

    What `look` raises as AssertionError or OSError counts as not yet, and so does a program that took too long.
    """
    began = time.monotonic()
    while True:
        seen: object
        used_s = _processor_s()
        try:
            seen = value = look()
            if is_reached(value):
                return value
        except (AssertionError, OSError, subprocess.TimeoutExpired) as error:
            seen = error
        waited_s = time.monotonic() - began
        if waited_s > timeout_s:
            raise AssertionError(f"not within {timeout_s:.0f} s: {what or is_reached}; last seen: {seen}")
        rest = REST + REST_GROWTH_PER_S * waited_s
        rest_s = min(rest * (_processor_s() - used_s), REST_S_MAX)
        time.sleep(max(INTERVAL_S, SHARE * waited_s, rest_s))


def _processor_s() -> float:
    return sum(os.times()[:4]) + warm_programs.cpu_s()
