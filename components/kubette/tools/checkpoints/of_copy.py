"""Rolls a copy (`kubette up --from`) back in place.

The loop of `in_place.py` cannot end there. A crashing pod or a CronJob of the original reacts to every undoing. But a
copy runs no containers, so etcd holds all of its state, and even a deleted pod can come back. So this stops the
programs that react to objects, undoes the writes, and starts the programs again. etcd and the API server keep running.
"""

import asyncio
import re

from kubette.component_base.node import init_client
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.checkpoints import baseline, facts, live_cluster
from kubette.tools.key_space import mirror
from kubette.tools.key_space.keys import KeySpace

_UNITS = ("hollow-nodes.service", "kube-controller-manager.service", "kube-scheduler.service")
_OWN_PROCESS = re.compile(rf"{facts.PROCESS}(hollow-nodes|kube-controller|kube-scheduler) ")  # Linux cuts names short.
_UNIT_TIMEOUT_S = 20.0
# The API server reacts to some writes, and so may the user's own operator.
_ROUNDS_MAX = 20
_STARTING_S_MAX = 3.0


async def roll_back(
    live: live_cluster.LiveCluster, wanted: baseline.Baseline, etcd: mirror.Mirror, space: KeySpace
) -> str:
    """Return why that was impossible, or nothing if it has succeeded."""
    for machine, present in (await live.facts(etcd)).items():
        for difference in facts.differences(wanted.facts[machine], present, _is_renewed):
            return f"{difference.text} on {machine}" if machine else difference.text
    (machine,) = live.init_pids
    units = [unit for unit in _UNITS if wanted.facts[machine].get(f"unit {unit}") == "active"]
    try:
        with mirror.uninterrupted():
            try:
                await _switch(live.init_pids[machine], "StopUnit", units)
                obstacle = await _undo_writes(wanted, etcd, space)
                live.make_forget()
            finally:
                await _switch(live.init_pids[machine], "StartUnit", units)
    except (OSError, init_client.InitError) as error:
        return f"its controllers cannot be restarted: {error}"
    await _wait_started(live, etcd)
    return obstacle


def _is_renewed(thing: str) -> bool:
    return bool(_OWN_PROCESS.match(thing))


async def _switch(init_pid: int, method: str, units: list[str]) -> None:
    async with init_client.connect(f"/proc/{init_pid}/root{init_client.SOCKET_PATH}") as init:
        await asyncio.gather(*(init.call(method, _UNIT_TIMEOUT_S, name=unit, wait=True) for unit in units))


async def _undo_writes(wanted: baseline.Baseline, etcd: mirror.Mirror, space: KeySpace) -> str:
    entries = dict(wanted.entries)
    for _ in range(_ROUNDS_MAX):
        await etcd.catch_up()
        plan = space.plan(entries, etcd.entries, SYSTEM_CLOCK.host_wall())
        writes = [*plan.first, *plan.second]
        if not writes:
            return ""
        for expired in await etcd.carry_out(plan):
            del entries[expired]  # Events expire after an hour, with or without a rollback.
    return f"{space.shown(writes[0].key)} keeps changing"


async def _wait_started(live: live_cluster.LiveCluster, etcd: mirror.Mirror) -> None:
    """Give the programs the time to list their objects. A copy may never fall silent, so this has a limit."""
    timer = live_cluster.IdleTimer(live, etcd)
    deadline = SYSTEM_CLOCK.monotonic() + _STARTING_S_MAX
    while not timer.is_idle() and SYSTEM_CLOCK.monotonic() < deadline:
        await timer.tick()
