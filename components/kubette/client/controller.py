"""The reconcile loop: calls `reconcile(key)` for each queued key until it succeeds (controller-runtime's Controller).

Level-triggered: a reconciler gets a key only, reads the world from caches, and says whether it wants to be called
again. One key is never reconciled twice at once; different keys are, up to `workers`.
"""

import asyncio
import traceback
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from kubette.apimachinery.meta import key as key_of
from kubette.apimachinery.status import ApiError, is_namespace_terminating
from kubette.client import informer as informers
from kubette.client.workqueue import DEFAULT_BACKOFF, WorkQueue
from kubette.component_base import logs
from kubette.component_base.monitoring.queue_metrics import QueueMetrics
from kubette.stdx import cluster_time, derived
from kubette.stdx.backoff import Backoff
from kubette.stdx.clock import SYSTEM_CLOCK, Clock
from kubette.stdx.tasks import Scope

log = logs.logger(__name__)

# The longest delay before retrying a key whose back-off was reset. An immediate retry would write during the rollback.
FORGOTTEN_RETRY_S = 1.0


@dataclass(frozen=True, slots=True)
class Result:
    """The outcome of a reconcile, which may ask for another call after some seconds."""

    requeue_after_s: float | None = None


class NotYetError(Exception):
    """A reconcile cannot do its work yet. That is no fault, and it is called again with a back-off."""


DONE = Result()
Reconcile = Callable[[str], Awaitable[Result | None]]


class Controller:
    """Owns a queue and the tasks that empty it. `run` waits for the caches, then works until cancelled.

    With `on_cluster_time`, back-off and `requeue_after_s` follow the cluster's clock.
    """

    def __init__(
        self,
        name: str,
        reconcile: Reconcile,
        caches: Iterable[informers.Informer[Any]] = (),
        workers: int = 5,
        backoff: Backoff = DEFAULT_BACKOFF,
        clock: Clock = SYSTEM_CLOCK,
        metrics: QueueMetrics | None = None,
        on_cluster_time: bool = False,
    ) -> None:
        self.name = name
        self._reconcile = reconcile
        self._caches = list(caches)
        self._workers = workers
        self._clock = clock
        self._lead_s = cluster_time.lead_s if on_cluster_time else lambda: 0.0
        self._timeout = cluster_time.timeout if on_cluster_time else asyncio.timeout
        self.queue = WorkQueue(backoff)
        self._wake = asyncio.Event()
        self._active = 0
        self._counts = {"success": 0, "error": 0}
        self._metrics = metrics
        # The time at which each key was queued, and the time at which its reconcile began.
        self._waiting: dict[str, float] = {}
        self._begun: dict[str, float] = {}
        if metrics is not None:
            self.queue.on_add = self._count_add
            metrics.follow(name, lambda: len(self.queue), self._begun)
        derived.register(self._forget_derived)

    def _forget_derived(self) -> None:
        for key in self.queue.forget_failures():
            self.enqueue_after(key, FORGOTTEN_RETRY_S)

    def _now(self) -> float:
        """Return the queue's time."""
        return self._clock.monotonic() + self._lead_s()

    def _count_add(self, key: str) -> None:
        assert self._metrics is not None
        self._metrics.adds.inc(self.name)
        self._waiting[key] = self._clock.monotonic()

    def enqueue_key(self, key: str) -> None:
        self.queue.add(key)
        self._wake.set()

    def enqueue(self, obj: Mapping[str, object]) -> None:
        """Queue the object for a reconcile."""
        self.enqueue_key(key_of(obj))

    def enqueue_after(self, key: str, delay_s: float) -> None:
        self.queue.add_after(key, delay_s, self._now())
        self._wake.set()

    def statistics(self) -> dict[str, int]:
        """Return counts for metrics and debugging."""
        return {"depth": len(self.queue), "active": self._active, **self._counts}

    async def run(self) -> None:
        """Work until cancelled; running reconciles are cancelled with it."""
        await informers.wait_synced(self._caches)
        log.v(2, "Started controller", controller=self.name)
        async with Scope() as scope:
            while True:
                self._wake.clear()
                self.queue.advance(self._now())
                while self._active < self._workers and (key := self.queue.get_nowait()) is not None:
                    self._active += 1
                    scope.start(self._process(key), f"{self.name} {key}")
                await self._wait()

    async def _wait(self) -> None:
        due = self.queue.next_due()
        if due is None:
            await self._wake.wait()
            return
        try:
            async with self._timeout(max(0.0, due - self._now())):
                await self._wake.wait()
        except TimeoutError:
            pass

    async def _process(self, key: str) -> None:
        began = self._begun[key] = self._clock.monotonic()
        if self._metrics is not None:
            self._metrics.waited.observe(began - self._waiting.pop(key, began), self.name)
        lead_s = self._lead_s()
        try:
            result = await self._reconcile(key)
        except Exception as error:
            self._counts["error"] += 1
            if self._metrics is not None:
                self._metrics.retries.inc(self.name)
            delay_s = self.queue.add_rate_limited(key, self._now())
            self._report(key, error, delay_s)
        else:
            self._counts["success"] += 1
            self.queue.forget(key)
            if result is not None and result.requeue_after_s is not None:
                self.queue.add_after(
                    key, cluster_time.less_skipped(result.requeue_after_s, self._lead_s() - lead_s), self._now()
                )
        finally:
            del self._begun[key]
            if self._metrics is not None:
                self._metrics.worked.observe(self._clock.monotonic() - began, self.name)
            self.queue.done(key)
            self._active -= 1
            self._wake.set()

    def _report(self, key: str, error: Exception, delay_s: float) -> None:
        # A conflict only means that the cache was behind, which is normal. So is a namespace that is deleted while its
        # objects are being reconciled.
        if isinstance(error, NotYetError):
            log.v(
                4, "Reconcile has to wait", controller=self.name, key=key, reason=error, retry_after_s=round(delay_s, 3)
            )
        elif isinstance(error, ApiError) and (error.code in (404, 409) or is_namespace_terminating(error)):
            log.v(2, "Reconcile met a newer object", controller=self.name, key=key, err=error)
        else:
            log.error("Unhandled Error", err=error, controller=self.name, key=key, retry_after_s=round(delay_s, 3))
            if not _is_foreseen(error):
                traceback.print_exception(error)


def _is_foreseen(error: Exception) -> bool:
    """Return whether our code raises the error on purpose, or the system does. Any other error is a bug."""
    return type(error).__module__.startswith("kubette.") or isinstance(error, OSError)
