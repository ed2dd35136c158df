"""Lets the doctor try the cluster again and again while a page is open, and keeps the result as a `Trial`.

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
from kubette.tools.ui import marks, runner
from kubette.tools.ui.problems import BUSY
from kubette.tools.ui.things import Api, Trial, Verdict
from kubette.tools.ui.world import World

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
                await self._until_outdated()
            self._world.remove("trial/", SYSTEM_CLOCK.wall())

    def _is_possible(self) -> bool:
        """A trial ends when a command takes the cluster's lock. A rollback would meet its processes, and outdate it."""
        api = self._world.things.one(Api)
        is_responding = api is not None and not api.trouble
        return self._is_watched() and is_responding and not lock.is_held(self._cluster_dir)

    async def _until_outdated(self) -> None:
        """Wait until trials are impossible, or a repair has outdated the errors of the last one or the running one."""
        healed = self._last_healing()
        had_symptoms = False
        while self._is_possible():
            has_symptoms = self._has_symptoms()
            if self._last_healing() != healed or (had_symptoms and not has_symptoms):
                return
            had_symptoms = has_symptoms
            await asyncio.sleep(LOOK_EVERY_S)

    def _last_healing(self) -> int:
        healings = (mark for mark in reversed(self._world.marks) if mark.kind == marks.HEALED)
        return next((mark.id for mark in healings if mark.about.startswith("fault/")), 0)

    def _has_symptoms(self) -> bool:
        """Return whether something other than a trial raises an alarm."""
        verdict = self._world.things.one(Verdict)
        return any(each.tried_at is None and each.level != BUSY for each in verdict.problems) if verdict else False

    async def _keep_trying(self) -> None:
        while True:
            trial = await self._try(SYSTEM_CLOCK.wall())
            self._world.put(trial, SYSTEM_CLOCK.wall(), is_counting=True)
            took_s = SYSTEM_CLOCK.wall() - trial.began
            # A large cluster gets as much rest as work. But a trial that fails has mostly waited for its timeouts.
            await asyncio.sleep(SHORT_PAUSE_S if trial.failed else max(SHORT_PAUSE_S, took_s))
            if trial.is_healthy:
                await polling.until(self._is_unsettled, PAUSE_S - SHORT_PAUSE_S, LOOK_EVERY_S)

    def _is_unsettled(self) -> bool:
        latest = self._world.marks
        return bool(latest) and SYSTEM_CLOCK.wall() - latest[-1].time < UNSETTLED_S

    async def _try(self, began: float) -> Trial:
        if await asyncio.to_thread(exam_record.is_being_sat, self._cluster_dir):
            return Trial(began=began, skipped=IN_EXAM)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(TIMEOUT_S):
                output = await runner.output_of_call(self._cluster_dir.root.name, "doctor", {})
                return self._outcome(output, began)
        return Trial(began=began, error=f"it has not ended within {TIMEOUT_S:.0f} seconds")

    def _outcome(self, output: str, began: float) -> Trial:
        try:
            # A library may have logged a line before the report, or after it.
            report, _ = json.JSONDecoder().raw_decode(output, output.index("{\n"))
        except ValueError:
            return Trial(
                began=began, error=output.strip().rpartition("\n")[2].removeprefix("error: ") or "it was killed"
            )
        return summary(report, began, self._world.things.one(Trial))


def summary(report: dict[str, Any], began: float, previous: Trial | None) -> Trial:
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
    confirmed = [need for need in failed if errors and previous and need in previous.failed]
    return Trial(began=began, errors=errors, failed=failed, confirmed=confirmed)
