"""Lets the doctor try the cluster again and again while a page is open, and keeps the result as the thing `trial/`.

No status shows that pods cannot reach each other, or that names do not resolve. Only a trial does. Nobody has asked
for it, so it leaves the user's own programs alone (`doctor/probes/`).
"""

import asyncio
import contextlib
import json
from collections.abc import Callable
from typing import Any

from kubette.cluster.operations import lock
from kubette.machines import layout
from kubette.stdx import polling, tasks
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.lab import exam_record
from kubette.tools.ui import runner
from kubette.tools.ui.world import Thing, World

PAUSE_S = 15.0
# After a failure, and for a while after a mark on the time line, the outcome should show sooner.
SHORT_PAUSE_S = 4.0
UNSETTLED_S = 30.0
TIMEOUT_S = 120.0
LOOK_EVERY_S = 0.2
IN_EXAM = "Nothing is tried during an exam."


class Trials:
    """Runs one trial after the other. `is_watched` says whether a page is open."""

    def __init__(self, cluster_dir: layout.Layout, world: World, is_watched: Callable[[], bool]) -> None:
        self._cluster_dir = cluster_dir
        self._world = world
        self._is_watched = is_watched

    async def run(self) -> None:
        while True:
            await polling.until(self._is_possible, pause=LOOK_EVERY_S)
            async with tasks.Scope() as scope:
                scope.start(self._keep_trying())
                await polling.until(lambda: not self._is_possible(), pause=LOOK_EVERY_S)
            self._keep(None)

    def _is_possible(self) -> bool:
        """A trial ends when a command takes the cluster's lock. A rollback would meet its processes, and outdate it."""
        api = self._world.things.get("api/")
        is_responding = api is not None and not api["trouble"]
        return self._is_watched() and is_responding and not lock.is_held(self._cluster_dir)

    async def _keep_trying(self) -> None:
        while True:
            began = SYSTEM_CLOCK.wall()
            trial = {"kind": "trial", "began": began, **await self._try()}
            self._keep(trial)
            took_s = SYSTEM_CLOCK.wall() - began
            await asyncio.sleep(max(SHORT_PAUSE_S, took_s))  # A large cluster gets as much rest as work.
            if trial.get("isHealthy"):
                await polling.until(self._is_unsettled, PAUSE_S - SHORT_PAUSE_S, LOOK_EVERY_S)

    def _is_unsettled(self) -> bool:
        marks = self._world.marks
        return bool(marks) and SYSTEM_CLOCK.wall() - marks[-1]["time"] < UNSETTLED_S

    async def _try(self) -> Thing:
        if await asyncio.to_thread(exam_record.is_being_sat, self._cluster_dir):
            return {"skipped": IN_EXAM}
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(TIMEOUT_S):
                output = await runner.output_of_call(self._cluster_dir.root.name, "doctor", {})
                return self._outcome(output)
        return {"error": f"it has not ended within {TIMEOUT_S:.0f} seconds"}

    def _outcome(self, output: str) -> Thing:
        try:
            # A library may have logged a line before the report, or after it.
            report, _ = json.JSONDecoder().raw_decode(output, output.index("{\n"))
        except ValueError:
            return {"error": output.strip().rpartition("\n")[2].removeprefix("error: ") or "it was killed"}
        return summary(report, self._world.things.get("trial/", {}))

    def _keep(self, trial: Thing | None) -> None:
        self._world.put("trial/", trial, SYSTEM_CLOCK.wall(), is_counting=True)


def summary(report: dict[str, Any], previous: Thing) -> Thing:
    """Reduce the doctor's report to its number of errors, and the machines on which each kind of trial has failed.

    A trial may meet a pod that is just leaving. So a failure is confirmed only if the previous trial had it too. It
    also needs an error beside it, because the doctor excuses the timeouts of a busy computer.
    """
    failed: dict[str, list[str]] = {}
    for probe in report["probes"]:
        if probe["outcome"] == "failed":
            machines = failed.setdefault(probe["need"], [])
            if probe["machine"] and probe["machine"] not in machines:
                machines.append(probe["machine"])
    errors = sum(finding["severity"] == "error" for finding in report["findings"])
    confirmed = [need for need in failed if errors and need in previous.get("failed", ())]
    return {"errors": errors, "failed": failed, "confirmed": confirmed, "isHealthy": not errors and not failed}
