"""A unit as `GetUnit` and the events show it: systemd's property names.

Times are Unix seconds (float), 0 when it has not happened.
"""

import dataclasses

from kubette.init.execution import cgroup, processes
from kubette.init.manager import Manager
from kubette.init.unit_files.loader import LoadedUnit
from kubette.init.unit_files.service_spec import DEPENDENCY_KEYS
from kubette.init.units.service_runner import ExecInfo, ServiceRunner
from kubette.init.units.timers import Timer
from kubette.init.units.unit import Unit
from kubette.kernel import proc_stat
from kubette.stdx import control_groups, process_usage

# The status shows at most this many processes of a unit.
PROCESSES_MAX = 500


def of_unit(manager: Manager, unit: Unit) -> dict[str, object]:
    """Return the properties that are cheap enough to send with every event."""
    loaded = unit.loaded
    times = unit.times
    properties: dict[str, object] = {
        "Id": unit.name,
        "Description": loaded.unit.description,
        "Documentation": list(loaded.unit.documentation),
        "LoadState": loaded.load_state,
        "ActiveState": unit.active_state,
        "SubState": unit.sub_state,
        "FragmentPath": loaded.fragment_path,
        "DropInPaths": list(loaded.drop_in_paths),
        "Transient": unit.transient or loaded.is_transient,
        "ConditionResult": unit.condition_result,
        "ConditionTimestamp": times.condition,
        "LoadError": _load_error(loaded),
        "StateChangeTimestamp": times.state_change,
        "ActiveEnterTimestamp": times.active_enter,
        "ActiveExitTimestamp": times.active_exit,
        "InactiveEnterTimestamp": times.inactive_enter,
        "InactiveExitTimestamp": times.inactive_exit,
    }
    if unit.runner is not None:
        runner = unit.runner
        info = unit.runner.exec_info
        properties |= {
            "Type": runner.spec.type,
            "Restart": runner.spec.restart,
            "MainPID": runner.main_pid,
            "ControlPID": runner.control_pid,
            "ExecMainPID": info.pid,
            "ExecMainStartTimestamp": info.started,
            "ExecMainExitTimestamp": info.exited,
            "ExecMainCode": info.code,
            "ExecMainStatus": info.status,
            "NRestarts": runner.machine.n_restarts,
            "Result": runner.machine.result,
            "StatusText": runner.status_text,
            "InvocationID": runner.invocation_id,
            "Slice": runner.spec.slice,
        }
    if unit.name.endswith(".slice") and _is_slice_in_use(manager, unit.name):
        properties |= {"ActiveState": "active", "SubState": "active"}
    if unit.timer is not None:
        properties |= {
            "Unit": unit.timer.spec.unit,
            "NextElapseUSecRealtime": unit.timer.next or 0.0,
            "NextElapseUSecMonotonic": _next_monotonic(manager, unit.timer),
            "LastTriggerUSec": unit.timer.last,
        }
    if unit.socket is not None:
        spec = unit.socket.spec
        properties |= {
            "Listen": [f"{listen} ({listen.kind})" for listen in spec.listens],
            "Triggers": [*unit.socket.connections] if spec.accepts else [spec.service],
            "Accept": spec.accepts,
            "NAccepted": unit.socket.accepted,
            "NConnections": len(unit.socket.connections),
            "Result": unit.socket.result,
        }
    return properties


def _is_slice_in_use(manager: Manager, name: str) -> bool:
    """Return whether systemd would have started the slice. Ours are only the names of cgroups."""
    if name in ("-.slice", "system.slice"):
        return True
    path = f"{control_groups.slice_path(name)}/"
    running = (unit.runner for unit in manager.table.units.values() if unit.runner is not None and unit.is_up)
    return any(runner.control_group.startswith(path) for runner in running)


def _next_monotonic(manager: Manager, timer: Timer) -> int | str:
    if timer.next is None:
        return "infinity"
    if timer.spec.calendars:
        return 0
    return _usec(manager.clock.monotonic() + timer.next - manager.clock.wall())


def _load_error(loaded: LoadedUnit) -> str:
    """Return why a unit is not loaded. For a broken file, systemd leaves the cause to the journal, and we name it."""
    if loaded.error or loaded.load_state == "loaded":
        return loaded.error
    name, text = loaded.refusal
    return f'org.freedesktop.systemd1.{name} "{text}"'


def details(manager: Manager, unit: Unit) -> dict[str, object]:
    """Return all properties for `GetUnit`, including dependencies, settings and processes."""
    properties = of_unit(manager, unit)
    spec = unit.loaded.unit
    properties |= _dependencies(manager, unit)
    properties["UnitFileState"] = "" if unit.name.endswith(".slice") else manager.table.unit_file_state(unit.name)
    # This is systemd's default without preset files.
    properties["UnitFilePreset"] = "enabled" if properties["UnitFileState"] else ""
    properties["NeedDaemonReload"] = not unit.transient and manager.loader.changed_on_disk(unit.loaded)
    properties["Names"] = [unit.name, *manager.loader.aliases(unit.name)]
    can_start = unit.loaded.load_state == "loaded" and not unit.name.endswith(".scope")
    properties["CanStart"] = can_start and not spec.refuse_manual_start
    properties["CanStop"] = not spec.refuse_manual_stop
    properties["CanReload"] = unit.runner is not None and bool(unit.runner.spec.commands.get("ExecReload"))
    if unit.runner is None:
        if unit.name.endswith(".service"):
            properties |= {"Result": "success", "MainPID": 0, "ExecMainStatus": 0, "NRestarts": 0}
        return properties
    service = unit.runner.spec
    limits = cgroup.limits(service.resources)
    pids = unit.runner.members()[:PROCESSES_MAX] if unit.active_state not in ("inactive", "failed") else []
    stats = [stat for pid in pids if (stat := proc_stat.read(pid))]
    properties |= {
        "NotifyAccess": service.notify_access,
        "KillMode": service.kill_mode,
        "KillSignal": service.kill_signal,
        "PIDFile": service.pid_file,
        "User": service.user,
        "Group": service.group,
        "WorkingDirectory": service.working_directory,
        "Environment": [f"{name}={value}" for name, value in service.environment],
        "EnvironmentFiles": list(service.environment_files),
        "StandardInput": service.standard_input,
        "StandardOutput": service.standard_output,
        "StandardError": service.standard_error,
        "RestartUSec": _usec(service.restart_s),
        "TimeoutStartUSec": _usec(service.timeout_start_s),
        "TimeoutStopUSec": _usec(service.timeout_stop_s),
        "RemainAfterExit": service.remain_after_exit,
        "CPUQuotaPerSecUSec": limits.cpu_quota_us * 10**6 // limits.cpu_period_us or "infinity",
        "CPUWeight": limits.cpu_weight or "[not set]",
        "MemoryMax": limits.memory_bytes or "infinity",
        "TasksMax": limits.tasks or "infinity",
        "Processes": [{"pid": pid, "command": _command_line(pid)} for pid in pids],
    }
    if pids:  # A unit without processes has no cgroup.
        ticks = sum(stat.own_ticks + stat.children_ticks for stat in stats)
        properties |= {
            "ControlGroup": f"/{unit.runner.control_group}",
            "TasksCurrent": sum(stat.threads for stat in stats),
            "MemoryCurrent": process_usage.memory(pids).resident,  # Warm-started programs share most pages with init.
            "CPUUsageNSec": ticks * 10**9 // proc_stat.TICKS_PER_S,
        }
    for key in service.commands:
        properties[key] = _commands(unit.runner, key)
    return properties


def _commands(runner: ServiceRunner, key: str) -> list[dict[str, object]]:
    """Return the commands of a setting, each with its result in the latest run."""
    found: list[dict[str, object]] = []
    for index, command in enumerate(runner.spec.commands[key]):
        run = runner.command_runs.get((key, index), ExecInfo())
        setting = {"path": command.path, "argv": list(command.argv), "ignore_errors": command.ignore_failure}
        found.append(setting | dataclasses.asdict(run))
    return found


def _dependencies(manager: Manager, unit: Unit) -> dict[str, list[str]]:
    """Return a unit's dependencies. An order shows on both of its units, whichever of them has the setting."""
    graph = manager.table.graph()
    found = {key: list(unit.loaded.unit.of(key)) for key in DEPENDENCY_KEYS}
    sockets = [name for name, socket in manager.table.sockets.items() if socket.descriptors_for(unit.name)]
    timers = [
        other.name
        for other in manager.table.units.values()
        if other.timer is not None and other.is_up and other.timer.spec.unit == unit.name
    ]
    before = [*found["Before"], *graph.that_name(unit.name, ["After"])]
    if unit.timer is not None:
        before.append(unit.timer.spec.unit)
    after = [*found["After"], *graph.that_name(unit.name, ["Before"]), *timers]
    found["Before"] = [name for name in dict.fromkeys(before) if "@." not in name]
    found["After"] = list(dict.fromkeys(after))
    found["TriggeredBy"] = [*sockets, *timers]
    return found


def _usec(seconds: float) -> int | str:
    return "infinity" if seconds == float("inf") else int(seconds * 1e6)


def _command_line(pid: int) -> str:
    try:
        with open(f"/proc/{pid}/cmdline", "rb") as file:
            text = file.read().rstrip(b"\0").replace(b"\0", b" ").decode(errors="replace")
    except OSError:
        return ""
    return text or f"[{processes.name_of(pid)}]"
