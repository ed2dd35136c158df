"""Pure: how many requests may be worked on at once (upstream's WithMaxInFlightLimit).

Reading and mutating requests are counted apart, long-running ones (watch, exec, log --follow, proxy) not at all, and
the privileged group is never refused: an overloaded server must still take orders from its administrator.
"""

from kubette.apimachinery import status

RETRY_AFTER_S = 1
MESSAGE = "Too many requests, please try again later."


def too_many(retry_after_s: int = RETRY_AFTER_S) -> status.ApiError:
    """Return the error for a request that gets no seat."""
    return status.too_many_requests(MESSAGE, retry_after_s)


class InFlight:
    """Counts the requests in flight. `enter` and `leave` come in pairs. A limit of 0 is no limit."""

    def __init__(self, read_limit: int, mutate_limit: int) -> None:
        self._limits = {False: read_limit, True: mutate_limit}
        self.current = {False: 0, True: 0}
        self.dropped = {False: 0, True: 0}
        self._held_until: dict[bool, dict[int, float]] = {False: {}, True: {}}  # when each count was last seen

    def enter(self, mutating: bool, privileged: bool) -> None:
        """Count one more request in flight. Raises TooManyRequests."""
        limit = self._limits[mutating]
        if limit and self.current[mutating] >= limit and not privileged:
            self.dropped[mutating] += 1
            raise too_many()
        self.current[mutating] += 1

    def leave(self, mutating: bool, now: float = 0.0) -> None:
        self._held_until[mutating][self.current[mutating]] = now
        self.current[mutating] -= 1

    def peak(self, mutating: bool, since: float) -> int:
        """Return the most requests that were in flight at once since that time."""
        recent = [count for count, until in self._held_until[mutating].items() if until >= since]
        return max([self.current[mutating], *recent])
