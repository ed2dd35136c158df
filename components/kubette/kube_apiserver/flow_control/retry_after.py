"""Pure: how long the refused clients of one priority level are asked to wait (upstream's DroppedRequestsTracker).

The time doubles while refusals go on, and shrinks by a second once they are rare. So clients that obey it send less and
less to a server that stays overloaded.
"""

from kubette.stdx import derived

RETRY_AFTER_S_MAX = 32
_DOUBLES_FROM_REFUSALS_A_SECOND = 3


class RetryAfter:
    def __init__(self) -> None:
        self._seconds = 1
        self._doubled_at = 0
        self._refusals: dict[int, int] = {}  # by second
        derived.register(self._forget_derived)

    def _forget_derived(self) -> None:
        self._seconds = 1
        self._refusals.clear()

    def refused(self, now: float) -> int:
        """Count a refusal, and return its Retry-After in seconds."""
        second = int(now)
        if second not in self._refusals:
            self._reconsider(second)
            self._refusals[second] = 0
        self._refusals[second] += 1
        return self._seconds

    def _reconsider(self, second: int) -> None:
        self._refusals = {then: count for then, count in self._refusals.items() if second - then <= RETRY_AFTER_S_MAX}
        recent = sum(count for then, count in self._refusals.items() if second - then <= self._seconds)
        # Clients that were told the current time have to come back first, or one spike would double it several times.
        may_double = second - self._doubled_at >= self._seconds
        if may_double and recent >= _DOUBLES_FROM_REFUSALS_A_SECOND * self._seconds:
            self._seconds = min(2 * self._seconds, RETRY_AFTER_S_MAX)
            self._doubled_at = second
        elif recent < self._seconds:
            self._seconds = max(self._seconds - 1, 1)
