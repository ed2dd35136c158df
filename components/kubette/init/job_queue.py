"""Runs the jobs that start, stop and reload units (systemd's job.c).

A transaction (`unit_graph.plan`) becomes one job for each unit. A job runs when those that it waits for are finished.
It is finished when its unit's state says so. A unit has at most one job, and a new type cancels the old.
"""

import asyncio
from collections.abc import Callable

from kubette.init import priorities
from kubette.init.output.journal import Journal
from kubette.init.units import conditions, unit_events, unit_graph, unit_state
from kubette.init.units.jobs import Job, Jobs
from kubette.init.units.sockets import Socket
from kubette.init.units.unit import Unit
from kubette.init.units.unit_graph import RELOAD, RESTART, START, STOP
from kubette.init.units.unit_table import UnitTable
from kubette.stdx.clock import Clock


class JobQueue:
    """Runs the jobs. It calls `on_change` for a unit that it has changed, unless that unit reports this itself."""

    def __init__(
        self,
        table: UnitTable,
        jobs: Jobs,
        journal: Journal,
        on_change: Callable[[str], None],
        clock: Clock,
    ) -> None:
        self._clock = clock
        self._table = table
        self._jobs = jobs
        self._journal = journal
        self._on_change = on_change
        self._scheduled = False

    def of(self, name: str) -> Job | None:
        return self._jobs.get(name)

    def unfinished(self) -> list[Job]:
        """Return the jobs, oldest first."""
        return [job for job in self._jobs.values() if not job.outcome]

    def cancel_all_but_stops(self) -> None:
        for job in list(self._jobs.values()):
            if job.type != STOP:
                self._finish(job, "canceled")

    def install(self, transaction: unit_graph.Transaction, automatic: bool) -> Job:
        made: dict[str, Job] = {}
        for name, job_type in transaction.jobs.items():
            present = self._jobs.get(name)
            if present is not None and present.type == job_type:
                made[name] = present
                continue
            if present is not None:
                self._finish(present, "canceled")
            made[name] = self._jobs[name] = Job(name, job_type, automatic and name == transaction.anchor)
        for name, job in made.items():
            if job.running:
                continue
            job.waits.update(made[other] for other in transaction.waits.get(name, ()) if not made[other].outcome)
            for other in self._table.graph().before_it(name):
                # Ordering also applies to the jobs of earlier requests.
                earlier = self._jobs.get(other)
                if (
                    earlier is not None
                    and earlier is not job
                    and other not in made
                    and job.type != STOP
                    and earlier.running
                ):
                    job.waits.add(earlier)
            for other in transaction.needs.get(name, ()):
                if other in made:
                    made[other].needed_by.append(job)
        self._schedule()
        return made[transaction.anchor]

    def _schedule(self) -> None:
        """Run the ready jobs in the loop's next turn, because the caller may be inside a state change."""
        if not self._scheduled:
            self._scheduled = True
            asyncio.get_running_loop().call_soon(self._run_ready)

    def _run_ready(self) -> None:
        self._scheduled = False
        for job in list(self._jobs.values()):
            if not job.running and not job.outcome:
                job.waits = {other for other in job.waits if not other.outcome}
                if not job.waits:
                    job.running = True
                    self._run(job)

    def _run(self, job: Job) -> None:
        unit = self._table.units.get(job.unit)
        if unit is None:
            self._finish(job, "done" if job.type == STOP else "failed")
            return
        if job.type == RELOAD and unit.runner is not None:
            unit.runner.handle(unit_events.ReloadRequested())
        elif job.type == RESTART and unit.socket is not None and unit.socket.spec.service in self._jobs:
            self._listen(unit, unit.socket, job)  # The service restarts next, and holds the ports until then.
        elif job.type == STOP or (job.type == RESTART and unit.active_state not in ("inactive", "failed")):
            job.stopping = job.type == RESTART
            self._stop(unit)
        elif unit.active_state == "deactivating":
            job.stopping = True  # start again as soon as it is down
        else:
            self._start(unit, job)
        self.judge(job)

    def _stop(self, unit: Unit) -> None:
        if unit.runner is not None:
            unit.runner.handle(unit_events.StopRequested())
        elif unit.socket is not None and unit.is_up:
            unit.socket.stop()
            self._journal.manager(priorities.INFO, f"Closed {unit.loaded.unit.title}.", unit.name)
            self._on_change(unit.name)
        elif unit.reached:
            unit.reached = False
            if unit.timer is not None:
                unit.timer.stop()
                self._journal.manager(priorities.INFO, f"{unit.name}: Deactivated successfully.", unit.name)
            kind = "target " if unit.name.endswith(".target") else ""
            self._journal.manager(priorities.INFO, f"Stopped {kind}{unit.loaded.unit.title}.", unit.name)
            self._on_change(unit.name)

    def _start(self, unit: Unit, job: Job) -> None:
        machine = unit.runner.machine if unit.runner is not None else None
        if unit.is_up and not (machine is not None and machine.state is unit_state.SubState.AUTO_RESTART):
            return
        if not job.automatic and not all(map(self._table.is_up, unit.loaded.unit.of("Requisite"))):
            self._fail_for_dependency(job)
            return
        unmet = conditions.first_unmet(unit.loaded.unit.conditions)
        unit.condition_result = unmet is None
        unit.times.condition = self._clock.wall()
        title = unit.loaded.unit.title
        if unmet is not None:
            if unmet.is_assert:
                self._journal.manager(
                    priorities.NOTICE, f"{unit.name}: Starting requested but asserts failed.", unit.name
                )
                self._journal.manager(priorities.WARNING, f"Assertion failed for {title}.", unit.name)
            else:
                self._journal.manager(
                    priorities.INFO, f"{title} was skipped because of an unmet condition check ({unmet}).", unit.name
                )
            if machine is not None and machine.state is unit_state.SubState.AUTO_RESTART:
                assert unit.runner is not None
                unit.runner.handle(unit_events.StopRequested())
            self._finish(job, "assert" if unmet.is_assert else "skipped")
        elif unit.runner is not None:
            unit.runner.handle(unit_events.StartRequested(job.automatic))
        elif unit.socket is not None:
            self._listen(unit, unit.socket, job)
        elif unit.timer is not None and self._table.unit(unit.timer.spec.unit).loaded.load_state != "loaded":
            refusal = f"Refusing to start, unit {unit.timer.spec.unit} to trigger not loaded."
            self._journal.manager(priorities.ERR, f"{unit.name}: {refusal}", unit.name)
            self._journal.manager(priorities.ERR, f"Failed to start {title}.", unit.name)
            self._finish(job, "failed")
        else:
            unit.reached = True
            if unit.name.endswith(".target"):
                self._journal.manager(priorities.INFO, f"Reached target {title}.", unit.name)
            elif unit.timer is not None:
                unit.timer.start()
                self._journal.manager(priorities.INFO, f"Started {title}.", unit.name)
            self._on_change(unit.name)

    def _listen(self, unit: Unit, socket: Socket, job: Job) -> None:
        title = unit.loaded.unit.title
        if refusal := "" if socket.spec.accepts else self._socket_refusal(socket.spec.service):
            self._journal.manager(priorities.ERR, f"{unit.name}: {refusal}", unit.name)
        else:
            socket.start()
        if unit.is_up:
            self._journal.manager(priorities.INFO, f"Listening on {title}.", unit.name)
            self._on_change(unit.name)
        else:
            self._journal.manager(priorities.ERR, f"Failed to listen on {title}.", unit.name)
            self._finish(job, "failed")

    def _socket_refusal(self, name: str) -> str:
        service = self._table.unit(name)
        if service.loaded.load_state != "loaded":
            return f"Socket service {name} not loaded, refusing."
        if service.active_state == "active" and name not in self._jobs:
            return f"Socket service {name} already active, refusing."
        return ""

    def judge(self, job: Job) -> None:
        """Finish a running job if its unit's state says so."""
        unit = self._table.units.get(job.unit)
        if job.outcome or not job.running or unit is None:
            return
        if job.stopping:
            if unit.job_outcome(STOP):
                job.stopping = False
                self._start(unit, job)
                if self.is_in_step(unit):
                    return  # The start follows in the same turn of the loop that reported the stop.
            else:
                return
        outcome = unit.job_outcome(START if job.type == RESTART else job.type)
        if outcome:
            self._finish(job, outcome)

    def _finish(self, job: Job, outcome: str) -> None:
        if job.outcome:
            return
        job.outcome = outcome
        if self._jobs.get(job.unit) is job:
            del self._jobs[job.unit]
        if outcome not in ("done", "skipped") and job.type in (START, RESTART):
            for dependent in job.needed_by:
                if not dependent.running and not dependent.outcome:
                    self._fail_for_dependency(dependent)
        for callback in job.finished:
            callback()
        self._schedule()

    def _fail_for_dependency(self, job: Job) -> None:
        name = job.unit
        title = self._table.unit(name).loaded.unit.title
        self._journal.manager(priorities.WARNING, f"Dependency failed for {title}.", name)
        self._journal.manager(priorities.NOTICE, f"{name}: Job {name}/start failed with result 'dependency'.", name)
        self._finish(job, "dependency")

    @staticmethod
    def is_in_step(unit: Unit) -> bool:
        return unit.runner is not None and unit.runner.has_pending_events
