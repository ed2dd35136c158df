"""Decides in which order the workers of a parallel run take the batches of tests.

A cluster needs much CPU time at once, and too many clusters make each other's tests time out. But a test with a cluster
also waits a lot. So one worker starts no clusters, and fills the idle time with the other tests.
"""

import functools
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

import pytest
from xdist.scheduler import LoadScopeScheduling
from xdist.workermanage import WorkerController

from harness.session.batches import Needs
from harness.session.isolation import CONNECTED_WORKER

_LONG_TEST_S = 10.0


class Batch(NamedTuple):
    name: str
    cost_s: float = 0.0
    test_count: int = 2
    starts_clusters: bool = False
    shared_style: str | None = None
    is_online: bool = False


def batches_of(plan: Mapping[str, Needs], costs: Mapping[str, float]) -> dict[str, Batch]:
    """A batch needs whatever one of its tests needs."""
    counts = Counter(needs.batch for needs in plan.values())
    found = {name: Batch(name, costs.get(name, 0.0), count) for name, count in counts.items()}
    for needs in plan.values():
        batch = found[needs.batch]
        found[needs.batch] = batch._replace(
            starts_clusters=batch.starts_clusters or needs.starts_clusters,
            shared_style=batch.shared_style or needs.shared_style,
            is_online=batch.is_online or needs.is_online,
        )
    return found


def next_batch(offered: Sequence[Batch], last: Batch | None) -> Batch:
    """Return the batch that a worker takes after `last`."""
    if last and last.shared_style:
        on_its_cluster = [batch for batch in offered if batch.shared_style == last.shared_style]
        if on_its_cluster:
            return on_its_cluster[0]
    if last and last.test_count == 1 and last.cost_s > _LONG_TEST_S:
        # A worker begins a test only when it knows the next one. So whatever it takes now has to wait for minutes.
        return min(offered, key=lambda batch: (batch.starts_clusters, batch.test_count == 1, batch.cost_s))
    # Only some workers may start clusters, and the cheap batches are kept to let all workers finish together.
    return max(offered, key=lambda batch: (batch.starts_clusters, batch.cost_s))


class Scheduler(LoadScopeScheduling):
    """Hands out whole batches, as `next_batch` chooses them. `read_plan` works once a worker has collected."""

    def __init__(
        self, config: pytest.Config, log: Any, read_plan: Callable[[], Mapping[str, Needs]], costs: Mapping[str, float]
    ) -> None:
        super().__init__(config, log)
        self._plan = functools.cache(read_plan)
        self._costs = costs
        self._last: dict[WorkerController, Batch] = {}

    @functools.cached_property
    def _batches(self) -> dict[str, Batch]:
        return batches_of(self._plan(), self._costs)

    def _split_scope(self, nodeid: str) -> str:
        return self._plan()[nodeid].batch

    def _reschedule(self, node: WorkerController) -> None:
        """Give a worker more only when it needs the next test. The base class lets it hoard two batches."""
        if self._pending_of(self.assigned_work[node]) <= 1:
            super()._reschedule(node)

    def _assign_work_unit(self, node: WorkerController) -> None:
        offered = self._offered_to(node)
        if not offered:
            node.shutdown()
            return
        chosen = next_batch(offered, self._last.get(node))
        self._last[node] = chosen
        self.workqueue.move_to_end(chosen.name, last=False)  # The base class takes the first batch.
        super()._assign_work_unit(node)

    def _offered_to(self, node: WorkerController) -> list[Batch]:
        offered = [self._batches[name] for name in self.workqueue]
        if node is self._spared_worker():
            offered = [batch for batch in offered if not batch.starts_clusters]
        connected = [one for one in self.nodes if one.gateway.id == CONNECTED_WORKER]
        if connected and node not in connected:
            offered = [batch for batch in offered if not batch.is_online]
        return offered

    def _spared_worker(self) -> WorkerController | None:
        """Return the worker that starts no clusters. There is one only while all the others are there to do that."""
        if not len(self.nodes) == self.numnodes > 1:
            return None
        return max(self.nodes, key=lambda node: node.gateway.id)
