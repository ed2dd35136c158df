"""Runs timer units. Each waits until it is due, and then starts its unit.

As in systemd, a file's timestamp records the last trigger, so that a persistent timer knows what it has missed.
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
            self._write_stamp(self._started)  # Times before the timer existed do not count as missed.
        self.refresh()

    def stop(self) -> None:
        if self._handle is not None:
            self._handle.cancel()
        self._handle = self.next = None

    def refresh(self) -> None:
        """Compute when the timer is due next. This is called after a start, and when its unit has ended."""
        self.stop()
        begun, ended, is_up = self._times_of_unit(self.spec.unit)
        if is_up:
            return  # This is called again when the unit ends.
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
            return  # On a full disk, the timestamp is lost but the timer keeps running.
