"""Pure: what a controller has asked for and not yet seen in its cache (controller_utils.go's ControllerExpectations).

A cache lags behind our own writes. Until every creation and deletion that a controller asked for has shown up, it must
not count its children again, or it would create too many. Expectations expire, so that a lost event only delays.
"""

from dataclasses import dataclass, field

from kubette.stdx import derived

TIMEOUT_S = 300.0  # upstream's ExpectationsTimeout


@dataclass(slots=True)
class _Expected:
    creations: int = 0
    deletions: set[str] = field(default_factory=set)
    since: float = 0.0


class Expectations:
    """Holds, for each controller key, the number of expected creations and the keys of the expected deletions."""

    def __init__(self) -> None:
        self._expected = derived.Dict[str, _Expected]()

    def satisfied(self, key: str, now: float) -> bool:
        """Return whether the cache can be trusted for this controller."""
        expected = self._expected.get(key)
        if expected is None:
            return True
        fulfilled = expected.creations <= 0 and not expected.deletions
        return fulfilled or now - expected.since > TIMEOUT_S

    def add(self, key: str, creations: int, deletions: list[str], now: float) -> None:
        """Expect what one sync has caused. That of a DaemonSet can cause both creations and deletions."""
        self._expected[key] = _Expected(creations, set(deletions), now)

    def creation_observed(self, key: str) -> None:
        """Expect one creation less, because a child has appeared or its creation has failed."""
        expected = self._expected.get(key)
        if expected is not None and expected.creations > 0:
            expected.creations -= 1

    def deletion_observed(self, key: str, child: str) -> None:
        expected = self._expected.get(key)
        if expected is not None:
            expected.deletions.discard(child)

    def forget(self, key: str) -> None:
        """Drop the expectations of a deleted controller object."""
        self._expected.pop(key, None)


def slow_start_batches(count: int, initial: int = 1) -> list[int]:
    """Return batch sizes that double, so that a creation which cannot succeed is tried only a few times."""
    batches = []
    size = initial
    while count > 0:
        batches.append(min(size, count))
        count -= batches[-1]
        size *= 2
    return batches
