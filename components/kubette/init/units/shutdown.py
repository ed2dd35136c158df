"""Whether the machine is going down, and how much time its units have left to stop."""

import math

from kubette.stdx.clock import Clock

SHUTDOWN_S = 2.5  # The supervisor cuts the power 3 s after it has asked (machines/supervision/power.py).
SHUTDOWN_KILL_S = 0.3  # This last part of the time is kept for SIGKILL.
_STOP_S_MIN = 0.05


class Shutdown:
    def __init__(self, clock: Clock) -> None:
        self.going_down = ""  # It becomes "poweroff", "reboot" or "halt".
        self._clock = clock
        self._deadline = 0.0

    def begin(self, verb: str, force: bool) -> None:
        self.going_down = verb
        self._deadline = self._clock.monotonic() + (0.0 if force else SHUTDOWN_S)

    def time_until_kill_s(self) -> float:
        return max(0.0, self._deadline - SHUTDOWN_KILL_S - self._clock.monotonic())

    def stop_time_left_s(self) -> float:
        """Return how long a stop may still take. Only a shutdown sets a limit."""
        if not self.going_down:
            return math.inf
        return max(_STOP_S_MIN, self.time_until_kill_s())
