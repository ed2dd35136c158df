"""Records a running cluster's history: calls and watches of etcd and the API, surveys of its state, and faults."""

import asyncio
import contextlib
import random
import secrets
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import IO, TypeVar

from kubette.cluster import fault_journal
from kubette.cluster.errors import ClusterError
from kubette.component_base.run import StartupError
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
MACHINES_EVERY_S = 2.0

Settings = TypeVar("Settings")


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
        self._run_name = f"{AGENT}-{secrets.token_hex(3)}"
        self._servers: dict[tuple[str, object], Server] = {}
        self._zero = time.monotonic()
        self._started = SYSTEM_CLOCK.wall()

    def _now(self) -> float:
        return round(time.monotonic() - self._zero, 6)

    def _write(self, line: history.Line) -> None:
        self._file.write(history.encode(line))

    async def run(self, stop: asyncio.Event, begun: Callable[[], None]) -> None:
        self._write(history.Begin(history.FORMAT, self._site.cluster_dir.root.name, self._started))
        plan = self._plan
        workloads = {
            store: Workload(store, servers, self._write, self._now, plan.pause_s, random.Random())
            for store, servers in self._stores().items()
        }
        async with Scope() as scope:
            working = [scope.start(each.run(stop, plan.settle_s)) for each in workloads.values()]
            scope.start(self._follow_machines(workloads))
            scope.start(self._keep_looking("twins", self._survey.twins, TWINS_EVERY_S))
            scope.start(self._keep_looking("hashes", self._survey.hashes, COPIES_EVERY_S))
            scope.start(self._keep_looking("caches", self._survey.caches, COPIES_EVERY_S))
            for each in workloads.values():
                await each.has_begun.wait()
            begun()
            if plan.duration_s is not None:
                asyncio.get_running_loop().call_later(plan.duration_s, stop.set)
            await asyncio.wait(working)
        for server in self._servers.values():
            await server.close()
        self._read_site()
        await self._look_last()
        for entry in fault_journal.read(self._site.cluster_dir):
            if entry["time"] >= self._started:
                self._write(
                    history.Fault(round(entry["time"] - self._started, 3), f"{entry['event']}: {entry['command']}")
                )
        self._write(history.End(self._now()))
        self._file.flush()

    def _stores(self) -> dict[str, list[Server]]:
        """Return the present servers. A machine's name may come back with another address, so all settings count."""
        members = [self._server(EtcdServer, name, access) for name, access in self._site.members.items()]
        servers = [self._server(ApiServer, name, config) for name, config in self._site.servers.items()]
        return {history.ETCD: members, history.API: servers}

    def _server(self, make: Callable[[str, Settings, str], Server], name: str, settings: Settings) -> Server:
        key = (name, settings)
        if key not in self._servers:
            self._servers[key] = make(name, settings, self._run_name)
        return self._servers[key]

    def _read_site(self) -> None:
        # No machine has an API server during a restore, and a machine that is being added or removed lacks files.
        with contextlib.suppress(ClusterError, OSError):
            self._site = site.of(self._site.cluster_dir)
            self._survey.set_site(self._site)

    async def _follow_machines(self, workloads: Mapping[str, Workload]) -> None:
        while True:
            await asyncio.sleep(MACHINES_EVERY_S)
            self._read_site()
            with contextlib.suppress(StartupError, OSError):  # The next round finds another machine's certificate.
                for store, servers in self._stores().items():
                    workloads[store].set_servers(servers)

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
