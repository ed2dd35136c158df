"""Adds to the world what follows from its things and from the time: what is stale or absent, and the verdict."""

import asyncio

from kubette.machines import layout, spec
from kubette.machines.disk import clocks
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.check import processes
from kubette.tools.ui import confirmations, verdict
from kubette.tools.ui.api_watch import SHOWN, ApiWatch
from kubette.tools.ui.evictions import EvictionLog
from kubette.tools.ui.machine_watch import MachineWatch
from kubette.tools.ui.things import Absent, Clock, Expired, Pod, Stale, Trial
from kubette.tools.ui.world import World

JUDGE_EVERY_S = 0.5
SCAN_EVERY_S = 2.0
_CHECKING = "Checking the cluster."


class StatusWatch:
    def __init__(
        self,
        cluster_dir: layout.Layout,
        cluster: spec.Cluster,
        world: World,
        watches: tuple[ApiWatch, MachineWatch],
        evictions: EvictionLog,
    ) -> None:
        self._cluster_dir = cluster_dir
        self._cluster = cluster
        self._world = world
        self._api, self._machines = watches
        self._evictions = evictions
        self._judge = verdict.Judge()

    async def run(self) -> None:
        while True:
            self._look()
            self._evictions.forget_outside_drains()
            await asyncio.sleep(JUDGE_EVERY_S)

    async def scan(self) -> None:
        """Compare the pods with the machines' processes. A kubelet needs a moment, so one scan proves nothing."""
        before: set[str] = set()
        while True:
            running = await asyncio.to_thread(processes.running, self._cluster_dir, dict(self._machines.pids))
            containers = {(each.machine, each.pod, each.name) for each in running}
            found = list(confirmations.absent(self._world.things, containers))
            twice = [each for each in found if each.key in before and not self._has_units(each)]
            self._world.replace(Absent, twice, SYSTEM_CLOCK.wall())
            before = {each.key for each in found}
            await asyncio.sleep(SCAN_EVERY_S)

    def _has_units(self, absence: Absent) -> bool:
        """Ask init too. The scan cannot recognise a container that has changed its root, as node agents do."""
        pod = self._world.things.one(Pod, absence.path)
        assert pod is not None, absence
        return all(self._machines.runs_container(absence.machine, pod.running[name]) for name in absence.containers)

    def _look(self) -> None:
        world = self._world
        now = SYSTEM_CLOCK.wall()
        lead_s = round(clocks.read_for_follower(self._cluster_dir).wall_at(now) - now)
        world.put(Clock(lead=lead_s), now, is_counting=True)
        world.replace(Stale, confirmations.stale(world.things, self._api.renewals, now), now)
        if self._cluster.abilities.elects_leaders:
            world.replace(Expired, confirmations.expired(self._api.renewals, now), now)
        world.put(self._judge.judge(world.things, now, self._unknown()), now)

    def _unknown(self) -> str:
        if not all(map(self._world.knows, SHOWN.values())):
            return _CHECKING
        if not self._cluster.abilities.has_network:
            return ""
        trial = self._world.things.one(Trial)
        return trial.skipped if trial else _CHECKING
