"""Carries out what a service's state machine wants, such as forks and kills, and tells it what became of them.

Each service has one runner, which knows its processes. The machine (`unit_state`) makes every decision.
"""

import asyncio
import collections
import contextlib
import json
import os
import signal
import uuid
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from kubette.component_base.node import unit_file
from kubette.init import priorities
from kubette.init.children import Children
from kubette.init.execution import cgroup, processes, programs, sandbox, service_directories, spawn
from kubette.init.execution.mount_namespace import MountNamespace
from kubette.init.output.journal import Journal
from kubette.init.unit_files import sandbox_settings
from kubette.init.unit_files.loader import LoadedUnit
from kubette.init.unit_files.service_spec import EXEC_KEYS, ServiceSpec
from kubette.init.units import service_environment, unit_events, unit_state
from kubette.init.units.jobs import Jobs
from kubette.init.units.service_streams import ServiceStreams
from kubette.init.units.shutdown import Shutdown
from kubette.init.units.sockets import Sockets
from kubette.init.units.unit_events import ALL, CONTROL, MAIN
from kubette.init.units.unit_state import SubState
from kubette.stdx import control_groups, tree_removal
from kubette.stdx.clock import Clock

# A launcher may exit just before its PIDFile is complete.
PID_FILE_TRIES = 20
PID_FILE_RETRY_S = 0.05
# We get no signal when a process exits that is not our child yet. So we poll at this interval while a unit stops.
GONE_CHECK_S = 0.1
_SCOPE_CHECK_S = 0.5  # The processes of a scope are not our children either.
_BETWEEN_RUNS = (SubState.DEAD, SubState.FAILED, SubState.AUTO_RESTART)


@dataclass(slots=True)
class ExecSettings:
    """The machine's settings for the processes of all services. `systemctl set-environment` changes the variables."""

    cgroup_root: Path | None
    controlled: control_groups.Tree
    known_programs: Mapping[str, str]
    base_environment: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class ServiceContext:
    """The parts that all services share, and the two events that a service announces with its name."""

    clock: Clock
    journal: Journal
    settings: ExecSettings
    children: "Children[ServiceRunner]"
    sockets: Sockets
    jobs: Jobs
    shutdown: Shutdown
    on_change: Callable[[str], None]
    on_restart_due: Callable[[str], None]


@dataclass(slots=True)
class ExecInfo:
    """Describes a process of the present or the last run, as the properties ExecMain… show it."""

    pid: int = 0
    started: float = 0.0
    exited: float = 0.0
    code: str = ""
    status: int = 0


class ServiceRunner:
    """Runs one service by carrying out what its state machine decides."""

    def __init__(self, context: ServiceContext, name: str, loaded: LoadedUnit, spec: ServiceSpec) -> None:
        self.name = name
        self.machine = unit_state.ServiceMachine(loaded.unit, spec)
        self.exec_info = ExecInfo()
        self.command_runs: dict[tuple[str, int], ExecInfo] = {}  # by the command's setting and position
        self.main_pid = 0
        self.control_pid = 0
        self.scope_pid = 0  # A scope starts no process, and takes this one instead.
        self.status_text = ""
        self.invocation_id = ""
        self.has_sent_sigkill = False  # in this run
        self.streams = ServiceStreams(name, self.machine, context.sockets, context.journal, context.clock)
        self._context = context
        self._events: collections.deque[unit_events.Event] = collections.deque()
        self._busy = False
        self._timer: asyncio.TimerHandle | None = None
        self._watchdog: asyncio.TimerHandle | None = None
        self._gone_check: asyncio.TimerHandle | None = None
        self._awaiting = ""
        self._forked: set[int] = set()
        self._namespace: MountNamespace | None = None
        self._reports: dict[int, tuple[str, str, int]] = {}
        self._group: cgroup.Group | None = None
        self._limiter = cgroup.Limiter(context.settings.controlled)

    @property
    def spec(self) -> ServiceSpec:
        return self.machine.spec

    def handle(self, event: unit_events.Event) -> None:
        """Pass an event to the state machine and run its actions. Events that arise meanwhile follow in order."""
        self._events.append(event)
        if self._busy:
            return
        self._busy = True
        try:
            while self._events:
                before = self.machine.state
                actions = self.machine.step(self._events.popleft(), self._context.clock.monotonic())
                if before in _BETWEEN_RUNS and self.machine.state not in _BETWEEN_RUNS:
                    self.invocation_id = uuid.uuid4().hex
                    self._context.journal.invocation_ids[self.name] = self.invocation_id
                for action in actions:
                    self._perform(action)
                    if isinstance(action, unit_events.Spawn) and self._has_spawn_failed():
                        break  # The other actions take the process for granted, and one would log "Started".
                if self.machine.state is not before or not self._events:
                    self._context.on_change(self.name)
        finally:
            self._busy = False

    @property
    def has_pending_events(self) -> bool:
        """Return whether the state may change again before `handle` returns."""
        return bool(self._events)

    def _has_spawn_failed(self) -> bool:
        return any(isinstance(event, unit_events.SpawnFailed) for event in self._events)

    def log(self, priority: int, text: str) -> None:
        self._context.journal.manager(priority, f"{self.name}: {text}", self.name)

    def _perform(self, action: unit_events.Action) -> None:
        match action:
            case unit_events.Log(priority, text):
                self._context.journal.manager(priority, text, self.name)
            case unit_events.SetTimer(seconds):
                self._set_timer(seconds)
            case unit_events.Spawn(which, key, index):
                self._spawn(which, key, index)
            case unit_events.Kill(number, to, until):
                self._kill(number, to, until)
            case unit_events.KillControl() if self.control_pid:
                _send(self.control_pid, signal.SIGKILL)
                self.control_pid = 0  # Its exit must not count as that of the next command.
            case unit_events.FindMain() if self.scope_pid:
                self._enter_scope()
            case unit_events.FindMain():
                self._find_main(PID_FILE_TRIES)
            case unit_events.Release():
                self._release()
            case unit_events.RestartJob():
                self._context.on_restart_due(self.name)

    def _set_timer(self, seconds: float | None) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if self.machine.active_state == "deactivating":
            program = processes.name_of(self.main_pid) if self.machine.state is SubState.STOP_SIGTERM else ""
            # During a shutdown, every stop must fit into the remaining time and leave some for the final kill.
            seconds = min(seconds or 0.0, self._context.shutdown.stop_time_left_s(program))
        if seconds is not None and seconds != unit_file.INFINITY:
            self._timer = asyncio.get_running_loop().call_later(seconds, self._timeout)

    def _timeout(self) -> None:
        self._timer = None
        self.handle(unit_events.Timeout())

    def extend_timeout(self, seconds: float) -> None:
        """Let the present step last at least this much longer, as sd_notify's EXTEND_TIMEOUT_USEC= asks."""
        if self._timer is not None and self._timer.when() < asyncio.get_running_loop().time() + seconds:
            self._set_timer(seconds)

    def hurry(self) -> None:
        """Shorten a stop that is under way to the time that the machine's shutdown has left."""
        if self.machine.active_state == "deactivating":
            self._set_timer(self.spec.timeout_stop_s)

    def _spawn(self, which: str, key: str, index: int) -> None:
        command = self.spec.commands[key][index]
        opened: list[int] = []
        try:
            if self._begins_run(key, index):
                self._begin_run()
            environment = self._environment(which, key)
            words = (
                unit_file.expand_environment(command.argv, environment)
                if command.expand_environment
                else list(command.argv)
            )
            program = service_environment.find_program(command.path, environment)
            request = self._request(key, program, tuple(words), environment, command.full_privileges, opened)
            pid, report = spawn.spawn(request)
        except (OSError, ValueError) as error:
            task = key.removeprefix("Exec").replace("P", "-P").lower()
            self.handle(unit_events.SpawnFailed(which, f"Failed to run '{task}' task: {error}"))
            return
        finally:
            for fd in opened:
                os.close(fd)
        self._forked.add(pid)
        self._context.children.adopt(pid, self)
        self.streams.attribute_to(pid)
        if which == MAIN:
            self._set_main(pid)
        else:
            self.control_pid = pid
        self._reports[report] = (which, command.path, pid)
        self.command_runs[key, index] = ExecInfo(pid, self._context.clock.wall())
        asyncio.get_running_loop().add_reader(report, self._reported, report)

    def _environment(self, which: str, key: str) -> dict[str, str]:
        main = self.exec_info
        run = service_environment.Run(
            self.spec, self.invocation_id, self.main_pid, self.machine.result, main.code, main.status
        )
        return service_environment.of_command(run, self._context.settings.base_environment, which, key, self.log)

    def _begins_run(self, key: str, index: int) -> bool:
        """Return whether this is the first command of a run."""
        first = next(each for each in EXEC_KEYS if self.spec.commands[each])
        return index == 0 and key == first

    def _begin_run(self) -> None:
        """Give a new run of the service its directories and its cgroup."""
        self.status_text = ""
        self.has_sent_sigkill = False
        self._forget_namespace()
        self.exec_info = ExecInfo()
        self.command_runs.clear()
        service_directories.prepare(self.spec)
        if self.spec.sandbox.private_tmp:
            for parent in sandbox.TEMPORARY:
                directory = Path(parent, sandbox.private_directory(self.name, self.invocation_id))
                directory.mkdir(mode=0o700)
                (directory / "tmp").mkdir()
                (directory / "tmp").chmod(0o1777)
        if self._context.settings.cgroup_root is not None:
            group = cgroup.Group(self._context.settings.cgroup_root / self.control_group)
            self._group = group if group.create() else None
        self.apply_limits()

    @property
    def control_group(self) -> str:
        return f"{control_groups.slice_path(self.spec.slice)}/{self.name}"

    def apply_limits(self) -> None:
        for complaint in self._limiter.apply(self.control_group, self.spec.resources, self.members):
            self.log(priorities.WARNING, complaint)

    def _request(
        self,
        key: str,
        program: str,
        argv: tuple[str, ...],
        environment: dict[str, str],
        full_privileges: bool,
        opened: list[int],
    ) -> spawn.Request:
        spec = self.spec
        stdin, stdout, stderr = self.streams.open_for_child(os.path.basename(program), opened)
        directory = spec.working_directory
        optional = directory.startswith("-")
        directory = directory.removeprefix("-")
        if directory == "~":
            directory = service_environment.home_of(spec.user or "root").get("HOME", "/root")
        inherits_sockets = key == "ExecStart" and "socket" not in (spec.standard_input, spec.standard_output)
        return spawn.Request(
            argv=argv,
            program=program,
            environment=environment,
            stdin=stdin,
            stdout=stdout,
            stderr=stderr,
            standard_output=spec.standard_output,
            standard_error=spec.standard_error,
            terminal=self.streams.has_terminal,
            entry_point=programs.entry_point_of(program, self._context.settings.known_programs),
            working_directory=directory or "/",
            working_directory_optional=optional,
            umask=spec.umask,
            nice=spec.nice,
            oom_score_adjust=spec.oom_score_adjust,
            limits=spec.limits,
            user="" if full_privileges else spec.user,
            group="" if full_privileges else spec.group,
            supplementary_groups=spec.supplementary_groups,
            ignore_sigpipe=spec.ignore_sigpipe,
            cpus=spec.cpus,
            sandbox=sandbox_settings.NONE if full_privileges else spec.sandbox,
            private_directory=sandbox.private_directory(self.name, self.invocation_id),
            cgroup_procs=self._procs_files(),
            sockets=tuple(self._context.sockets.sockets_of(self.name)) if inherits_sockets else (),
        )

    def _reported(self, fd: int) -> None:
        """Read the report pipe. Its end means that the program runs, and any text says why it does not."""
        which, path, pid = self._reports[fd]
        try:
            content = os.read(fd, 4096)
        except BlockingIOError:
            return
        self._close_report(fd)
        if content:
            report = json.loads(content)
            cause = report["text"].rpartition(": ")[2]
            author = f"({os.path.basename(path)[-8:]})"  # systemd's child has this name until it executes the program.
            for text in (report["text"], f"Failed at step {report['step']} spawning {path}: {cause}"):
                priority = priorities.INFO if text.startswith("Failed to locate") else priorities.ERR
                self._context.journal.write(self.name, author, pid, priority, f"{self.name}: {text}")
        elif which == MAIN and self.spec.type == "exec":
            self.handle(unit_events.Ready())

    def _close_report(self, fd: int) -> None:
        asyncio.get_running_loop().remove_reader(fd)
        os.close(fd)
        del self._reports[fd]

    def _set_main(self, pid: int) -> None:
        self.main_pid = pid
        self.exec_info = ExecInfo(pid, self._context.clock.wall())
        if self.spec.watchdog_s:
            self.feed_watchdog()

    def exited(self, pid: int, code: str, status: int) -> None:
        """Handle the exit of a process that init has forked or adopted for this unit."""
        for report in list(self._reports):
            if report in self._reports:
                self._reported(report)
        self.streams.drain()  # The process's last output must be logged before its exit.
        for run in self.command_runs.values():
            if run.pid == pid:
                run.exited = self._context.clock.wall()
                run.code = code
                run.status = status
        if pid == self.main_pid:
            info = self.exec_info
            info.exited = self._context.clock.wall()
            info.code = code
            info.status = status
            self.main_pid = 0
            self._cancel_watchdog()
            self.handle(unit_events.Exited(MAIN, code, status))
        elif pid == self.control_pid:
            self.control_pid = 0
            self.handle(unit_events.Exited(CONTROL, code, status))

    def something_died(self) -> None:
        """Check whether the processes that this unit waits for are gone, after init has reaped any child."""
        if self._awaiting:
            self._check_gone()
        elif self.machine.state is SubState.RUNNING and not self.main_pid and not self.members():
            # A forking service whose main process is not known ends with its last process.
            self.handle(unit_events.Exited(MAIN, "exited", 0))

    def _enter_scope(self) -> None:
        pid = self.scope_pid
        self.scope_pid = 0
        self._forked.add(pid)
        try:
            self._begin_run()
            for procs_file in self._procs_files():
                Path(procs_file).write_text(str(pid))
        except OSError as error:
            self.handle(unit_events.SpawnFailed(MAIN, f"Failed to add PIDs to scope's control group: {error.strerror}"))
            return
        self.handle(unit_events.MainFound())
        asyncio.get_running_loop().call_soon(self._watch_scope, pid)

    def _watch_scope(self, pid: int) -> None:
        """End a scope with its last process. While `pid` lives, there is no need to search for the others."""
        if self.machine.state is not SubState.RUNNING:
            return
        if alive := [pid] if processes.is_alive(pid) else self.members():
            asyncio.get_running_loop().call_later(_SCOPE_CHECK_S, self._watch_scope, alive[0])
        else:
            self.something_died()

    def _procs_files(self) -> tuple[str, ...]:
        return (self._group.procs_file, *self._limiter.procs_files) if self._group else ()

    def _find_main(self, tries: int) -> None:
        if self.machine.state is not SubState.START:
            return
        if not self.spec.pid_file:
            found = self.members()
            if len(found) == 1:
                self._context.children.adopt(found[0], self)
                self._set_main(found[0])
            self.handle(unit_events.MainFound(bool(found)))
            return
        try:
            pid = int(Path(self.spec.pid_file).read_text().split()[0])
        except (OSError, ValueError, IndexError) as error:
            if tries > 1 and self.members():
                asyncio.get_running_loop().call_later(PID_FILE_RETRY_S, self._find_main, tries - 1)
                return
            reason = error.strerror if isinstance(error, OSError) else "no process id in it"
            self.handle(
                unit_events.SpawnFailed(
                    CONTROL, f"Can't open PID file {self.spec.pid_file} (yet?) after start: {reason}"
                )
            )
            return
        past = None if processes.is_alive(pid) else self._context.children.take_exit(pid)
        if past is None and not processes.is_alive(pid) and processes.read(pid) is None:
            self.handle(
                unit_events.SpawnFailed(
                    CONTROL, f"PID {pid} read from file {self.spec.pid_file} does not exist or is a zombie."
                )
            )
            return
        self._context.children.adopt(pid, self)
        self._forked.add(pid)
        self._set_main(pid)
        self._forget_namespace()
        self._namespace = MountNamespace(pid)
        self.handle(unit_events.MainFound())
        if past is not None:
            # The process ended before init had found it, so its exit is reported now.
            self.exited(pid, *past)

    def set_main_pid(self, pid: int) -> None:
        """Follow another main process, which the service has named with sd_notify's MAINPID=."""
        if processes.is_alive(pid):
            self._context.children.adopt(pid, self)
            self._forked.add(pid)
            self._set_main(pid)
            self._context.on_change(self.name)

    def members(self) -> list[int]:
        """Return the living processes of the unit."""
        if self._group is not None:
            alive = [pid for pid in self._group.pids() if processes.is_alive(pid)]
            # A container leaves the group when its runtime moves it to one with limits; its first process is still
            # ours.
            known = [
                pid for pid in (self.main_pid, self.control_pid) if pid and pid not in alive and processes.is_alive(pid)
            ]
            if not known:
                return alive
        return self._marked_members() if self.invocation_id else []

    def _marked_members(self) -> list[int]:
        number = self._namespace.number() if self._namespace else 0
        marks = processes.Marks(frozenset(self._forked), self.invocation_id, number)
        found = processes.members(marks, self._context.children.of_others(self))
        if self._namespace and self._namespace.number() != number:
            return self._marked_members()  # The namespace has ended during the search.
        return found

    def _forget_namespace(self) -> None:
        if self._namespace:
            self._namespace.close()
            self._namespace = None

    def forget_session(self, pid: int) -> None:
        """Forget a session ID, because the kernel has reused `pid` for another unit's process."""
        if pid not in (self.main_pid, self.control_pid):
            self._forked.discard(pid)

    def _targets(self, to: str) -> list[int]:
        own = [pid for pid in (self.main_pid, self.control_pid) if pid]
        return own if to == MAIN else list(dict.fromkeys([*own, *self.members()]))

    def _kill(self, number: int, to: str, until: str) -> None:
        if number == signal.SIGKILL:
            for pid in self._targets(to):
                self.log(priorities.NOTICE, f"Killing process {pid} ({processes.name_of(pid)}) with signal SIGKILL.")
        if number:
            self.signal(number, to)
        if until == "nothing":
            self._awaiting = ""
            self.handle(unit_events.Gone())
            return
        self._awaiting = until
        self._check_gone()

    def signal(self, number: int, to: str) -> int:
        """Signal the main and control process, or all; returns how many there were."""
        targets = self._targets(to)
        self.has_sent_sigkill |= number == signal.SIGKILL
        for pid in targets:
            _send(pid, number)
            if number in (signal.SIGTERM, signal.SIGHUP):
                _send(pid, signal.SIGCONT)  # A stopped process could not handle the signal.
            if self.spec.send_sighup and number == self.spec.kill_signal and number != signal.SIGHUP:
                _send(pid, signal.SIGHUP)
        return len(targets)

    def _check_gone(self) -> None:
        if self._gone_check is not None:
            self._gone_check.cancel()
            self._gone_check = None
        if not self._awaiting:
            return
        if self.main_pid or self.control_pid or (self._awaiting == ALL and self.members()):
            self._gone_check = asyncio.get_running_loop().call_later(GONE_CHECK_S, self._check_gone)
            return
        self._awaiting = ""
        self.handle(unit_events.Gone())

    def _release(self) -> None:
        """Close all that a stopped unit still has open."""
        self._cancel_watchdog()
        self.streams.release()
        if self._group is not None:
            self._group.remove()
        self._limiter.release()
        self._forked.clear()
        self._forget_namespace()
        self.main_pid = self.control_pid = 0
        if self.spec.sandbox.private_tmp and self.invocation_id:
            for parent in sandbox.TEMPORARY:
                with contextlib.suppress(OSError):
                    tree_removal.remove(Path(parent, sandbox.private_directory(self.name, self.invocation_id)))
        service_directories.remove(
            self.spec, self.machine.state is SubState.AUTO_RESTART or self._context.jobs.will_start_again(self.name)
        )

    def forget_last_run(self) -> None:
        self.machine.reset_failed()
        self.exec_info = ExecInfo()
        self.command_runs.clear()

    def close(self) -> None:
        """Stop reading the output of a unit that init forgets."""
        self.streams.close()
        self._forget_namespace()
        self._set_timer(None)

    def feed_watchdog(self) -> None:
        """Restart the watchdog's timer, as sd_notify's WATCHDOG=1 asks."""
        self._cancel_watchdog()
        if self.spec.watchdog_s:
            self._watchdog = asyncio.get_running_loop().call_later(
                self.spec.watchdog_s, self.handle, unit_events.WatchdogExpired()
            )

    def _cancel_watchdog(self) -> None:
        if self._watchdog is not None:
            self._watchdog.cancel()
            self._watchdog = None


def _send(pid: int, number: int) -> None:
    try:
        os.kill(pid, number)
    except (ProcessLookupError, PermissionError):
        return
