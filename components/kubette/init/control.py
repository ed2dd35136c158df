"""The control socket: `/run/systemd/private`, with one JSON object per line.

    request   {"id": 1, "method": "GetUnit", "params": {"name": "kubelet.service"}}
    response  {"id": 1, "result": …}
    error     {"id": 1, "error": {"name": "org.freedesktop.systemd1.NoSuchUnit", "message": "…"}}
    event     {"event": "UnitChanged", "params": {…the unit's properties…}}

Methods and properties have systemd's D-Bus names where it has one, but timestamps are Unix seconds.
`StartTransientUnit` takes keys of a unit file, with lists for `ExecStart` and `Environment`. `StandardInput` is `null`
or `pipe`, and `StandardOutput` is `journal`, or `cri:PATH` for a container's log. Such a unit keeps its exit status
until `ResetFailedUnit` removes it. With `X-WaitForAttachSec`, the unit's first write blocks until `AttachUnit` or
`KillUnit` is called, or until that time has passed.

`METHODS` is the whole interface. Calls of one connection run side by side (a `StartUnit` that waits does not hold up a
`ListUnits`). Each connection has a queue of events, and a client that does not read its events is cut off at
QUEUE_BYTES_MAX. Accounts other than root may only read, as on systemd's bus.
"""

import asyncio
import base64
import fnmatch
import functools
import os
import signal
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import NoReturn, TypedDict, TypeVar, cast

from kubette.component_base import logs
from kubette.component_base.configuration import config_shape
from kubette.component_base.node.init_client import LINE_BYTES_MAX, SOCKET_PATH
from kubette.component_base.node.unit_file import NAME_PATTERN
from kubette.init import exit_status, priorities, properties
from kubette.init.execution import link, processes, service_directories
from kubette.init.manager import Inhibitor, Manager
from kubette.init.method_error import MethodError
from kubette.init.output.streams import CHUNK_BYTES
from kubette.init.unit_files import install, settings_reader
from kubette.init.unit_files.loader import CONFIG_DIRECTORY, RUNTIME_DIRECTORY
from kubette.init.units import unit_events
from kubette.init.units.service_runner import ServiceRunner
from kubette.init.units.unit import Unit
from kubette.init.units.unit_graph import ISOLATE, RELOAD, RESTART, START, STOP
from kubette.stdx import json_lines, peers, tasks

log = logs.logger(__name__)

CONNECTIONS_MAX = 1000
# Output of attached containers and events, waiting for their reader.
QUEUE_BYTES_MAX = 16 << 20
# A unit's output waits while an attached client is this far behind. Its log waits too, so the wait has a limit.
ATTACHED_BYTES_MAX = 1 << 20
ATTACHED_WAIT_S = 60.0
CALLS_MAX = 200
_INVALID_ARGS = "org.freedesktop.DBus.Error.InvalidArgs"
_Item = TypeVar("_Item")


class Params(TypedDict, total=False):
    """The parameters of all methods. A missing one, or one of the wrong type, ends a call with InvalidArgs."""

    name: str
    names: list[str]
    patterns: list[str]
    mode: str
    wait: bool
    force: bool
    silent: bool
    runtime: bool
    properties: dict[str, object]
    assignments: list[str]
    mask: list[str]
    pid: int
    signal: int | str
    whom: str
    who: str
    delay: float
    data: str
    eof: bool
    width: int
    height: int


_PARAMS_SHAPE = {
    **dict.fromkeys(("name", "mode", "whom", "who", "data"), str),
    **{key: [str] for key in ("names", "patterns", "assignments", "mask")},
    **dict.fromkeys(("wait", "force", "silent", "runtime", "eof"), bool),
    **dict.fromkeys(("width", "height"), config_shape.Between(0, 0xFFFF)),
    "properties": dict,
    "pid": int,
    "signal": object,
    "delay": float,
}
_REQUEST_SHAPE = {"id": object, "method": config_shape.Required(str), "params": _PARAMS_SHAPE}


class _GivenParams(dict[str, object]):
    """Blames the caller for a missing parameter, so that a KeyError is always a fault of init."""

    def __missing__(self, key: str) -> NoReturn:
        raise _invalid(f"missing parameter '{key}'")


def _invalid(cause: object) -> MethodError:
    return MethodError(_INVALID_ARGS, f"Invalid arguments: {cause}")


def _parse_request(line: bytes) -> dict[str, object]:
    try:
        request = json_lines.decode(line)
    except ValueError:
        raise _invalid("the request is not a JSON object") from None
    if "id" not in request:
        raise _invalid("the request has no id")
    return request


def _checked_call(request: dict[str, object]) -> tuple[str, Params]:
    """Return a request's method and parameters. Unknown parameters pass, because a client may be newer than init."""
    checked, problems = config_shape.check(request, _REQUEST_SHAPE)
    for problem in problems:
        if problem.flaw is not config_shape.Flaw.UNKNOWN:
            raise _invalid(problem)
    return checked["method"], cast(Params, _GivenParams(checked.get("params", {})))


def _is_root(writer: asyncio.StreamWriter) -> bool:
    return peers.credentials(writer.get_extra_info("socket")).uid in (0, os.geteuid())


class Connection:
    """Serves one client of the control socket."""

    def __init__(self, manager: Manager, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.manager = manager
        self._reader = reader
        self._writer = writer
        self._closers: list[Callable[[], None]] = []
        self._subscribed = False
        self._calls = 0
        self._is_root = _is_root(writer)
        self._scope = tasks.Scope()

    async def serve(self) -> None:
        """Serve calls until the client disconnects."""
        try:
            async with self._scope as scope:
                while line := await self._reader.readline():
                    if line.startswith(b"\0"):
                        self._refuse_dbus()
                        return
                    if self._calls >= CALLS_MAX:
                        return
                    self._calls += 1
                    scope.start(self._call(line))
        except (OSError, ValueError):
            pass  # A line was too long, or the client has left. Both end the connection.
        finally:
            for close in self._closers:
                close()
            self._writer.close()

    def _refuse_dbus(self) -> None:
        """Log why the connection ends. A client of the real systemd would wait 90 seconds for D-Bus's handshake."""
        pid = peers.credentials(self._writer.get_extra_info("socket")).pid
        client = f"process {pid} ({processes.name_of(pid)})"
        advice = "This init has no D-Bus, so run the machine's own systemctl, for example with chroot or nsenter."
        self.manager.journal.manager(priorities.NOTICE, f"Closed the D-Bus connection of {client}. {advice}")

    async def _call(self, line: bytes) -> None:
        answer: dict[str, object] = {"id": None}
        try:
            request = _parse_request(line)
            answer["id"] = request["id"]
            name, params = _checked_call(request)
            method = METHODS.get(name)
            if method is None:
                raise MethodError("org.freedesktop.DBus.Error.UnknownMethod", f"Unknown method {name}.")
            if not self._is_root and not name.startswith(("Get", "List")):
                raise MethodError("org.freedesktop.DBus.Error.AccessDenied", "Access denied")
            answer["result"] = await method(self, params)
        except MethodError as error:
            answer["error"] = {"name": error.name, "message": error.message}
        except Exception as error:  # No exception may escape from a task of PID 1.
            log.error("Method failed", err=error, line=line[:200].decode(errors="replace"))
            answer["error"] = {
                "name": "org.freedesktop.DBus.Error.Failed",
                "message": f"{type(error).__name__}: {error}",
            }
        finally:
            self._calls -= 1
        self.send(answer)

    def send(self, message: dict[str, object]) -> None:
        """Queue a line; a client that lets them pile up loses its connection."""
        transport = self._writer.transport
        if transport.is_closing():
            return
        if transport.get_write_buffer_size() > QUEUE_BYTES_MAX:
            log.warning(
                "Cut off a client of the control socket that does not read", bytes=transport.get_write_buffer_size()
            )
            transport.abort()
            return
        self._writer.write(json_lines.encode(message))

    async def subscribe(self, params: Params) -> None:
        if self._subscribed:
            return
        self._subscribed = True
        self.manager.listeners.append(self._changed)
        self._closers.append(functools.partial(self.manager.listeners.remove, self._changed))

    def _changed(self, event: str, unit: Unit) -> None:
        # On a server, containers outlive containerd in a shutdown, so it never learns how they have ended.
        # We stop both at once to save time. A Job's pod that exits with 0 then must not count as complete.
        if self.manager.going_down and unit.name.endswith(".scope"):
            return
        self.send({"event": event, "params": properties.of_unit(self.manager, unit)})

    async def inhibit(self, params: Params) -> None:
        """Announce a shutdown to this client, and delay it until the client disconnects, as logind does."""
        told = functools.partial(self.send, {"event": "PrepareForShutdown", "params": {}})
        inhibitor = Inhibitor(str(params["who"]), float(params["delay"]), told)
        self.manager.inhibitors.append(inhibitor)
        self._closers.append(functools.partial(self.manager.release, inhibitor))

    async def add_transient_files(self, params: Params) -> None:
        """Add the units of `systemd-run`, whose texts are the `properties`. A scope will take the client's process."""
        texts = {_name({"name": name}): str(text) for name, text in params["properties"].items()}
        files = self.manager.transient_files
        run = files.add(texts, collects_failed=params.get("mode") == "inactive-or-failed")
        self._closers.append(functools.partial(files.release, run))
        for name in texts:
            if name.endswith(".scope"):
                _runner(self.manager, name).scope_pid = peers.credentials(self._writer.get_extra_info("socket")).pid

    async def attach(self, params: Params) -> None:
        runner = _runner(self.manager, params["name"])
        name = params["name"]
        behind = asyncio.Event()

        def tap(stream: str, data: bytes) -> None:
            for at in range(0, len(data), CHUNK_BYTES):
                chunk = base64.b64encode(data[at : at + CHUNK_BYTES]).decode()
                self.send({"event": "Output", "params": {"name": name, "stream": stream, "data": chunk}})
            transport = self._writer.transport
            if not transport.is_closing() and transport.get_write_buffer_size() > ATTACHED_BYTES_MAX:
                behind.set()

        def ended() -> None:
            self.send({"event": "OutputEnd", "params": {"name": name}})

        if not runner.streams.has_output:
            ended()
            return
        runner.streams.taps.append(tap)
        runner.streams.output_ended.append(ended)
        self._closers.append(functools.partial(_discard, runner.streams.taps, tap))
        self._closers.append(functools.partial(_discard, runner.streams.output_ended, ended))
        self._scope.start(self._pace(runner, behind))
        runner.streams.unblock_output()

    async def _pace(self, runner: ServiceRunner, behind: asyncio.Event) -> None:
        """Hold up a unit's output whenever this client has fallen behind, until it has caught up."""
        while True:
            await behind.wait()
            runner.streams.hold_output()
            try:
                async with asyncio.timeout(ATTACHED_WAIT_S):
                    await self._writer.drain()
            except OSError:  # This includes TimeoutError.
                self._writer.transport.abort()
                return
            finally:
                runner.streams.release_output()
            behind.clear()


def _discard(items: list[_Item], item: _Item) -> None:
    if item in items:
        items.remove(item)


def _name(params: Params) -> str:
    name = params["name"]
    if not isinstance(name, str) or not NAME_PATTERN.fullmatch(name):
        raise MethodError(_INVALID_ARGS, f"Unit name {name} is not valid.")
    return name


def _loaded(manager: Manager, name: str) -> Unit:
    """Return a unit that exists. Raises MethodError."""
    unit = manager.table.unit(name)
    if unit.loaded.load_state == "not-found":
        raise MethodError("NoSuchUnit", f"Unit {name} not loaded.")
    return unit


def _runner(manager: Manager, name: str) -> ServiceRunner:
    runner = _loaded(manager, name).runner
    if runner is None:
        raise MethodError(_INVALID_ARGS, f"Unit {name} is not a service.")
    return runner


async def _job(connection: Connection, params: Params, job_type: str) -> dict[str, str]:
    """Run a job to its end.

    Returns `{"job": "done" | "skipped"}`; any other outcome is an error `…JobFailed`, `…JobTimeout`, `…JobDependency`,
    `…JobCanceled`.
    """
    name = _name(params)
    manager = connection.manager
    if "@." in name:
        raise MethodError(_INVALID_ARGS, f"Unit name {name} is missing the instance name.")
    manager.table.refresh(name)
    unit = manager.table.unit(name)
    by_hand = {START: unit.loaded.unit.refuse_manual_start, STOP: unit.loaded.unit.refuse_manual_stop}
    if by_hand.get(job_type):
        text = (
            f"Operation refused, unit {name} may be requested by dependency only (it is configured to refuse "
            "manual start/stop)."
        )
        raise MethodError("OnlyByDependency", text)
    outcome = await manager.run_job(name, job_type, params.get("wait", True))
    if outcome not in ("done", "skipped"):
        raise _job_error(manager, name, outcome)
    return {"job": outcome}


def _job_error(manager: Manager, name: str, outcome: str) -> MethodError:
    unit = manager.table.units.get(name)
    result = unit.runner.machine.result if unit is not None and unit.runner is not None else ""
    if outcome == "canceled":
        return MethodError("JobCanceled", f"Job for {name} canceled.")
    if outcome == "dependency":
        return MethodError("JobDependency", f"A dependency job for {name} failed. See 'journalctl -xe' for details.")
    if outcome == "assert":
        return MethodError("JobFailed", f"Assertion failed on job for {name}.")
    if not name.endswith((".service", ".scope")):
        return MethodError("JobFailed", 'Job failed. See "journalctl -xe" for details.')
    reason = {
        "resources": "of unavailable resources or another system error",
        "protocol": "the service did not take the steps required by its unit configuration",
        "timeout": "a timeout was exceeded",
        "exit-code": "the control process exited with error code",
        "signal": "a fatal signal was delivered to the control process",
        "core-dump": "a fatal signal was delivered causing the control process to dump core",
        "watchdog": "the service failed to send watchdog ping",
        "start-limit-hit": "start of the service was attempted too often",
    }.get(result, "")
    because = f" because {reason}" if reason else ""
    see = f'See "systemctl status {name}" and "journalctl -xeu {name}" for details.'
    if result == "start-limit-hit":
        see += f'\nTo force a start use "systemctl reset-failed {name}"\nfollowed by "systemctl start {name}" again.'
    return MethodError("JobTimeout" if result == "timeout" else "JobFailed", f"Job for {name} failed{because}.\n{see}")


async def _start(connection: Connection, params: Params) -> object:
    return await _job(connection, params, ISOLATE if params.get("mode") == "isolate" else START)


async def _try_restart(connection: Connection, params: Params) -> object:
    if not connection.manager.table.is_up(_name(params)):
        _loaded(connection.manager, _name(params))
        return {"job": "done"}
    return await _job(connection, params, RESTART)


async def _reload_or_restart(connection: Connection, params: Params) -> object:
    runner = connection.manager.table.unit(_name(params)).runner
    can_reload = (
        runner is not None
        and bool(runner.spec.commands.get("ExecReload"))
        and connection.manager.table.is_up(_name(params))
    )
    return await _job(connection, params, RELOAD if can_reload else RESTART)


async def _try_reload_or_restart(connection: Connection, params: Params) -> object:
    if not connection.manager.table.is_up(_name(params)):
        _loaded(connection.manager, _name(params))
        return {"job": "done"}
    return await _reload_or_restart(connection, params)


async def _kill(connection: Connection, params: Params) -> object:
    runner = _runner(connection.manager, _name(params))
    number: int | str | None = params.get("signal", int(signal.SIGTERM))
    if isinstance(number, str):
        number = settings_reader.signal_number(number)
    whom = params.get("whom", "all")
    if not isinstance(number, int) or not 0 < number <= signal.SIGRTMAX or whom not in ("main", "control", "all"):
        raise MethodError(_INVALID_ARGS, f"Signal number or whom is invalid: {params.get('signal')} {whom}")
    if whom == "main" and not runner.main_pid:
        raise MethodError("NoSuchProcess", "No main process to kill")
    runner.streams.unblock_output()  # A shell runs no trap while it waits in a write.
    if whom != "control" and runner.main_pid and runner.name.endswith(".service"):
        sent = f"SIG{exit_status.SIGNAL_NAMES.get(number, number)}"
        main = f"{runner.main_pid} ({processes.name_of(runner.main_pid)})"
        runner.log(priorities.INFO, f"Sent signal {sent} to main process {main} on client request.")
    if whom == "all":
        if not runner.signal(number, unit_events.ALL):
            raise MethodError("NoSuchProcess", f"Unit {runner.name} has no processes to kill")
    else:
        pid = runner.main_pid if whom == "main" else runner.control_pid
        if not pid:
            raise MethodError("NoSuchProcess", "No control process to kill")
        os.kill(pid, number)
    return {}


async def _clean(connection: Connection, params: Params) -> object:
    unit = _loaded(connection.manager, _name(params))
    if unit.active_state not in ("inactive", "failed"):
        raise MethodError("UnitBusy", "Unit is not inactive or has pending job.")
    if unit.runner is None or not service_directories.clean(unit.runner.spec, params["mask"]):
        raise MethodError("NothingToClean", "No matching resources found.")
    return {}


async def _rotate_journal(connection: Connection, params: Params) -> object:
    connection.manager.journal.rotate()
    return {}


async def _reset_failed(connection: Connection, params: Params) -> object:
    manager = connection.manager
    # Without a name, reset every unit. Those that have not failed may still have a start counter.
    for name in [_name(params)] if "name" in params else list(manager.table.units):
        manager.reset_failed(name)
    return {}


async def _enable(connection: Connection, params: Params) -> object:
    carries, changes = install.enable(connection.manager.loader, params["names"])
    connection.manager.table.reload()
    return {"carriesInstallInfo": carries, "changes": changes}


async def _disable(connection: Connection, params: Params) -> object:
    changes = install.disable(connection.manager.loader, params["names"])
    connection.manager.table.reload()
    return {"changes": changes}


def _directory(params: Params) -> str:
    return RUNTIME_DIRECTORY if params.get("runtime") else CONFIG_DIRECTORY


async def _mask(connection: Connection, params: Params) -> object:
    changes = install.mask(params["names"], _directory(params))
    connection.manager.table.reload()
    return {"changes": changes}


async def _unmask(connection: Connection, params: Params) -> object:
    changes = install.unmask(params["names"], _directory(params))
    connection.manager.table.reload()
    return {"changes": changes}


async def _daemon_reload(connection: Connection, params: Params) -> object:
    connection.manager.table.reload()
    return {}


async def _list_units(connection: Connection, params: Params) -> object:
    patterns = params.get("patterns") or ["*"]
    manager = connection.manager
    chosen = []
    for name, unit in sorted(manager.table.units.items()):
        if any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns):
            chosen.append(unit)
    return [properties.of_unit(manager, unit) for unit in chosen]


async def _list_unit_files(connection: Connection, params: Params) -> object:
    manager = connection.manager
    found = {name: str(path) for name, path in manager.loader.all_files().items()}
    return [
        {"name": name, "path": path, "state": install.state(manager.loader, name)}
        for name, path in sorted(found.items())
    ]


async def _get_unit(connection: Connection, params: Params) -> object:
    """Return a unit's properties. As in `systemctl show`, a missing unit has the LoadState not-found."""
    connection.manager.table.refresh(_name(params))
    return properties.details(connection.manager, connection.manager.table.unit(_name(params)))


async def _get_unit_file_state(connection: Connection, params: Params) -> object:
    table = connection.manager.table
    table.unit(_name(params))  # A built-in unit has a state only once it is loaded.
    return table.unit_file_state(_name(params))


async def _get_unit_by_pid(connection: Connection, params: Params) -> object:
    runner = connection.manager.unit_of_pid(int(params["pid"]))
    if runner is None:
        raise MethodError("NoUnitForPID", f"PID {params['pid']} does not belong to any loaded unit.")
    return properties.of_unit(connection.manager, connection.manager.table.units[runner.name])


async def _start_transient(connection: Connection, params: Params) -> object:
    """Create and start a unit, and return its properties. If that fails as StartUnit does, the unit stays listed."""
    manager = connection.manager
    name = _name(params)
    if manager.going_down:
        raise MethodError("ShuttingDown", f"Failed to start {name}: the machine is going down.")
    for key, value in params["properties"].items():
        if (key.startswith("Exec") or key == "Environment") and not isinstance(value, list):
            raise _invalid(f"{key} must be a list")
    unit = manager.table.add_transient(name, params["properties"])
    outcome = await manager.run_job(name, START)
    if outcome not in ("done", "skipped"):
        raise _job_error(manager, name, outcome)
    return properties.of_unit(manager, unit)


async def _wait_unit(connection: Connection, params: Params) -> object:
    """Return a unit's properties once it has ended and has no job."""
    manager = connection.manager
    unit = _loaded(manager, _name(params))
    changed = asyncio.Event()

    def wake(event: str, other: Unit) -> None:
        changed.set()

    manager.listeners.append(wake)
    try:
        while manager.table.is_up(unit.name) or any(job.unit == unit.name for job in manager.jobs()):
            changed.clear()
            await changed.wait()
    finally:
        manager.listeners.remove(wake)
    return properties.of_unit(manager, unit)


async def _reopen_log(connection: Connection, params: Params) -> object:
    try:
        _runner(connection.manager, _name(params)).streams.reopen_log()
    except OSError as error:
        raise MethodError(
            "org.freedesktop.DBus.Error.FileNotFound", f"Failed to reopen the log of {params['name']}: {error}"
        ) from None
    return {}


async def _write_input(connection: Connection, params: Params) -> object:
    runner = _runner(connection.manager, _name(params))
    if runner.streams.input is None:
        raise MethodError(_INVALID_ARGS, f"Unit {params['name']} has no standard input.")
    try:
        data = base64.b64decode(params["data"])
    except ValueError:
        raise _invalid("the data is not base64") from None
    try:
        await runner.streams.input.write(data)
    except OSError as error:
        raise MethodError(
            "org.freedesktop.DBus.Error.IOError", f"Failed to write the input of {params['name']}: {error}"
        ) from None
    if params.get("eof"):
        runner.streams.input.close()
    return {}


async def _resize(connection: Connection, params: Params) -> object:
    if not _runner(connection.manager, _name(params)).streams.resize(int(params["width"]), int(params["height"])):
        raise MethodError(_INVALID_ARGS, f"Unit {params['name']} has no terminal.")
    return {}


async def _system_state(connection: Connection, params: Params) -> object:
    manager = connection.manager
    if params.get("wait"):
        await manager.boot_finished.wait()
    failed = sum(1 for unit in manager.table.units.values() if unit.active_state == "failed")
    return {
        "SystemState": manager.system_state(),
        "NFailedUnits": failed,
        "Default": manager.loader.resolve("default.target"),
    }


async def _list_jobs(connection: Connection, params: Params) -> object:
    return [
        {"unit": job.unit, "type": job.type, "state": "running" if job.running else "waiting"}
        for job in connection.manager.jobs()
    ]


async def _list_timers(connection: Connection, params: Params) -> object:
    timers = [
        (unit, unit.timer) for _, unit in sorted(connection.manager.table.units.items()) if unit.timer is not None
    ]
    return [
        {"name": unit.name, "unit": timer.spec.unit, "next": timer.next, "last": timer.last, "active": unit.reached}
        for unit, timer in timers
    ]


async def _set_environment(connection: Connection, params: Params) -> object:
    if not all("=" in each for each in params["assignments"]):
        raise MethodError(_INVALID_ARGS, "Invalid environment assignments")
    connection.manager.base_environment |= dict(each.split("=", 1) for each in params["assignments"])
    return {}


async def _unset_environment(connection: Connection, params: Params) -> object:
    for name in params["names"]:
        connection.manager.base_environment.pop(name, None)
    return {}


async def _environment(connection: Connection, params: Params) -> object:
    return connection.manager.base_environment


def _power(verb: str) -> Callable[[Connection, Params], Awaitable[object]]:
    async def go_down(connection: Connection, params: Params) -> object:
        if params.get("silent"):
            link.take_down()
        connection.manager.begin_shutdown(verb, force=bool(params.get("force")))
        return {}

    return go_down


# The interface: systemd's method names.
METHODS: dict[str, Callable[[Connection, Params], Awaitable[object]]] = {
    "StartUnit": _start,
    "StopUnit": functools.partial(_job, job_type=STOP),
    "RestartUnit": functools.partial(_job, job_type=RESTART),
    "TryRestartUnit": _try_restart,
    "ReloadUnit": functools.partial(_job, job_type=RELOAD),
    "ReloadOrRestartUnit": _reload_or_restart,
    "TryReloadOrRestartUnit": _try_reload_or_restart,
    "KillUnit": _kill,
    "CleanUnit": _clean,
    "RotateJournal": _rotate_journal,
    "ResetFailedUnit": _reset_failed,
    "EnableUnitFiles": _enable,
    "DisableUnitFiles": _disable,
    "MaskUnitFiles": _mask,
    "UnmaskUnitFiles": _unmask,
    "Reload": _daemon_reload,
    "ListUnits": _list_units,
    "ListUnitFiles": _list_unit_files,
    "GetUnit": _get_unit,
    "GetUnitFileState": _get_unit_file_state,
    "GetUnitByPID": _get_unit_by_pid,
    "GetSystemState": _system_state,
    "GetEnvironment": _environment,
    "SetEnvironment": _set_environment,
    "UnsetEnvironment": _unset_environment,
    "ListJobs": _list_jobs,
    "ListTimers": _list_timers,
    "StartTransientUnit": _start_transient,
    "AddTransientFiles": Connection.add_transient_files,
    "WaitUnit": _wait_unit,
    "ReopenLog": _reopen_log,
    "WriteInput": _write_input,
    "ResizeUnit": _resize,
    "Subscribe": Connection.subscribe,
    "Inhibit": Connection.inhibit,
    "AttachUnit": Connection.attach,
    "PowerOff": _power("poweroff"),
    "Reboot": _power("reboot"),
    "Halt": _power("halt"),
}


async def serve(manager: Manager, scope: tasks.Scope, path: str = SOCKET_PATH) -> None:
    """Listen; connections live in `scope`."""
    count = 0

    async def connected(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal count
        count += 1
        try:
            await Connection(manager, reader, writer).serve()
        finally:
            count -= 1

    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # Other accounts must not take the connections that the runtime needs.
        if count >= (CONNECTIONS_MAX if _is_root(writer) else CONNECTIONS_MAX // 2):
            writer.close()
            return
        scope.start(connected(reader, writer))

    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).unlink(missing_ok=True)
    await asyncio.start_unix_server(accept, path, limit=LINE_BYTES_MAX)
    os.chmod(path, 0o666)
