"""Records a running cluster's history: calls and watches of etcd and the API, surveys of its state, and faults."""

import asyncio
import contextlib
import random
import secrets
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import IO

from kubette.cluster import fault_journal
from kubette.machines import layout
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope
from kubette.tools.check import history, site, survey
from kubette.tools.check.api_server import AGENT, ApiServer
from kubette.tools.check.etcd_server import EtcdServer
from kubette.tools.check.servers import Server
from kubette.tools.check.workload import Workload

TWINS_EVERY_S = 1.0
COPIES_EVERY_S = 60.0


@dataclass(frozen=True, slots=True)
class Plan:
    """Without a duration, the check runs until it is stopped. `pause_s` is a client's mean pause between calls."""

    duration_s: float | None
    settle_s: float = 30.0
    pause_s: float = 0.05


@contextlib.contextmanager
def recording(cluster_dir: layout.Layout, plan: Plan, file: IO[str]) -> Iterator[site.Errand]:
    """Run the clients during the block. Afterwards `file` has the whole history. Raises CommandError."""
    with site.at_switch(cluster_dir, _Recorder(site.of(cluster_dir), plan, file).run) as errand:
        errand.wait_begun()
        yield errand


class _Recorder:
    def __init__(self, where: site.Site, plan: Plan, file: IO[str]) -> None:
        self._site = where
        self._plan = plan
        self._file = file
        self._survey = survey.Survey(where)
        self._zero = time.monotonic()
        self._started = SYSTEM_CLOCK.wall()

    def _now(self) -> float:
        return round(time.monotonic() - self._zero, 6)

    def _write(self, line: history.Line) -> None:
        self._file.write(history.encode(line))

    async def run(self, stop: asyncio.Event, begun: Callable[[], None]) -> None:
        self._write(history.Begin(history.FORMAT, self._site.cluster_dir.root.name, self._started))
        run = f"{AGENT}-{secrets.token_hex(3)}"
        plan = self._plan
        stores: dict[str, list[Server]] = {
            history.ETCD: [EtcdServer(name, access, run) for name, access in self._site.members.items()],
            history.API: [ApiServer(name, config, run) for name, config in self._site.servers.items()],
        }
        workloads = [
            Workload(store, servers, self._write, self._now, plan.pause_s, random.Random())
            for store, servers in stores.items()
        ]
        async with Scope() as scope:
            working = [scope.start(each.run(stop, plan.settle_s)) for each in workloads]
            scope.start(self._keep_looking("twins", self._survey.twins, TWINS_EVERY_S))
            scope.start(self._keep_looking("hashes", self._survey.hashes, COPIES_EVERY_S))
            scope.start(self._keep_looking("caches", self._survey.caches, COPIES_EVERY_S))
            for each in workloads:
                await each.has_begun.wait()
            begun()
            if plan.duration_s is not None:
                asyncio.get_running_loop().call_later(plan.duration_s, stop.set)
            await asyncio.wait(working)
        for server in (server for servers in stores.values() for server in servers):
            await server.close()
        await self._look_last()
        for entry in fault_journal.read(self._site.cluster_dir):
            if entry["time"] >= self._started:
                self._write(
                    history.Fault(round(entry["time"] - self._started, 3), f"{entry['event']}: {entry['command']}")
                )
        self._write(history.End(self._now()))
        self._file.flush()

    async def _keep_looking(self, promise: str, eye: survey.Eye, every_s: float) -> None:
        told: set[str] = set()
        while True:
            await asyncio.sleep(every_s)
            sight = await eye()
            if not told.issuperset(sight.wrong):
                told.update(sight.wrong)
                self._write(survey.noted(promise, self._now(), sight))

    async def _look_last(self) -> None:
        async def look(promise: str, eye: survey.Eye, may_pass: bool) -> None:
            sight = await survey.settled(eye, self._plan.settle_s, may_pass, self._now)
            self._write(survey.noted(promise, self._now(), sight))

        eyes = self._survey
        await asyncio.gather(
            look("hashes", eyes.hashes, may_pass=False),
            look("caches", eyes.caches, may_pass=False),
            look("twins", eyes.twins, may_pass=False),
            look("orphans", eyes.orphans, may_pass=True),
            look("rules", eyes.rules, may_pass=True),
            look("leftovers", eyes.leftovers, may_pass=True),
        )
        await look("logs", lambda: eyes.logs(self._now()), may_pass=False)
