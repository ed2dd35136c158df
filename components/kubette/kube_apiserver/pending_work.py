"""The work queue of a controller in the API server. It has a single key, because each pass looks at all objects."""

import asyncio
from collections.abc import Awaitable, Callable

from kubette.component_base.monitoring.queue_metrics import QueueMetrics
from kubette.stdx.clock import Clock


class PendingWork(asyncio.Event):
    """An event that is set while a pass is due. `name` is that of upstream's queue for the same work."""

    def __init__(self, name: str, metrics: QueueMetrics, clock: Clock) -> None:
        super().__init__()
        self._name = name
        self._metrics = metrics
        self._clock = clock
        self._due_since = 0.0
        self._begun: dict[str, float] = {}
        metrics.follow(name, self.is_set, self._begun)

    def set(self) -> None:
        if not self.is_set():
            self._metrics.adds.inc(self._name)
            self._due_since = self._clock.monotonic()
        super().set()

    async def run_when_due(self, work: Callable[[], Awaitable[None]]) -> None:
        """Wait until a pass is due, and run it. A change during the pass makes the next one due."""
        await self.wait()
        self.clear()
        began = self._begun[self._name] = self._clock.monotonic()
        self._metrics.waited.observe(began - self._due_since, self._name)
        try:
            await work()
        finally:
            self._begun.clear()
            self._metrics.worked.observe(self._clock.monotonic() - began, self._name)
