"""The one place where the program asks what time it is.

`monotonic` is real time, for what waits for a network, a disk or a process. `wall` is the time of day of the machine,
which `kubette clock` moves; where nobody has moved it, as on the host, it is the kernel's. Waits that follow the
cluster's clock are in `cluster_time`.
"""

import datetime
import time
from functools import cached_property
from typing import Protocol

from kubette.stdx import clock_setting
from kubette.stdx.clock_setting import UNSET, Setting

FOLDER = "/run/kubette-clock"  # on machines, and in containers from the catalogue
SETTING = "setting"
BELL = "bell"
FORGET_BELL = "forget"  # A rollback rings it. It is here because all of our programs see this directory.


class Clock(Protocol):
    """A source of time in seconds. `monotonic` never goes back, and `wall` is the Unix time."""

    def monotonic(self) -> float: ...

    def wall(self) -> float: ...


class Source(Protocol):
    """What the module `time` offers."""

    def monotonic(self) -> float: ...

    def time(self) -> float: ...


class SystemClock:
    """The machine's own clocks."""

    folder = FOLDER
    _source: Source = time

    def simulate(self, source: Source) -> None:
        """Take the time from `source` for the rest of this process's life, whatever a cluster's clock is set to."""
        self._source = source
        self.setting = UNSET

    def monotonic(self) -> float:
        return self._source.monotonic()

    def wall(self) -> float:
        setting = self.setting
        now = self._source.time()
        return now if setting is UNSET else setting.wall_at(now)

    def unmoved_wall(self) -> float:
        """Return what `wall` would be if nobody had advanced the cluster's clock. A machine's skew still counts."""
        host = time.time()
        return host + self.setting.skew_at(host)

    def host_wall(self) -> float:
        """Return the kernel's wall time, which programs see if they know nothing of the cluster's clock."""
        return time.time()

    @cached_property
    def setting(self) -> Setting:
        """The clock's setting. It is read on first use, and again after `forget_setting`."""
        try:
            with open(f"{self.folder}/{SETTING}") as file:
                return clock_setting.parse(file.read())
        except (OSError, ValueError):  # `kubette clock` reports a damaged file.
            return UNSET

    def forget_setting(self) -> None:
        vars(self).pop("setting", None)


SYSTEM_CLOCK = SystemClock()


def utc_now() -> datetime.datetime:
    return datetime.datetime.fromtimestamp(SYSTEM_CLOCK.wall(), datetime.UTC)
