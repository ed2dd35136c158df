"""Scrapes kubelets through the API server. It does so only on demand, so an idle cluster pays nothing."""

import asyncio
from collections.abc import Collection
from dataclasses import dataclass, field

from kubette.client import resources
from kubette.client.rest import FAILURES, Client
from kubette.component_base import error_text, logs
from kubette.machines.gateway.resource_metrics import usage
from kubette.machines.gateway.resource_metrics.usage import Reading, Usage
from kubette.stdx import cluster_time, tasks
from kubette.stdx.clock import Clock

log = logs.logger(__name__)

FRESH_S = 5.0  # A result is cached for this long, even a failure.
# A reading older than the maximum says little about the present, so two new ones are taken.
WINDOW_S_MIN = 1.0
WINDOW_S_MAX = 50.0
NODES_AT_ONCE = 32  # each costs the API server two connections
TIMEOUT_S = 5.0
# metrics-server responds from memory, so a dead node never holds up its clients. Here it does for this long at most,
# once another node has responded.
_STRAGGLER_S = 2.5


@dataclass(slots=True)
class _Node:
    turn: asyncio.Lock = field(default_factory=asyncio.Lock)
    fresh_until: float = float("-inf")
    reading: Reading | None = None
    usage: Usage | None = None


class Scraper:
    def __init__(self, client: Client, clock: Clock) -> None:
        self._client = client
        self._clock = clock
        self._nodes: dict[str, _Node] = {}
        self._asking = asyncio.Semaphore(NODES_AT_ONCE)

    async def usage(self, names: Collection[str]) -> dict[str, Usage]:
        """Return the usage of those of the nodes that respond."""
        oldest = self._clock.monotonic() - WINDOW_S_MAX
        self._nodes = {
            name: node for name, node in self._nodes.items() if node.turn.locked() or node.fresh_until > oldest
        }
        async with tasks.Scope() as scope:
            scrapes = {name: scope.start(self._usage_of(name)) for name in names}
            await _wait_for_most(set(scrapes.values()))
            return {name: one for name, task in scrapes.items() if task.done() and (one := task.result()) is not None}

    async def _usage_of(self, name: str) -> Usage | None:
        node = self._nodes.setdefault(name, _Node())
        async with node.turn:
            if self._clock.monotonic() >= node.fresh_until:
                try:
                    node.usage = await self._measure(name, node)
                except (*FAILURES, TimeoutError, KeyError) as error:
                    log.error("Failed to scrape node", err=error_text.of_document(error), node=name)
                    node.reading = node.usage = None
                node.fresh_until = self._clock.monotonic() + FRESH_S
            return node.usage

    async def _measure(self, name: str, node: _Node) -> Usage:
        first = node.reading
        last = await self._read(name)
        if first is None or last.at - first.at > WINDOW_S_MAX:
            await asyncio.sleep(WINDOW_S_MIN)
            first = last
            last = await self._read(name)
        node.reading = last
        return usage.between(first, last)

    async def _read(self, name: str) -> Reading:
        async with self._asking, asyncio.timeout(TIMEOUT_S):
            summary = await self._client.request(
                "GET", resources.NODES.path("", name, "proxy/stats/summary"), {"only_cpu_and_memory": "true"}
            )
        return Reading(self._clock.monotonic(), summary, cluster_time.lead_s())


async def _wait_for_most(pending: set[asyncio.Task[Usage | None]]) -> None:
    timeout_s = None
    while pending:
        done, pending = await asyncio.wait(pending, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
        if not done:
            return
        timeout_s = _STRAGGLER_S
