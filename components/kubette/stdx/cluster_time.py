"""Waits in cluster time. That is for Kubernetes' back-offs, tolerations and schedules, and never for a response.

Cluster time is real time plus a lead that only grows. An `Alarm` is a timer of the event loop that is set anew when the
clock is. A process hears of that by the clock's bell (`bell.py`).

Heartbeats stay in real time, since their senders may know nothing of this clock. So whoever judges silence by cluster
time also waits for SILENCE_S_MIN of real silence. Then no step of the clock, however long, makes a live sender look
dead.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Iterator

from kubette.stdx import bell
from kubette.stdx.clock import BELL, SYSTEM_CLOCK, Clock
from kubette.stdx.clock_setting import UNSET

SILENCE_S_MIN = 15.0  # a kubelet and an API server send a heartbeat every 10 s
HURRIED_S_MIN = 0.5  # no speed makes a wait shorter than this: loops must not spin

_alarms: set["Alarm"] = set()


def lead_s() -> float:
    """Return how far the cluster's clock is ahead of real time."""
    setting = SYSTEM_CLOCK.setting
    return 0.0 if setting is UNSET else setting.lead_at(SYSTEM_CLOCK.host_wall())


def less_skipped(delay_s: float, skipped_s: float) -> float:
    """Shorten a delay by the time that was skipped during the work that computed it. The skip may have come first, but
    waking too early is better than waking a step too late.
    """
    return max(delay_s - skipped_s, min(delay_s, HURRIED_S_MIN))


class ClusterClock:
    """A clock whose `monotonic` takes the cluster's steps and speed."""

    def __init__(self, real: Clock) -> None:
        self._real = real

    def monotonic(self) -> float:
        return self._real.monotonic() + lead_s()

    def wall(self) -> float:
        return self._real.wall()


class Alarm:
    """A callback after a delay in cluster time, like `loop.call_later`."""

    def __init__(self, seconds: float, ring: Callable[[], object]) -> None:
        self._loop = asyncio.get_running_loop()
        self._ring = ring
        self._due = self._loop.time() + lead_s() + seconds
        self._handle = self._call_in(seconds)
        _alarms.add(self)

    def cancel(self) -> None:
        self._handle.cancel()
        _alarms.discard(self)

    def set_anew(self) -> None:
        self._handle.cancel()
        self._handle = self._call_in(self._due - self._loop.time() - lead_s())

    def _call_in(self, seconds: float) -> asyncio.TimerHandle:
        real_s = max(0.0, seconds / SYSTEM_CLOCK.setting.speed, min(seconds, HURRIED_S_MIN))
        return self._loop.call_later(real_s, self._go_off)

    def _go_off(self) -> None:
        _alarms.discard(self)
        self._ring()


@contextlib.asynccontextmanager
async def timeout(seconds: float) -> AsyncIterator[None]:
    """Limit a block as `asyncio.timeout` does, but in cluster time."""
    async with asyncio.timeout(None) as limit:
        alarm = Alarm(seconds, lambda: limit.reschedule(0))
        try:
            yield
        finally:
            alarm.cancel()


async def sleep(seconds: float) -> None:
    """Sleep as `asyncio.sleep` does, but in cluster time."""
    over = asyncio.Event()
    alarm = Alarm(seconds, over.set)
    try:
        await over.wait()
    finally:
        alarm.cancel()


@contextlib.contextmanager
def followed(loop: asyncio.AbstractEventLoop) -> Iterator[None]:
    """While the block runs, this process hears when the clock is set.

    Outside a cluster there is no bell, and nothing to hear.
    """
    _alarms.clear()  # A warm-started program has inherited its parent's alarms.
    with bell.heard(loop, f"{SYSTEM_CLOCK.folder}/{BELL}", _follow_setting):
        yield


def _follow_setting() -> None:
    SYSTEM_CLOCK.forget_setting()
    for alarm in _alarms:
        alarm.set_anew()
