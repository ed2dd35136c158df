"""Connects init's parts, reacts to the changes of units, and boots and shuts down the machine (systemd's manager.c).

A request becomes a transaction (`unit_graph.plan`), which `job_queue.py` carries out. Everything happens in callbacks
of one loop, so no state is ever seen half changed.
"""

import asyncio
import os
import signal
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from kubette.init import priorities
from kubette.init.children import Children
from kubette.init.execution import processes
from kubette.init.job_queue import JobQueue
from kubette.init.method_error import MethodError
from kubette.init.output.journal import Journal
from kubette.init.output.kernel_log import KernelLog
from kubette.init.unit_files.loader import Loader
from kubette.init.units import unit_events, unit_graph
from kubette.init.units.jobs import Job, Jobs
from kubette.init.units.service_runner import ExecSettings, ServiceContext, ServiceRunner
from kubette.init.units.shutdown import Shutdown
from kubette.init.units.sockets import Sockets
from kubette.init.units.transient_files import TransientFiles
from kubette.init.units.unit import Unit
from kubette.init.units.unit_graph import RELOAD, START, STOP, TransactionError
from kubette.init.units.unit_table import UnitTable
from kubette.stdx import control_groups
from kubette.stdx.clock import Clock


@dataclass(frozen=True, slots=True, eq=False)
class Inhibitor:
    """Delays a shutdown for at most `delay_s`, like logind's `delay` mode. `tell` announces the shutdown."""

    who: str
    delay_s: float
    tell: Callable[[], None]


class Manager:
    """Builds the table of units and the queue of jobs, and decides what follows from a request or an event."""

    def __init__(
        self,
        clock: Clock,
        journal: Journal,
        loader: Loader,
        cgroup_root: Path | None,
        known_programs: Mapping[str, str],
    ) -> None:
        self.clock = clock
        self.journal = journal
        self.loader = loader
        self.listeners: list[Callable[[str, Unit], None]] = []
        self.inhibitors: list[Inhibitor] = []
        self.boot_finished = asyncio.Event()
        self.asked_down = asyncio.Event()
        self._down = asyncio.Event()
        self._preparing = ""  # This is the verb of a shutdown that waits for the inhibitors.
        self._shutdown = Shutdown(clock)
        self._stops_with_cluster = False
        self._settings = ExecSettings(cgroup_root, control_groups.Tree.of_machine(), known_programs)
        self.kernel_log = KernelLog(journal, self._settings.controlled)
        self._children = Children[ServiceRunner](self._child_killed)
        self._jobs = Jobs()
        services = ServiceContext(
            clock,
            journal,
            self._settings,
            self._children,
            Sockets(),
            self._jobs,
            self._shutdown,
            on_change=self.changed,
            on_restart_due=self.restart_due,
        )
        self.table = UnitTable(loader, services, self.activate, self._trigger)
        self._queue = JobQueue(self.table, self._jobs, journal, self.changed, clock)
        self.transient_files = TransientFiles(self.table, self._jobs)

    @property
    def booted(self) -> bool:
        return self.boot_finished.is_set()

    @property
    def going_down(self) -> str:
        return self._shutdown.going_down

    @property
    def base_environment(self) -> dict[str, str]:
        return self._settings.base_environment

    @base_environment.setter
    def base_environment(self, variables: dict[str, str]) -> None:
        self._settings.base_environment = variables

    def activate(self, name: str, finished: Callable[[], None]) -> None:
        self.enqueue(name, START).finished.append(finished)

    def _trigger(self, name: str) -> None:
        """Start the unit of a timer that is due."""
        try:
            self.activate(name, lambda: self.table.refresh_timers(name))
        except MethodError as error:
            self.journal.manager(priorities.WARNING, f"Failed to queue unit startup job of {name}: {error}")
            self.table.refresh_timers(name)

    async def run_job(self, name: str, job_type: str, wait: bool = True) -> str:
        """Enqueue a job and wait for its outcome. Raises MethodError when it is refused."""
        job = self.enqueue(name, job_type)
        if not wait:
            return "done"
        if job.outcome:
            return job.outcome
        finished = asyncio.Event()
        job.finished.append(finished.set)
        await finished.wait()
        return job.outcome

    def enqueue(self, name: str, job_type: str, automatic: bool = False) -> Job:
        """Create the transaction's jobs, and return the one for `name`. Raises MethodError."""
        if self.going_down and job_type != STOP:
            raise MethodError("ShuttingDown", f"Failed to {job_type} {name}: the machine is going down.")
        unit = self.table.unit(name)
        self._refuse_unusable(unit, job_type)
        try:
            transaction = unit_graph.plan(self.table.graph(), unit.name, job_type, self._counts_as_up(job_type))
        except TransactionError as error:
            raise MethodError(error.name, error.message) from None
        for message in transaction.messages:
            self.journal.manager(priorities.WARNING, message, unit.name)
        return self._queue.install(transaction, automatic)

    def _counts_as_up(self, job_type: str) -> Callable[[str], bool]:
        if job_type == STOP:
            return self.table.is_up
        return lambda name: self.table.is_up(name) and not self._is_leaving(name)

    def _is_leaving(self, name: str) -> bool:
        job = self._queue.of(name)
        return job is not None and job.type == STOP

    @staticmethod
    def _refuse_unusable(unit: Unit, job_type: str) -> None:
        loaded = unit.loaded
        if job_type == STOP:
            if loaded.load_state == "not-found" and unit.active_state == "inactive":
                raise MethodError("NoSuchUnit", f"Unit {unit.name} not loaded.")
            return
        if loaded.load_state != "loaded":
            raise MethodError(*loaded.refusal)
        if job_type == RELOAD and unit.runner is not None and not unit.runner.spec.commands.get("ExecReload"):
            raise MethodError("JobTypeNotApplicable", f"Job type reload is not applicable for unit {unit.name}.")
        if job_type == RELOAD and not unit.is_up:
            raise MethodError("UnitInactive", f"{unit.name} is not active, cannot reload.")

    def changed(self, name: str) -> None:
        unit = self.table.units.get(name)
        if unit is None:
            return
        if unit.note_change(self.clock.wall()) and unit.active_state in ("inactive", "failed"):
            self._after_end(unit)
        job = self._queue.of(name)
        if job is not None and unit.runner is not None and not self._queue.is_in_step(unit):
            self._queue.judge(job)
        for listener in list(self.listeners):
            listener("UnitChanged", unit)
        if unit.runner is not None and not self._queue.is_in_step(unit):
            self._tell_sockets(unit, unit.runner)
        self.transient_files.collect_soon()
        if self.going_down:
            self._check_down()

    def _tell_sockets(self, unit: Unit, runner: ServiceRunner) -> None:
        # The service's own result names its first failure, and not the limit that the failures have led to.
        result = "start-limit-hit" if runner.machine.limit.is_hit else runner.machine.result
        for socket in list(self.table.sockets.values()):
            if unit.name in socket.connections and unit.active_state == "inactive":
                self.table.remove(unit)  # Each connection has a unit of its own, which is never used again.
            socket.service_changed(unit.name, result)

    def _after_end(self, unit: Unit) -> None:
        """Stop the units that are bound to an ended one, and start its OnFailure=."""
        if self.going_down:
            return
        self.table.refresh_timers(unit.name)
        for other in self.table.graph().that_name(unit.name, ("BindsTo",)):
            if self.table.is_up(other) and not self._is_leaving(other):
                self.enqueue(other, STOP)
        if unit.active_state == "failed":
            for other in unit.loaded.unit.of("OnFailure"):
                self.journal.manager(priorities.INFO, f"{unit.name}: Triggering OnFailure= dependencies.", unit.name)
                try:
                    self.enqueue(other, START)
                except MethodError as error:
                    self.journal.manager(
                        priorities.WARNING, f"{unit.name}: Failed to enqueue OnFailure= job: {error}", unit.name
                    )

    def jobs(self) -> list[Job]:
        return self._queue.unfinished()

    def restart_due(self, name: str) -> None:
        """Restart a service whose RestartSec= has passed."""
        unit = self.table.units.get(name)
        if unit is None or unit.runner is None or self.going_down:
            return
        try:
            self.enqueue(name, START, automatic=True)
        except MethodError as error:
            unit.runner.handle(unit_events.SpawnFailed(unit_events.MAIN, f"Failed to schedule restart job: {error}"))
            return
        machine = unit.runner.machine
        machine.n_restarts += 1
        self.journal.manager(
            priorities.INFO, f"{name}: Scheduled restart job, restart counter is at {machine.n_restarts}.", name
        )
        self.journal.manager(priorities.INFO, f"Stopped {unit.loaded.unit.title}.", name)

    def reap(self, read_messages: Callable[[], None] = lambda: None) -> None:
        """Handle SIGCHLD. Reap every dead child, including the machine's orphans, and notify the affected units."""
        if self._children.maybe_reap(read_messages):
            for unit in list(self.table.units.values()):
                if unit.runner is not None:
                    unit.runner.something_died()

    def exit_code_of(self, pid: int) -> asyncio.Future[int]:
        """Return the future exit code of a child of no unit. Call this right after the fork, before any `await`."""
        return self._children.exit_code_of(pid)

    def _child_killed(self, pid: int) -> None:
        runner = self.unit_of_pid(pid)
        if runner is not None and runner.has_sent_sigkill:
            return
        if cgroups := processes.cgroup_names(pid):
            self.kernel_log.report_if_out_of_memory(pid, processes.name_of(pid), cgroups[0])

    def unit_of_pid(self, pid: int) -> ServiceRunner | None:
        """Return the service that a process belongs to, such as the sender of a notification."""
        for name in processes.cgroup_names(pid) if self._settings.cgroup_root else ():
            if (unit := self.table.units.get(name)) and unit.runner is not None:
                return unit.runner
        if runner := self._children.owner_of_ancestor(pid):
            return runner
        invocation = processes.environment_value(pid, "INVOCATION_ID")
        runners = (unit.runner for unit in self.table.units.values() if unit.runner is not None)
        return next((runner for runner in runners if invocation and runner.invocation_id == invocation), None)

    def unit_name_of_pid(self, pid: int) -> str:
        runner = self.unit_of_pid(pid)
        return runner.name if runner is not None else ""

    def reset_failed(self, name: str) -> None:
        """Forget a failure; a stopped transient unit is forgotten altogether. Raises MethodError."""
        unit = self.table.find(name)
        if unit is None:
            raise MethodError("NoSuchUnit", f"Unit {name} not loaded.")
        if unit.runner is not None:
            unit.runner.machine.reset_failed()
        if unit.socket is not None:
            unit.socket.result = "success"
        if unit.transient and unit.active_state in ("inactive", "failed"):
            if unit.runner is not None:
                unit.runner.close()
            self.table.remove(unit)
            for listener in list(self.listeners):
                listener("UnitRemoved", unit)
            return
        self.changed(unit.name)

    async def boot(self) -> None:
        """Start default.target, and wait until it is reached."""
        default = self.loader.resolve("default.target")
        try:
            await self.run_job(default, START)
        except MethodError as error:
            self.journal.manager(priorities.ERR, f"Failed to start {default}: {error}")
        self.boot_finished.set()
        self.journal.manager(priorities.INFO, "Startup finished.")

    def system_state(self) -> str:
        """Return the state that `systemctl is-system-running` shows."""
        if self.going_down or self._preparing:
            return "stopping"
        if not self.booted:
            return "starting"
        return "degraded" if any(unit.active_state == "failed" for unit in self.table.units.values()) else "running"

    def begin_shutdown(self, verb: str, force: bool = False, with_cluster: bool = False) -> None:
        """Wait for the inhibitors, and stop all units in reverse order. With `force`, `wait_down` ends at once.

        `with_cluster` says that all other machines are going down too.
        """
        if self.going_down:
            return
        self._stops_with_cluster |= with_cluster
        if self.inhibitors and not force:
            if not self._preparing:
                self._preparing = verb
                longest_s = max(one.delay_s for one in self.inhibitors)
                names = ", ".join(one.who for one in self.inhibitors)
                self.journal.manager(
                    priorities.INFO, f"Delaying {verb} for up to {longest_s:g}s: {names} has work to finish."
                )
                for one in list(self.inhibitors):
                    one.tell()
                asyncio.get_running_loop().call_later(longest_s, self._stop_waiting)
            return
        self._shutdown.begin(verb, force, self._stops_with_cluster)
        self.asked_down.set()
        self.journal.manager(priorities.INFO, f"System is going down ({verb}).")
        transaction = unit_graph.plan_shutdown(
            self.table.graph(), [name for name in self.table.units if self.table.is_up(name)]
        )
        self._queue.cancel_all_but_stops()
        for unit in self.table.units.values():
            if unit.runner is not None:
                unit.runner.hurry()
        if transaction.jobs:
            transaction.anchor = next(iter(transaction.jobs))
            self._queue.install(transaction, automatic=False)
        self._check_down()

    def release(self, inhibitor: Inhibitor) -> None:
        """Remove an inhibitor whose client is ready or has left."""
        if inhibitor in self.inhibitors:
            self.inhibitors.remove(inhibitor)
        if self._preparing and not self.inhibitors:
            self.begin_shutdown(self._preparing)

    def _stop_waiting(self) -> None:
        self.inhibitors.clear()
        self.begin_shutdown(self._preparing)

    def _check_down(self) -> None:
        if not any(unit.runner is not None and self.table.is_up(name) for name, unit in self.table.units.items()):
            self._down.set()

    async def wait_down(self) -> None:
        """Wait until a shutdown has stopped all units or has timed out, and then kill what is left."""
        try:
            async with asyncio.timeout(self._shutdown.time_until_kill_s()):
                await self._down.wait()
        except TimeoutError:
            self.journal.manager(priorities.WARNING, "Not all units stopped in time, killing what is left.")
        if os.getpid() == 1:
            try:
                os.kill(-1, signal.SIGKILL)
            except ProcessLookupError:
                pass
        self.journal.manager(priorities.INFO, "Shutting down.")
