"""Pure: how a cluster's clock, and one machine's, differ from the host's.

A setting is a function of the host's time, so that nobody has to tick: whoever has read it knows the time until it is
set anew.
"""

import math
from typing import NamedTuple


class Setting(NamedTuple):
    """At the host's Unix time `since` the cluster was `lead_s` ahead, and from there it runs `speed` times as fast.

    One machine's time of day was wrong by `skew_s` then, and gains `drift` seconds in a second of the host's.
    """

    since: float = 0.0
    lead_s: float = 0.0
    speed: float = 1.0
    skew_s: float = 0.0
    drift: float = 0.0

    def lead_at(self, host: float) -> float:
        """Return how far the cluster is ahead of the host. It never shrinks."""
        return self.lead_s + (self.speed - 1) * max(0.0, host - self.since)

    def skew_at(self, host: float) -> float:
        return self.skew_s + self.drift * max(0.0, host - self.since)

    def wall_at(self, host: float) -> float:
        return host + self.lead_at(host) + self.skew_at(host)

    def at(self, host: float) -> "Setting":
        """Return an equivalent setting that starts at this host time."""
        return Setting(host, self.lead_at(host), self.speed, self.skew_at(host), self.drift)

    def text(self) -> str:
        return " ".join(map(repr, self)) + "\n"


UNSET = Setting()


def parse(text: str) -> Setting:
    """Read a setting as `Setting.text` writes it. Raises ValueError."""
    numbers = [float(word) for word in text.split()]
    if len(numbers) != len(UNSET) or not all(map(math.isfinite, numbers)):
        raise ValueError(f"expected {len(UNSET)} numbers: {' '.join(Setting._fields)}")
    setting = Setting(*numbers)
    if setting.lead_s < 0 or setting.speed < 1:
        raise ValueError("a cluster's clock is neither behind the host's nor slower")
    return setting
