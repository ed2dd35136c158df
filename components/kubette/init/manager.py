"""The manager: PID 1's table of units, and the machine's boot and shutdown (systemd's manager.c).

A request becomes a transaction (`unit_graph.plan`), which `job_queue.py` carries out. Everything happens in callbacks
of one loop, so no state is ever seen half changed.
"""

import asyncio
import os
import signal
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from pathlib import Path

from kubette.init import priorities
from kubette.init.children import Children
from kubette.init.execution import processes
from kubette.init.job_queue import Job, JobQueue
from kubette.init.method_error import MethodError
from kubette.init.output.journal import Journal
from kubette.init.unit_files import install, transient_properties
from kubette.init.unit_files.loader import LoadedUnit, Loader, specifiers
from kubette.init.unit_files.service_spec import DEPENDENCY_KEYS, UnitSpec, service_spec
from kubette.init.unit_files.timer_spec import TimerSpec
from kubette.init.unit_files.unit_file import UnitFileError
from kubette.init.units import unit_events, unit_graph
from kubette.init.units.service_runner import ServiceRunner
from kubette.init.units.sockets import Socket
from kubette.init.units.timers import Timer
from kubette.init.units.unit import Unit
from kubette.init.units.unit_graph import RELOAD, START, STOP, TransactionError
from kubette.stdx import control_groups
from kubette.stdx.clock import Clock

UNITS_MAX = 5000  # containers included; a machine runs 110 pods
# The supervisor pulls the plug 3 s after it asked (machines/supervision/power.py): be done before.
SHUTDOWN_S = 2.5
# Of which the last part is for what SIGKILL must end.
SHUTDOWN_KILL_S = 0.3
_WITHOUT_FILE = ("not-found", "masked")


@dataclass(frozen=True, slots=True, eq=False)
class Inhibitor:
    """Delays a shutdown for at most `delay_s`, like logind's `delay` mode. `tell` announces the shutdown."""

    who: str
    delay_s: float
    tell: Callable[[], None]


class Manager:
    """Owns the units. Methods named like systemd's D-Bus methods are called by the control socket's table."""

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
        self.cgroup_root = cgroup_root
        self.controlled = control_groups.Tree.of_machine()
        self.known_programs = known_programs
        self.base_environment: dict[str, str] = {}
        self.units: dict[str, Unit] = {}
        self.sockets: dict[str, Socket] = {}
        self.listeners: list[Callable[[str, Unit], None]] = []
        self.going_down = ""
        self.inhibitors: list[Inhibitor] = []
        self._preparing = ""  # the verb of a shutdown that waits for them
        self.booted = False
        self._boot_time = clock.wall()
        self._aliases: dict[str, str] = {}
        self._jobs = JobQueue(self)
        self._children = Children()
        self._deadline = 0.0
        self.asked_down = asyncio.Event()
        self._down = asyncio.Event()

    def unit(self, name: str) -> Unit:
        """Return the unit, and load it if necessary. A missing unit has the load state not-found, and is not kept."""
        found = self.units.get(self._aliases.get(name, name))
        if found is not None and not self._is_forgettable(found):
            return found
        true_name = self.loader.resolve(name)
        if true_name != name:
            self._aliases[name] = true_name
            return self.unit(true_name)
        unit = Unit(name, self.loader.load(name))
        # a template is no unit
        if unit.loaded.load_state not in _WITHOUT_FILE and len(self.units) < UNITS_MAX and "@." not in name:
            self._set_loaded(unit, unit.loaded)
            self.units[name] = unit
        elif unit.loaded.load_state == "not-found":
            self._set_loaded(unit, unit.loaded)  # This logs a dangling link.
        return unit

    def _is_idle(self, unit: Unit) -> bool:
        return unit.active_state == "inactive" and self._jobs.of(unit.name) is None

    def _is_forgettable(self, unit: Unit) -> bool:
        return unit.loaded.load_state in _WITHOUT_FILE and self._is_idle(unit)

    def refresh(self, name: str) -> None:
        """Treat an unused unit as systemd does, which unloads it. It has no past, and needs no daemon-reload."""
        unit = self.units.get(name)
        if unit is None or unit.transient:
            return
        is_unused = self._is_idle(unit) and not self._is_referenced(name)
        if is_unused and unit.runner is not None:
            unit.runner.forget_last_run()
        if (is_unused or unit.loaded.load_state == "not-found") and self.loader.changed_on_disk(unit.loaded):
            self._set_loaded(unit, self.loader.load(name))

    def _is_referenced(self, name: str) -> bool:
        is_triggered = any(unit.timer and unit.timer.spec.unit == name for unit in self.units.values())
        return is_triggered or bool(self.graph().that_name(name, DEPENDENCY_KEYS))

    def _set_loaded(self, unit: Unit, loaded: LoadedUnit) -> None:
        unit.loaded = loaded
        for priority, text in loaded.journal_lines():
            self.journal.manager(priority, text, unit.name)
        if loaded.timer is not None:
            self._set_timer(unit, loaded.timer)
        if loaded.socket is not None:
            unit.socket = self.sockets.setdefault(unit.name, Socket(self, unit.name, loaded.socket))
            unit.socket.spec = loaded.socket
        if unit.runner is not None:
            unit.runner.machine.adopt(loaded.unit, unit.runner.spec)
        if loaded.service is None:
            return
        if unit.runner is None:
            unit.runner = ServiceRunner(self, unit.name, loaded, loaded.service)
        elif loaded.load_state == "loaded" or unit.active_state in ("inactive", "failed"):
            # A running service with broken files keeps the settings with which it can stop.
            unit.runner.machine.adopt(loaded.unit, loaded.service)
            if unit.is_up:
                unit.runner.apply_limits()

    def _set_timer(self, unit: Unit, spec: TimerSpec) -> None:
        if unit.timer is None:
            unit.timer = Timer(unit.name, spec, self.clock, self._boot_time, self._trigger, self._times_of)
        else:
            unit.timer.spec = spec
            if unit.reached:
                unit.timer.refresh()

    def _times_of(self, name: str) -> tuple[float, float, bool]:
        """Return when a unit last started and ended, and whether it is up."""
        unit = self.unit(name)
        return unit.times.inactive_exit, unit.times.inactive_enter, self.is_up(name)

    def activate(self, name: str, finished: Callable[[], None]) -> None:
        self.enqueue(name, START).finished.append(finished)

    def sockets_of(self, name: str) -> list[tuple[int, str]]:
        found = []
        for socket in self.sockets.values():
            found += socket.descriptors_for(name)
        return found

    def _trigger(self, name: str) -> None:
        """Start the unit of a timer that is due."""
        try:
            self.activate(name, lambda: self._refresh_timers(name))
        except MethodError as error:
            self.journal.manager(priorities.WARNING, f"Failed to queue unit startup job of {name}: {error}")
            self._refresh_timers(name)

    def _refresh_timers(self, name: str) -> None:
        for unit in self.units.values():
            if unit.timer is not None and unit.reached and unit.timer.spec.unit == name:
                unit.timer.refresh()

    def reload(self) -> None:
        """daemon-reload: read all unit files again; what runs goes on."""
        self.journal.manager(priorities.INFO, "Reloading.")
        self._aliases.clear()
        for unit in list(self.units.values()):
            if unit.transient:
                continue
            self._set_loaded(unit, self.loader.load(unit.name))
            if self._is_forgettable(unit):
                del self.units[unit.name]

    def graph(self) -> unit_graph.Graph:
        def load(name: str) -> UnitSpec | None:
            unit = self.unit(name)
            return unit.loaded.unit if unit.loaded.load_state == "loaded" or unit.is_up else None

        return unit_graph.Graph(
            load,
            lambda: {name: unit.loaded.unit for name, unit in self.units.items()},
            lambda name: self.unit(name).loaded.refusal,
        )

    def is_up(self, name: str) -> bool:
        unit = self.units.get(self._aliases.get(name, name))
        return unit is not None and (unit.is_up or unit.active_state == "deactivating")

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
        """Make the transaction's jobs; returns the one for `name`. Raises MethodError."""
        if self.going_down and job_type != STOP:
            raise MethodError("ShuttingDown", f"Failed to {job_type} {name}: the machine is going down.")
        unit = self.unit(name)
        self._refuse_unusable(unit, job_type)
        try:
            transaction = unit_graph.plan(self.graph(), unit.name, job_type, self._counts_as_up(job_type))
        except TransactionError as error:
            raise MethodError(error.name, error.message) from None
        for message in transaction.messages:
            self.journal.manager(priorities.WARNING, message, unit.name)
        return self._jobs.install(transaction, automatic)

    def _counts_as_up(self, job_type: str) -> Callable[[str], bool]:
        if job_type == STOP:
            return self.is_up
        return lambda name: self.is_up(name) and not self._is_leaving(name)

    def _is_leaving(self, name: str) -> bool:
        job = self._jobs.of(name)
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
        unit = self.units.get(name)
        if unit is None:
            return
        if unit.note_change(self.clock.wall()) and unit.active_state in ("inactive", "failed"):
            self._after_end(unit)
        job = self._jobs.of(name)
        if job is not None and unit.runner is not None and not self._jobs.is_in_step(unit):
            self._jobs.judge(job)
        for listener in list(self.listeners):
            listener("UnitChanged", unit)
        if unit.runner is not None and not self._jobs.is_in_step(unit):
            self._tell_sockets(unit, unit.runner)
        if self.going_down:
            self._check_down()

    def _tell_sockets(self, unit: Unit, runner: ServiceRunner) -> None:
        # The service's own result names its first failure, and not the limit that the failures have led to.
        result = "start-limit-hit" if runner.machine.limit.is_hit else runner.machine.result
        for socket in list(self.sockets.values()):
            if unit.name in socket.connections and unit.active_state == "inactive":
                del self.units[unit.name]  # Each connection has a unit of its own, which is never used again.
            socket.service_changed(unit.name, result)

    def _after_end(self, unit: Unit) -> None:
        """Stop the units that are bound to an ended one, start its OnFailure=, and collect it if it is transient."""
        if self.going_down:
            return
        self._refresh_timers(unit.name)
        for other in self.graph().that_name(unit.name, ("BindsTo",)):
            if self.is_up(other) and not self._is_leaving(other):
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

    def adopt(self, pid: int, runner: ServiceRunner) -> None:
        self._children.adopt(pid, runner)
        for unit in self.units.values():
            if unit.runner is not None and unit.runner is not runner:
                unit.runner.forget_session(pid)

    def take_exit(self, pid: int) -> tuple[str, int] | None:
        return self._children.take_exit(pid)

    def foreign_pids(self, runner: ServiceRunner) -> Collection[int]:
        return self._children.of_others(runner)

    def jobs(self) -> list[Job]:
        return self._jobs.unfinished()

    def will_start_again(self, name: str) -> bool:
        job = self._jobs.of(name)
        return job is not None and job.stopping

    def stop_time_left_s(self) -> float:
        if not self._deadline:
            return float("inf")
        return max(0.05, self._deadline - SHUTDOWN_KILL_S - self.clock.monotonic())

    def restart_due(self, name: str) -> None:
        """auto-restart's pause is over."""
        unit = self.units.get(name)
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

    def reap(self) -> None:
        """SIGCHLD: collect every dead child, orphans of the machine included, and tell those concerned."""
        if self._children.maybe_reap():
            for unit in list(self.units.values()):
                if unit.runner is not None:
                    unit.runner.something_died()

    def unit_of_pid(self, pid: int) -> ServiceRunner | None:
        """Return the service that a process belongs to, such as the sender of a notification."""
        if runner := self._children.owner_of_ancestor(pid):
            return runner
        invocation = processes.environment_value(pid, "INVOCATION_ID")
        runners = (unit.runner for unit in self.units.values() if unit.runner is not None)
        return next((runner for runner in runners if invocation and runner.invocation_id == invocation), None)

    def add_transient(self, name: str, properties: Mapping[str, object]) -> Unit:
        """Make a unit from properties. Raises MethodError."""
        present = self.units.get(name)
        if present is not None and (present.is_up or present.active_state == "deactivating" or not present.transient):
            raise MethodError("UnitExists", f"Unit {name} was already loaded or has a fragment file.")
        if present is not None and present.runner is not None:
            raise MethodError("UnitExists", f"Unit {name} is still listed with its exit status; reset it first.")
        if self.loader.find_fragment(name) is not None:
            raise MethodError("UnitExists", f"Unit {name} was already loaded or has a fragment file.")
        if len(self.units) >= UNITS_MAX:
            raise MethodError("org.freedesktop.DBus.Error.LimitsExceeded", f"Too many units ({UNITS_MAX}).")
        parsed = transient_properties.unit_file(properties)
        spec = UnitSpec(
            name,
            parsed.value("Unit", "Description", name),
            start_limit_burst=0,
        )
        try:
            service = service_spec(parsed, specifiers(name))
        except UnitFileError as error:
            raise MethodError("org.freedesktop.DBus.Error.InvalidArgs", f"{name}: {error}") from None
        if service.warnings:
            raise MethodError(
                "org.freedesktop.DBus.Error.PropertyReadOnly",
                f"Cannot set property, or unknown property: {service.warnings[0]}",
            )
        loaded = LoadedUnit(name, "loaded", spec, service)
        unit = Unit(name, loaded, ServiceRunner(self, name, loaded, service), transient=True)
        self.units[name] = unit
        return unit

    def reset_failed(self, name: str) -> None:
        """Forget a failure; a stopped transient unit is forgotten altogether. Raises MethodError."""
        unit = self.units.get(self._aliases.get(name, name))
        if unit is None:
            raise MethodError("NoSuchUnit", f"Unit {name} not loaded.")
        if unit.runner is not None:
            unit.runner.machine.reset_failed()
        if unit.socket is not None:
            unit.socket.result = "success"
        if unit.transient and unit.active_state in ("inactive", "failed"):
            if unit.runner is not None:
                unit.runner.close()
            del self.units[unit.name]
            for listener in list(self.listeners):
                listener("UnitRemoved", unit)
            return
        self.changed(unit.name)

    def unit_file_state(self, name: str) -> str:
        unit = self.units.get(name)
        if unit is not None and unit.transient:
            return "transient"
        return install.state(self.loader, name) or ("static" if unit is not None else "")

    async def boot(self) -> None:
        """Start default.target; answers when it is reached."""
        default = self.loader.resolve("default.target")
        try:
            await self.run_job(default, START)
        except MethodError as error:
            self.journal.manager(priorities.ERR, f"Failed to start {default}: {error}")
        self.booted = True
        self.journal.manager(priorities.INFO, "Startup finished.")

    def system_state(self) -> str:
        """Return the state that `systemctl is-system-running` shows."""
        if self.going_down or self._preparing:
            return "stopping"
        if not self.booted:
            return "starting"
        return "degraded" if any(unit.active_state == "failed" for unit in self.units.values()) else "running"

    def begin_shutdown(self, verb: str, force: bool = False) -> None:
        """Wait for the inhibitors, and stop all units in reverse order. With `force`, `wait_down` ends at once."""
        if self.going_down:
            return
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
        self.going_down = verb
        self.asked_down.set()
        self._deadline = self.clock.monotonic() + (0.0 if force else SHUTDOWN_S)
        self.journal.manager(priorities.INFO, f"System is going down ({verb}).")
        transaction = unit_graph.plan_shutdown(self.graph(), [name for name in self.units if self.is_up(name)])
        self._jobs.cancel_all_but_stops()
        for unit in self.units.values():
            if unit.runner is not None:
                unit.runner.hurry()
        if transaction.jobs:
            transaction.anchor = next(iter(transaction.jobs))
            self._jobs.install(transaction, automatic=False)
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
        if not any(unit.runner is not None and self.is_up(name) for name, unit in self.units.items()):
            self._down.set()

    async def wait_down(self) -> None:
        """Wait until a shutdown has stopped all units or has timed out, and then kill what is left."""
        left = self._deadline - SHUTDOWN_KILL_S - self.clock.monotonic()
        try:
            async with asyncio.timeout(max(0.0, left)):
                await self._down.wait()
        except TimeoutError:
            self.journal.manager(priorities.WARNING, "Not all units stopped in time, killing what is left.")
        if os.getpid() == 1:
            try:
                os.kill(-1, signal.SIGKILL)
            except ProcessLookupError:
                pass
        self.journal.manager(priorities.INFO, "Shutting down.")
