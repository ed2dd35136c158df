"""A unit as `GetUnit` and the events show it: systemd's property names.

Times are Unix seconds (float), 0 when it has not happened.
"""

import os

from kubette.init.execution import cgroup
from kubette.init.manager import Manager
from kubette.init.unit_files.loader import LoadedUnit
from kubette.init.unit_files.service_spec import DEPENDENCY_KEYS
from kubette.init.units.service_runner import ExecInfo, ServiceRunner
from kubette.init.units.unit import Unit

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
    if unit.timer is not None:
        properties |= {
            "Unit": unit.timer.spec.unit,
            "NextElapseUSecRealtime": unit.timer.next or 0.0,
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
    properties |= {key: list(spec.of(key)) for key in DEPENDENCY_KEYS}
    properties["UnitFileState"] = manager.table.unit_file_state(unit.name)
    properties["UnitFilePreset"] = "enabled"  # systemd's default without preset files
    properties["NeedDaemonReload"] = not unit.transient and manager.loader.changed_on_disk(unit.loaded)
    properties["Names"] = [unit.name]
    properties["CanStart"] = unit.loaded.load_state == "loaded" and not spec.refuse_manual_start
    properties["CanStop"] = not spec.refuse_manual_stop
    properties["CanReload"] = unit.runner is not None and bool(unit.runner.spec.commands.get("ExecReload"))
    if unit.runner is None:
        if unit.name.endswith(".service"):
            properties |= {"Result": "success", "MainPID": 0, "ExecMainStatus": 0, "NRestarts": 0}
        return properties
    service = unit.runner.spec
    limits = cgroup.limits(service.resources)
    pids = unit.runner.members()[:PROCESSES_MAX] if unit.active_state not in ("inactive", "failed") else []
    properties |= {
        "TriggeredBy": _active_sockets(manager, unit.name),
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
        "ControlGroup": f"/{unit.runner.control_group}",
        "CPUQuotaPerSecUSec": _quota(limits.cpu_quota_us / limits.cpu_period_us),
        "CPUWeight": limits.cpu_weight or "[not set]",
        "MemoryMax": limits.memory_bytes or "infinity",
        "TasksMax": limits.tasks or "infinity",
        "Processes": [{"pid": pid, "command": _command_line(pid)} for pid in pids],
        "TasksCurrent": sum(_tasks(pid) for pid in pids),
        "MemoryCurrent": sum(_memory(pid) for pid in pids),
        "CPUUsageNSec": int(sum(_cpu_s(pid) for pid in pids) * 1e9),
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
        found.append({**setting, "pid": run.pid, "code": run.code, "status": run.status})
    return found


def _active_sockets(manager: Manager, service: str) -> list[str]:
    return [name for name, socket in manager.table.sockets.items() if socket.descriptors_for(service)]


def _quota(seconds: float) -> str:
    return "infinity" if not seconds else f"{seconds * 1000:g}ms" if seconds < 1 else f"{seconds:g}s"


def _usec(seconds: float) -> int | str:
    return "infinity" if seconds == float("inf") else int(seconds * 1e6)


def _command_line(pid: int) -> str:
    try:
        with open(f"/proc/{pid}/cmdline", "rb") as file:
            text = file.read().rstrip(b"\0").replace(b"\0", b" ").decode(errors="replace")
        if text:
            return text
        with open(f"/proc/{pid}/comm") as comm:
            return f"[{comm.read().strip()}]"
    except OSError:
        return ""


def _tasks(pid: int) -> int:
    try:
        return len(os.listdir(f"/proc/{pid}/task"))
    except OSError:
        return 0


def _memory(pid: int) -> int:
    """Return a process's proportional set size, because warm-started programs share most pages with init."""
    try:
        with open(f"/proc/{pid}/smaps_rollup") as file:
            return next((int(line.split()[1]) * 1024 for line in file if line.startswith("Pss:")), 0)
    except OSError:
        return 0


def _cpu_s(pid: int) -> float:
    try:
        with open(f"/proc/{pid}/stat", "rb") as file:
            fields = file.read().rpartition(b")")[2].split()
    except OSError:
        return 0.0
    ticks: int = os.sysconf("SC_CLK_TCK")
    return (int(fields[11]) + int(fields[12])) / ticks
