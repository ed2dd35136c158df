"""Pure: statistics about appends between members, for the v2 API's `/v2/stats`."""

import math
from collections import defaultdict, deque
from dataclasses import dataclass, field

RECENT = 200  # Rates are computed from this many appends.
QUIET_S = 1.0  # After this long without an append, the rates are 0.


class Flow:
    """Appends in one direction."""

    def __init__(self) -> None:
        self.count = 0
        self._recent: deque[tuple[float, int]] = deque(maxlen=RECENT)

    def add(self, now: float, size: int) -> None:
        self.count += 1
        self._recent.append((now, size))

    def rates(self, now: float) -> tuple[float, float]:
        """Return the appends and the bytes per second, which are 0 when idle."""
        if not self._recent or now - self._recent[-1][0] > QUIET_S:
            self._recent.clear()
            return 0.0, 0.0
        seconds = self._recent[-1][0] - self._recent[0][0]
        return (len(self._recent) / seconds, sum(size for _, size in self._recent) / seconds) if seconds else (0.0, 0.0)


@dataclass(slots=True)
class Follower:
    """Statistics about the appends sent to one follower. Times are in milliseconds."""

    failures: int = 0
    successes: int = 0
    current: float = 0.0
    total: float = 0.0
    squares: float = 0.0
    minimum: float = math.inf
    maximum: float = 0.0

    def succeeded(self, seconds: float) -> None:
        took = self.current = seconds * 1000
        self.successes += 1
        self.total += took
        self.squares += took * took
        self.minimum = min(self.minimum, took)
        self.maximum = max(self.maximum, took)

    @property
    def document(self) -> dict[str, object]:
        average = self.total / max(self.successes, 1)
        latency = {
            "current": self.current,
            "average": average,
            "standardDeviation": math.sqrt(max(self.squares / max(self.successes, 1) - average * average, 0.0)),
            "minimum": self.minimum if self.successes else 0.0,
            "maximum": self.maximum,
        }
        return {"latency": latency, "counts": {"fail": self.failures, "success": self.successes}}


@dataclass(slots=True)
class AppendTraffic:
    """Statistics about the append messages that one member sends and receives."""

    sent: Flow = field(default_factory=Flow)
    received: Flow = field(default_factory=Flow)
    followers: defaultdict[int, Follower] = field(default_factory=lambda: defaultdict(Follower))
