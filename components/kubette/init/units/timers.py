"""Timer units at work: each waits for its next time and has its unit started.

The last time is kept as the date of a file, as systemd does it, so that a persistent timer knows what it has missed.
"""

import os
import random
from collections.abc import Callable
from pathlib import Path

from kubette.init.unit_files import timer_spec
from kubette.init.unit_files.timer_spec import Past, TimerSpec
from kubette.stdx import cluster_time
from kubette.stdx.clock import Clock

STAMPS = "/var/lib/systemd/timers"
SLEEP_S_MAX = 60.0  # the clock may be set meanwhile


class Timer:
    """Starts a unit through `trigger`. `times_of_unit` returns its last start and end, with 0 for never."""

    def __init__(
        self,
        name: str,
        spec: TimerSpec,
        clock: Clock,
        booted: float,
        trigger: Callable[[str], None],
        times_of_unit: Callable[[str], tuple[float, float, bool]],
    ) -> None:
        self.spec = spec
        self.next: float | None = None
        self._stamp = Path(STAMPS, f"stamp-{name}")
        self.last = self._read_stamp() if spec.is_persistent else 0.0
        self._clock = clock
        self._booted = booted
        self._trigger = trigger
        self._times_of_unit = times_of_unit
        self._started = 0.0
        self._handle: cluster_time.Alarm | None = None

    @property
    def sub_state(self) -> str:
        return (
            "waiting" if self.next is not None else "running" if self._times_of_unit(self.spec.unit)[2] else "elapsed"
        )

    def start(self) -> None:
        self._started = self._clock.wall()
        if self.spec.is_persistent and not self.last:
            self._write_stamp(self._started)  # what was due before the timer existed is not missed
        self.refresh()

    def stop(self) -> None:
        if self._handle is not None:
            self._handle.cancel()
        self._handle = self.next = None

    def refresh(self) -> None:
        """Look when it is due next: after a start, and when its unit has ended."""
        self.stop()
        begun, ended, is_up = self._times_of_unit(self.spec.unit)
        if is_up:
            return  # its end is the occasion to look again
        bases = {
            "OnActiveSec": self._started,
            "OnBootSec": self._booted,
            "OnStartupSec": self._booted,
            "OnUnitActiveSec": begun,
            "OnUnitInactiveSec": ended,
        }
        now = self._clock.wall()
        self.next = timer_spec.next_due(self.spec, Past(self.last, bases), now)
        if self.next is not None:
            self.next += random.uniform(0, self.spec.delay_s_max)
            self._sleep()

    def _sleep(self) -> None:
        if self.next is not None:
            left = max(0.0, self.next - self._clock.wall())
            self._handle = cluster_time.Alarm(min(left, SLEEP_S_MAX), self._wake)

    def _wake(self) -> None:
        now = self._clock.wall()
        if self.next is None or now < self.next:
            self._sleep()
            return
        self.last = now
        self.next = None
        if self.spec.is_persistent:
            self._write_stamp(now)
        self._trigger(self.spec.unit)

    def _read_stamp(self) -> float:
        try:
            return self._stamp.stat().st_mtime
        except OSError:
            return 0.0

    def _write_stamp(self, at: float) -> None:
        try:
            self._stamp.parent.mkdir(parents=True, exist_ok=True)
            self._stamp.touch()
            os.utime(self._stamp, (at, at))
        except OSError:
            return  # a full disk costs the memory of it, not the timer
