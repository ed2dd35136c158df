"""Pure: formats the properties of a unit for `systemctl show` (systemd's systemctl-show.c and bus-print-properties.c).

Scripts read this text. So the properties come in systemd's order, whatever the order after -p, and a unit has only
those of its type.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from kubette.init import exit_status
from kubette.init.commands import status_text

_COMMANDS = ("ExecCondition", "ExecStartPre", "ExecStart", "ExecStartPost", "ExecReload", "ExecStop", "ExecStopPost")
# Each table has the properties in their order, with the values of a unit that has no such setting.
_OF_SERVICE: dict[str, object] = {
    "Type": "", "Restart": "no", "PIDFile": "", "NotifyAccess": "none", "RestartUSec": 100_000,
    "TimeoutStartUSec": 90_000_000, "TimeoutStopUSec": 90_000_000, "RemainAfterExit": False, "MainPID": 0,
    "ControlPID": 0, "StatusText": "", "Result": "success", "NRestarts": 0, "ExecMainStartTimestamp": 0,
    "ExecMainExitTimestamp": 0, "ExecMainPID": 0, "ExecMainCode": "", "ExecMainStatus": 0,
    **dict.fromkeys(_COMMANDS, ()),
}  # fmt: skip
_OF_CGROUP: dict[str, object] = {
    "Slice": "", "ControlGroup": "", "MemoryCurrent": "[not set]", "CPUUsageNSec": "[not set]",
    "TasksCurrent": "[not set]", "CPUWeight": "[not set]", "CPUQuotaPerSecUSec": "infinity", "MemoryMax": "infinity",
    "TasksMax": "infinity",
}  # fmt: skip
_OF_EXECUTION: dict[str, object] = {
    "Environment": (), "EnvironmentFiles": (), "WorkingDirectory": "", "StandardInput": "null",
    "StandardOutput": "inherit", "StandardError": "inherit", "User": "", "Group": "",
}  # fmt: skip
_OF_KILLING: dict[str, object] = {"KillMode": "control-group", "KillSignal": 15}
_OF_TYPE: dict[str, dict[str, object]] = {
    "service": _OF_SERVICE | _OF_CGROUP | _OF_EXECUTION | _OF_KILLING,
    "scope": {"TimeoutStopUSec": 90_000_000, "Result": "success"} | _OF_CGROUP | _OF_KILLING,
    "socket": {"Accept": False, "Listen": (), "ControlPID": 0, "Result": "success", "NConnections": 0, "NAccepted": 0},
    "timer": {
        "Unit": "", "NextElapseUSecRealtime": 0, "NextElapseUSecMonotonic": "infinity", "LastTriggerUSec": 0,
        "Result": "success",
    },
}  # fmt: skip
_OF_EVERY_UNIT = (
    "Id", "Names", "Requires", "Requisite", "Wants", "BindsTo", "PartOf", "Upholds", "Conflicts", "Before", "After",
    "OnSuccess", "OnFailure", "Triggers", "TriggeredBy", "PropagatesStopTo", "Documentation", "Description",
    "LoadState", "ActiveState", "SubState", "FragmentPath", "DropInPaths", "UnitFileState", "UnitFilePreset",
    "StateChangeTimestamp", "InactiveExitTimestamp", "ActiveEnterTimestamp", "ActiveExitTimestamp",
    "InactiveEnterTimestamp", "CanStart", "CanStop", "CanReload", "NeedDaemonReload", "ConditionResult",
    "ConditionTimestamp", "LoadError", "Transient", "InvocationID",
)  # fmt: skip
_OF_MANAGER = ("Version", "NFailedUnits", "Environment", "SystemState")
_TIMES = ("NextElapseUSecRealtime", "LastTriggerUSec")
_SPAN_UNITS = (
    ("y", 31_557_600_000_000), ("month", 2_629_800_000_000), ("w", 604_800_000_000), ("d", 86_400_000_000),
    ("h", 3_600_000_000), ("min", 60_000_000),
)  # fmt: skip
_NEEDS_QUOTES = re.compile(r"""[\x00-\x20\x7f"\\`$*?\['()<>|&;!]""")
_NEEDS_ESCAPE = re.compile(r'[\x00-\x1f\x7f"\\`$]')
_ESCAPES = dict(zip('\a\b\f\n\r\t\v"\\`$', 'abfnrtv"\\`$', strict=True))


def lines(unit: Mapping[str, object], wanted: Sequence[str], values_only: bool, with_empty: bool) -> list[str]:
    """Return the lines of the wanted properties, or of all. Without an Id, the properties are the manager's."""
    found = []
    for name, value in _properties(unit).items():
        if wanted and name not in wanted:
            continue
        for text in _texts(name, value):
            if text or with_empty:
                found.append(text if values_only else f"{name}={text}")
    return found


def _properties(unit: Mapping[str, Any]) -> dict[str, object]:
    if "Id" not in unit:
        return {name: unit[name] for name in _OF_MANAGER if name in unit}
    defaults = _OF_TYPE.get(unit["Id"].rpartition(".")[2], {})
    shown = {name: unit.get(name, default) for name, default in defaults.items()}
    shown |= {name: unit.get(name, "") for name in _OF_EVERY_UNIT}
    if "Unit" in unit:
        shown["Triggers"] = [unit["Unit"]]
    # init has one time for a timer, and systemd shows it on the clock by which the timer counts.
    if isinstance(shown.get("NextElapseUSecMonotonic"), int) and shown["NextElapseUSecMonotonic"]:
        shown["NextElapseUSecRealtime"] = 0
    if not shown["ConditionTimestamp"]:  # The conditions have never been checked.
        shown["ConditionResult"] = False
    if not shown["StateChangeTimestamp"]:  # The last run is forgotten.
        shown["InvocationID"] = ""
    if "InvocationID" not in unit:  # Only our services and scopes have one.
        del shown["InvocationID"]
    return shown


def _texts(name: str, value: Any) -> list[str]:
    """Return the text of each line that a property has. A list of structures has a line for each of them."""
    if name in _COMMANDS:
        return [_command(entry) for entry in value]
    if name == "EnvironmentFiles":
        return [f"{path.removeprefix('-')} (ignore_errors={_yes_or_no(path.startswith('-'))})" for path in value]
    if name == "Listen":
        return list(value)
    return [_text(name, value)]


def _text(name: str, value: Any) -> str:
    if isinstance(value, bool):
        return _yes_or_no(value)
    if isinstance(value, list | tuple):
        return " ".join(map(_quoted, value))
    if name.endswith("Timestamp") or name in _TIMES:
        return status_text.format_time(value) if value else ""
    if "USec" in name and isinstance(value, int):
        return _span(value)
    if name == "ExecMainCode":
        return {"exited": "1", "killed": "2", "dumped": "3"}.get(value, "0")
    if name.startswith("Standard"):
        return str(value).partition(":")[0]
    if name == "WorkingDirectory" and value.startswith("-"):
        return f"!{value[1:]}"
    return "[unprintable]" if "\n" in str(value) else str(value)


def _yes_or_no(is_true: bool) -> str:
    return "yes" if is_true else "no"


def _quoted(word: str) -> str:
    """Quote a word for a shell, if it needs that."""
    if not _NEEDS_QUOTES.search(word):
        return word
    escaped = _NEEDS_ESCAPE.sub(lambda found: "\\" + _ESCAPES.get(found[0], f"{ord(found[0]):03o}"), word)
    return f'"{escaped}"'


def _command(entry: Mapping[str, Any]) -> str:
    status = str(entry["status"])
    if entry["code"] != "exited":
        status += f"/{exit_status.SIGNAL_NAMES.get(entry['status'], status)}"
    parts = (
        f"path={entry['path']}",
        f"argv[]={' '.join(entry['argv'])}",
        f"ignore_errors={_yes_or_no(entry['ignore_errors'])}",
        f"start_time=[{status_text.format_time(entry.get('started', 0))}]",
        f"stop_time=[{status_text.format_time(entry.get('exited', 0))}]",
        f"pid={entry['pid']}",
        f"code={entry['code'] or '(null)'}",
        f"status={status}",
    )
    return f"{{ {' ; '.join(parts)} }}"


def _span(microseconds: int) -> str:
    """Format a time span, such as `1min 30s` or `100ms`."""
    parts = []
    for unit, size in _SPAN_UNITS:
        count, microseconds = divmod(microseconds, size)
        if count:
            parts.append(f"{count}{unit}")
    for unit, digits in (("s", 6), ("ms", 3), ("us", 0)):
        count, rest = divmod(microseconds, 10**digits)
        if count:
            parts.append(f"{count}.{rest:0{digits}}{unit}" if rest else f"{count}{unit}")
            break
    return " ".join(parts) or "0"
