"""Whether the machine is going down, and how much time its units have left to stop.

The cluster's servers wait for their clients when they stop, which is pointless while the whole cluster stops. A request
may also be stuck on an etcd that has already gone, or has lost its quorum. So those servers then get less time than
other programs. They have synced whatever they have acknowledged, and SIGKILL costs no data.
"""

import math

from kubette.stdx.clock import Clock

SHUTDOWN_S = 2.5  # The supervisor cuts the power 3 s after it has asked (machines/supervision/power.py).
SHUTDOWN_KILL_S = 0.3  # This last part of the time is kept for SIGKILL.
_STOP_S_MIN = 0.05
_GRACE_S = {"coredns": _STOP_S_MIN}  # Its lameduck is longer than any shutdown, so it would always be killed.
_GRACE_S_WITH_CLUSTER = _GRACE_S | {"kube-apiserver": 0.25, "etcd": 0.5}


class Shutdown:
    def __init__(self, clock: Clock) -> None:
        self.going_down = ""  # It becomes "poweroff", "reboot" or "halt".
        self._clock = clock
        self._deadline = 0.0
        self._grace_s = _GRACE_S

    def begin(self, verb: str, force: bool, with_cluster: bool = False) -> None:
        self._grace_s = _GRACE_S_WITH_CLUSTER if with_cluster else _GRACE_S
        self.going_down = verb
        self._deadline = self._clock.monotonic() + (0.0 if force else SHUTDOWN_S)

    def time_until_kill_s(self) -> float:
        return max(0.0, self._deadline - SHUTDOWN_KILL_S - self._clock.monotonic())

    def stop_time_left_s(self, program: str) -> float:
        """Return how long a stop may still take. Only a shutdown sets a limit. `program` has been sent SIGTERM."""
        if not self.going_down:
            return math.inf
        left_s = max(_STOP_S_MIN, self.time_until_kill_s())
        return min(left_s, self._grace_s.get(program, math.inf))
