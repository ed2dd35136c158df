"""Pure: a back-off by key doubles from 10 s to 5 min, and resets after 10 min (client-go's flowcontrol)."""

from collections.abc import Sequence
from dataclasses import dataclass

from kubette.kubelet.cri.runtime_state import Container, ContainerState
from kubette.stdx import derived

INITIAL_S = 10.0
MAX_S = 300.0
REDUCED = (1.0, 60.0)  # the initial and maximum delay with ReduceDefaultCrashLoopBackOffDecay
_RESET_S = 600.0  # A lower maximum does not shorten this.


@dataclass(slots=True)
class _Entry:
    delay_s: float
    updated_at: float


class KeyedBackoff:
    """Tracks a delay for each key. `event_at` is the time of the failure, on the same clock as `now`."""

    def __init__(self, initial_s: float = INITIAL_S, max_s: float = MAX_S) -> None:
        self._initial_s = initial_s
        self._max_s = max_s
        self._entries = derived.Dict[str, _Entry]()

    def delay_s(self, key: str) -> float:
        """Return the current delay of the key, or 0 if it has none."""
        entry = self._entries.get(key)
        return entry.delay_s if entry else 0.0

    def updated_at(self, key: str) -> float:
        """Return when the last failure was counted, 0 if none was."""
        entry = self._entries.get(key)
        return entry.updated_at if entry else 0.0

    def _is_over(self, entry: _Entry, now: float) -> bool:
        """Return whether the last failure is so old that the back-off resets. Upstream collects such entries."""
        return now - entry.updated_at > _RESET_S

    def next(self, key: str, now: float) -> None:
        """Count a failure."""
        entry = self._entries.get(key)
        if entry is None or self._is_over(entry, now):
            self._entries[key] = _Entry(self._initial_s, now)
        else:
            entry.delay_s = min(entry.delay_s * 2, self._max_s)
            entry.updated_at = now

    def remaining_s(self, key: str, event_at: float, now: float) -> float:
        """Return the remaining delay, counted from the failure, or 0 if the caller may proceed."""
        entry = self._entries.get(key)
        if entry is None or self._is_over(entry, now):
            return 0.0
        return max(0.0, event_at + entry.delay_s - now)

    def remaining_since_update_s(self, key: str, now: float) -> float:
        """Return the remaining delay, counted from the last call of `next`. Image pulls use this."""
        entry = self._entries.get(key)
        return self.remaining_s(key, entry.updated_at, now) if entry else 0.0

    def follow_clock(self, key: str, now: float) -> None:
        """Move a failure that lies in the future to the present. That happens when the clock is set back."""
        if entry := self._entries.get(key):
            entry.updated_at = min(entry.updated_at, now)

    def forget(self, prefix: str) -> None:
        """Drop every key with this prefix, which is a pod's UID."""
        for key in [k for k in self._entries if k.startswith(prefix)]:
            del self._entries[key]


def restart_delay_s(
    backoff: KeyedBackoff, key: str, attempts: Sequence[Container], now: float, lead_s: float = 0.0
) -> float:
    """Return how long a container must still wait. A result of 0 lets it start, and advances the back-off.

    `attempts` are as the sync found them, newest first, and the delay counts from the last exit among them. A container
    that was just killed for a failed probe still runs in `attempts`. Its delay counts from the previous exit, so a
    container that fails its probes backs off like one that crashes.

    A third-party runtime takes its timestamps from the host's clock, which is up to `lead_s` behind. An attempt then
    seems older than the permission to start it.
    """
    ended = next((c for c in attempts if c.state is ContainerState.EXITED), None)
    if ended is None:
        return 0.0
    backoff.follow_clock(key, now)
    behind_s = min(lead_s, max(0.0, backoff.updated_at(key) - attempts[0].created_at))
    failed_at = ended.finished_at + behind_s if ended.finished_at <= now else backoff.updated_at(key)
    remaining_s = backoff.remaining_s(key, failed_at, now)
    if remaining_s <= 0:
        backoff.next(key, now)
    return remaining_s
