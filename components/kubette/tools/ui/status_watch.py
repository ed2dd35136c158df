"""Adds to the world what follows from its things and from the time: what is stale or absent, and the verdict."""

import asyncio

from kubette.machines import layout, spec
from kubette.machines.disk import clocks
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.check import processes
from kubette.tools.ui import confirmations, verdict
from kubette.tools.ui.api_watch import SHOWN, ApiWatch
from kubette.tools.ui.machine_watch import MachineWatch
from kubette.tools.ui.world import Thing, World

JUDGE_EVERY_S = 0.5
SCAN_EVERY_S = 2.0
_CHECKING = "Checking the cluster."


class StatusWatch:
    def __init__(
        self, cluster_dir: layout.Layout, cluster: spec.Cluster, world: World, api: ApiWatch, machines: MachineWatch
    ) -> None:
        self._cluster_dir = cluster_dir
        self._cluster = cluster
        self._world = world
        self._api = api
        self._machines = machines
        self._judge = verdict.Judge()

    async def run(self) -> None:
        while True:
            self._look()
            await asyncio.sleep(JUDGE_EVERY_S)

    async def scan(self) -> None:
        """Compare the pods with the machines' processes. A kubelet needs a moment, so one scan proves nothing."""
        before: dict[str, Thing] = {}
        while True:
            running = await asyncio.to_thread(processes.running, self._cluster_dir, dict(self._machines.pids))
            found = confirmations.absent(self._world.things, {(each.machine, each.pod, each.name) for each in running})
            twice = {key: thing for key, thing in found.items() if key in before and not self._has_units(key, thing)}
            self._world.replace("absent/", twice, SYSTEM_CLOCK.wall())
            before = found
            await asyncio.sleep(SCAN_EVERY_S)

    def _has_units(self, key: str, absence: Thing) -> bool:
        """Ask init too. The scan cannot recognise a container that has changed its root, as node agents do."""
        ids = self._world.things[key.replace("absent/", "pod/", 1)]["running"]
        return all(self._machines.runs_container(absence["machine"], ids[name]) for name in absence["containers"])

    def _look(self) -> None:
        world = self._world
        now = SYSTEM_CLOCK.wall()
        lead_s = round(clocks.read_for_follower(self._cluster_dir).wall_at(now) - now)
        world.put("clock/", {"kind": "clock", "lead": lead_s}, now, is_counting=True)
        world.replace("stale/", confirmations.stale(world.things, self._api.renewals, now), now)
        if self._cluster.abilities.elects_leaders:
            world.replace("expired/", confirmations.expired(self._api.renewals, now), now)
        world.put("verdict/", self._judge.judge(world.things, now, self._unknown()), now)

    def _unknown(self) -> str:
        if not all(self._world.knows(f"{resource.kind.lower()}/") for resource in SHOWN):
            return _CHECKING
        if not self._cluster.abilities.has_network:
            return ""
        return str(self._world.things.get("trial/", {"skipped": _CHECKING}).get("skipped", ""))
