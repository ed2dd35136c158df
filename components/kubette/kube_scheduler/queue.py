"""Pure: pods waiting to be scheduled: active (by priority and age), backing off, and unschedulable until something
changes.

Counterpart upstream: pkg/scheduler/backend/queue. Given `now` in seconds; `next_due` says when `advance` has work
again.
"""

import heapq
import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from kubette.apimachinery import k8s
from kubette.apimachinery.meta import key as key_of
from kubette.kube_scheduler.node_info import has_pod_affinity, priority

INITIAL_BACKOFF_S = 1.0
MAX_BACKOFF_S = 10.0
UNSCHEDULABLE_MAX_S = 300.0  # a pod is tried again after this time even if nothing seems to have changed


@dataclass(slots=True)
class Waiting:
    """One pod and its history of attempts."""

    pod: k8s.Pod
    since: float
    attempts: int = 0
    failed_at: float = 0.0


@dataclass(slots=True)
class SchedulingQueue:
    """Holds the active, backing-off and unschedulable pods, and counts the gated ones. `pop` takes an active pod."""

    initial_backoff_s: float = INITIAL_BACKOFF_S
    max_backoff_s: float = MAX_BACKOFF_S
    _known: dict[str, Waiting] = field(default_factory=dict)
    _active: list[tuple[int, float, int, str]] = field(default_factory=list)
    _active_keys: set[str] = field(default_factory=set)
    _backoff: dict[str, float] = field(default_factory=dict)  # key -> when it may be tried
    _unschedulable: dict[str, float] = field(default_factory=dict)  # key -> since when
    # pods being tried, if nothing has changed since their attempt began
    _in_flight: set[str] = field(default_factory=set)
    _watching_pods: set[str] = field(default_factory=set)  # tried, and another pod's arrival may let them fit
    _due: float = math.inf  # Nothing is due before this time.
    _gated: set[str] = field(default_factory=set)
    _sequence: int = 0
    # Is told of each pod that enters a queue, with upstream's names for the event and the queue.
    on_entry: Callable[[str, str], None] = lambda _event, _queue: None

    def add(self, pod: k8s.Pod, now: float) -> None:
        """Queue a new pod that has no node."""
        key = key_of(pod)
        event = "UnschedulablePodUpdate" if key in self._gated else "UnschedulablePodAdd"
        self._gated.discard(key)
        self._known[key] = Waiting(pod, now)
        self._activate(key, event)

    def update(self, pod: k8s.Pod, now: float) -> None:
        """Update a waiting pod. Retry it if its spec or labels have changed, because it may fit now."""
        key = key_of(pod)
        waiting = self._known.get(key)
        if waiting is None:
            self.add(pod, now)
            return
        old = waiting.pod
        waiting.pod = pod
        changed = old["spec"] != pod["spec"] or old["metadata"].get("labels") != pod["metadata"].get("labels")
        if changed:
            self._move([key], now, "UnschedulablePodUpdate")

    def delete(self, key: str) -> None:
        self._known.pop(key, None)
        for subqueue in (self._backoff, self._unschedulable):
            subqueue.pop(key, None)
        for keys in (self._active_keys, self._gated, self._in_flight, self._watching_pods):
            keys.discard(key)

    def forget_attempts(self) -> None:
        """Let the back-off of every waiting pod begin anew."""
        for waiting in self._known.values():
            waiting.attempts = min(waiting.attempts, 1)

    def gate(self, key: str) -> None:
        """Keep a pod out of the queue until its scheduling gates are removed."""
        self.delete(key)
        self._gated.add(key)

    def _activate(self, key: str, event: str) -> None:
        if key in self._active_keys:
            return
        self._backoff.pop(key, None)
        self._unschedulable.pop(key, None)
        self._active_keys.add(key)
        self.on_entry(event, "active")
        self._sequence += 1
        waiting = self._known[key]
        heapq.heappush(self._active, (-priority(waiting.pod), waiting.since, self._sequence, key))

    def pop_nowait(self) -> Waiting | None:
        """Return the most important pod, or None; it is in flight until `done` or `failed`."""
        while self._active:
            *_, key = heapq.heappop(self._active)
            if key in self._active_keys and key in self._known:
                self._active_keys.discard(key)
                self._in_flight.add(key)
                waiting = self._known[key]
                waiting.attempts += 1
                if has_pod_affinity(waiting.pod) or waiting.pod["spec"].get("topologySpreadConstraints"):
                    self._watching_pods.add(key)
                return waiting
        return None

    def holds(self, waiting: Waiting) -> bool:
        """Return whether this same pod is still waiting for a node."""
        return self._known.get(key_of(waiting.pod)) is waiting

    def done(self, key: str) -> None:
        """Forget a pod that was bound or deleted."""
        self.delete(key)

    def failed(self, key: str, now: float, *, error: bool = False) -> None:
        """Put back a pod that got no node. After an error, or a change during its attempt, it only backs off."""
        changed = key not in self._in_flight
        self._in_flight.discard(key)
        waiting = self._known.get(key)
        if waiting is None:
            return
        waiting.failed_at = now
        if error or changed:
            self._back_off(key, now, "ScheduleAttemptFailure")
        else:
            self.on_entry("ScheduleAttemptFailure", "unschedulable")
            self._unschedulable[key] = now
            self._due = min(self._due, now + UNSCHEDULABLE_MAX_S)

    def move_all(self, now: float, event: str = "ForceActivate") -> None:
        """Retry the unschedulable pods after a change in the cluster that may let them fit."""
        self._move([*self._unschedulable, *self._in_flight], now, event)

    def pod_arrived(self, now: float) -> None:
        """Retry the pods whose placement depends on other pods, after a pod has got a node or new labels."""
        self._move(self._watching_pods, now, "AssignedPodAdd")
        self._watching_pods.clear()

    def _move(self, keys: Iterable[str], now: float, event: str) -> None:
        for key in keys:
            self._in_flight.discard(key)
            if self._unschedulable.pop(key, None) is not None:
                self._back_off(key, now, event)

    def _back_off(self, key: str, now: float, event: str) -> None:
        waiting = self._known[key]
        doublings = min(max(0, waiting.attempts - 1), 64)
        due = waiting.failed_at + min(self.max_backoff_s, self.initial_backoff_s * 2.0**doublings)
        if due <= now:
            self._activate(key, event)
        else:
            self.on_entry(event, "backoff")
            self._backoff[key] = due
            self._due = min(self._due, due)

    def advance(self, now: float) -> None:
        """Activate the pods whose back-off is over, and those that have been unschedulable for too long."""
        if now < self._due:
            return
        self._due = math.inf
        for key, due in [
            *self._backoff.items(),
            *((key, since + UNSCHEDULABLE_MAX_S) for key, since in self._unschedulable.items()),
        ]:
            if due <= now:
                self._activate(key, "BackoffComplete" if key in self._backoff else "UnschedulableTimeout")
            else:
                self._due = min(self._due, due)

    def next_due(self) -> float | None:
        """Return when `advance` may have something to do, or None if nothing waits for time."""
        return self._due if self._backoff or self._unschedulable else None

    def pending(self) -> dict[str, int]:
        """Count the pods in each queue, for the metric scheduler_pending_pods."""
        return {
            "active": len(self._active_keys),
            "backoff": len(self._backoff),
            "gated": len(self._gated),
            "unschedulable": len(self._unschedulable),
        }
