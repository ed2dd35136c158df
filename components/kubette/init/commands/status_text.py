"""Pure: formats the properties of units (`properties.details`) for `systemctl status` and the lists."""

import datetime
from collections.abc import Mapping, Sequence
from typing import Any, TypedDict

from kubette.init import exit_status
from kubette.stdx import tables

DOTS = {"active": "●", "reloading": "●", "activating": "●", "deactivating": "●", "failed": "×", "inactive": "○"}
COLORS = {"active": "32", "reloading": "32", "failed": "31"}
_TREE_WIDTH = 120


class Unit(TypedDict, total=False):
    """The properties of a unit that the commands read by name."""

    Id: str
    Description: str
    Documentation: list[str]
    LoadState: str
    LoadError: str
    ActiveState: str
    SubState: str
    Result: str
    FragmentPath: str
    DropInPaths: list[str]
    UnitFileState: str
    UnitFilePreset: str
    Transient: bool
    ConditionResult: bool
    ActiveEnterTimestamp: float
    ActiveExitTimestamp: float
    InactiveEnterTimestamp: float
    InactiveExitTimestamp: float
    NextElapseUSecRealtime: float
    Unit: str
    Listen: list[str]
    Triggers: list[str]
    TriggeredBy: list[str]
    MainPID: int
    ControlPID: int
    ExecMainPID: int
    ExecMainCode: str
    ExecMainStatus: int
    ExecStart: list[dict[str, Any]]
    StatusText: str
    Processes: list[dict[str, Any]]
    TasksCurrent: int
    MemoryCurrent: int
    CPUUsageNSec: int
    ControlGroup: str


def format_bytes(count: int) -> str:
    """Format a size as systemd does, such as `912.0K` or `12.3M`."""
    if count < 1024:
        return f"{count}B"
    size = float(count)
    for unit in "KMGT":
        size /= 1024
        if size < 1024 or unit == "T":
            return f"{int(size * 10) / 10:.1f}{unit}"
    raise AssertionError("unreachable")


def format_cpu(nanoseconds: int) -> str:
    """Format a CPU time, such as `56ms`, `1.123s` or `2min 3.500s`."""
    milliseconds = nanoseconds // 1_000_000
    if milliseconds < 1000:
        return f"{milliseconds}ms"
    minutes, rest = divmod(milliseconds, 60_000)
    hours, minutes = divmod(minutes, 60)
    text = f"{rest // 1000}.{rest % 1000:03d}s"
    return (f"{hours}h " if hours else "") + (f"{minutes}min " if minutes or hours else "") + text


_SPANS = (
    (365.25 * 86400, "y", "years"),
    (30.44 * 86400, "month", "months"),
    (7 * 86400, "w", "weeks"),
    (86400, "day", "days"),
)


def format_ago(seconds: float) -> str:
    """Format an age, such as `3min 4s ago` or `4 days ago` (systemd's format_timestamp_relative)."""
    s = max(0, int(seconds))
    for length, one, many in _SPANS:
        if s >= length:
            count = int(s / length)
            return f"{count}w ago" if one == "w" and count == 1 else f"{count} {one if count == 1 else many} ago"
    if s >= 3600:
        return f"{s // 3600}h {s % 3600 // 60}min ago" if s % 3600 >= 60 else f"{s // 3600}h ago"
    if s >= 60:
        return f"{s // 60}min {s % 60}s ago" if s % 60 else f"{s // 60}min ago"
    return f"{s}s ago"


def format_time(seconds: float, zone: datetime.tzinfo | None = None) -> str:
    """Format a time, such as `Mon 2024-01-15 10:00:00 UTC`. Zero is `n/a`."""
    if not seconds:
        return "n/a"
    return datetime.datetime.fromtimestamp(int(seconds), zone).astimezone(zone).strftime("%a %Y-%m-%d %H:%M:%S %Z")


def _color(text: str, code: str, colored: bool) -> str:
    return f"\x1b[0;1;{code}m{text}\x1b[0m" if colored and code else text


def status(
    unit: Unit,
    logs: Sequence[str],
    now: float,
    zone: datetime.tzinfo | None = None,
    colored: bool = False,
    full: bool = False,
) -> str:
    """Format `systemctl status` for one unit. With `full`, long command lines are not cut."""
    state = unit["ActiveState"]
    color = COLORS.get(state, "")
    title = unit["Id"] if unit["Description"] == unit["Id"] else f"{unit['Id']} - {unit['Description']}"
    lines = [f"{_color(DOTS[state], color, colored)} {title}", f"     Loaded: {_loaded(unit)}"]
    lines += _drop_ins(unit.get("DropInPaths") or [])
    lines.append(f"     Active: {_active(unit, now, zone, color, colored)}")
    if "NextElapseUSecRealtime" in unit:
        due = unit["NextElapseUSecRealtime"]
        left = f"{format_time(due, zone)}; {format_ago(due - now).replace(' ago', ' left')}" if due else "n/a"
        lines += [f"    Trigger: {left}", f"   Triggers: ● {unit['Unit']}"]
    if not unit["ConditionResult"] and state == "inactive":
        lines.append("  Condition: start condition failed")
    lines += _field("TriggeredBy", [f"● {name}" for name in unit.get("TriggeredBy", ())])
    lines += _field("Triggers", [f"● {name}" for name in unit.get("Triggers", ())])
    lines += _field("Docs", unit["Documentation"])
    lines += _field("Listen", unit.get("Listen", ()))
    if "ExecMainPID" in unit:
        lines += _service_lines(unit, full)
    if logs:
        lines += ["", *logs]
    return "\n".join(lines)


def _field(name: str, values: Sequence[str]) -> list[str]:
    return [f"{'' if index else name + ':':>12} {value}" for index, value in enumerate(values)]


def _loaded(unit: Unit) -> str:
    state = unit["LoadState"]
    path = unit["FragmentPath"]
    if state == "not-found":
        return f"not-found (Reason: Unit {unit['Id']} not found.)"
    if state == "masked":
        return f"masked (Reason: Unit {unit['Id']} is masked.)"
    if state == "bad-setting":
        return f"bad-setting (Reason: Unit {unit['Id']} has a bad unit file setting.)"
    if state == "error":
        advice = "please adjust/correct and reload service manager"
        return f"error (Reason: Unit {unit['Id']} failed to load properly, {advice}: {unit['LoadError']})"
    if unit["Transient"] and not path:
        return "loaded (transient)"
    if not path:
        return (
            f"{state} (built-in; static)"
            if unit["UnitFileState"] in ("static", "")
            else f"{state} (built-in; {unit['UnitFileState']})"
        )
    file_state = unit["UnitFileState"]
    preset = f"; preset: {unit['UnitFilePreset']}" if file_state in ("enabled", "disabled") else ""
    return f"{state} ({path}{'; ' + file_state if file_state else ''}{preset})"


def _drop_ins(paths: Sequence[str]) -> list[str]:
    """Format the drop-in directories and their files as a small tree."""
    folders: dict[str, list[str]] = {}
    for path in paths:
        folder, _, name = path.rpartition("/")
        folders.setdefault(folder, []).append(name)
    lines = []
    for index, (folder, names) in enumerate(folders.items()):
        lines.append(("    Drop-In: " if index == 0 else "             ") + folder)
        lines.append("             └─" + ", ".join(names))
    return lines


def _active(unit: Unit, now: float, zone: datetime.tzinfo | None, color: str, colored: bool) -> str:
    state = unit["ActiveState"]
    sub = unit["SubState"]
    result = unit.get("Result", "success")
    inside = f" (Result: {result})" if state == "failed" else f" ({sub})"
    if state == "activating" and result != "success":
        inside = f" ({sub}) (Result: {result})"
    text = _color(state + (inside if state != "inactive" else " (dead)"), color, colored)
    since = {
        "active": unit["ActiveEnterTimestamp"],
        "reloading": unit["ActiveEnterTimestamp"],
        "inactive": unit["InactiveEnterTimestamp"],
        "failed": unit["InactiveEnterTimestamp"],
        "activating": unit["InactiveExitTimestamp"],
        "deactivating": unit["ActiveExitTimestamp"],
    }[state]
    return f"{text} since {format_time(since, zone)}; {format_ago(now - since)}" if since else text


def _service_lines(unit: Unit, full: bool) -> list[str]:
    lines = _ended_commands(unit)
    main = unit["MainPID"]
    processes = unit.get("Processes") or []
    commands = {entry["pid"]: entry["command"] for entry in processes}
    if main:
        lines.append(f"   Main PID: {main} ({_program(commands.get(main, ''))})")
    elif unit["ExecMainPID"] and unit["ExecMainCode"]:
        lines.append(f"   Main PID: {unit['ExecMainPID']} ({_ending(unit['ExecMainCode'], unit['ExecMainStatus'])})")
    if unit["ControlPID"]:
        lines.append(f"Cntrl PID: {unit['ControlPID']} ({_program(commands.get(unit['ControlPID'], ''))})".rjust(12))
    if unit["StatusText"]:
        lines.append(f'     Status: "{unit["StatusText"]}"')
    if processes:
        lines.append(f"      Tasks: {unit['TasksCurrent']}")
        lines.append(f"     Memory: {format_bytes(unit['MemoryCurrent'])}")
        lines.append(f"        CPU: {format_cpu(unit['CPUUsageNSec'])}")
        lines.append(f"     CGroup: {unit['ControlGroup']}")
        width = max(len(str(entry["pid"])) for entry in processes)
        for index, entry in enumerate(processes):
            branch = "└─" if index == len(processes) - 1 else "├─"
            command = entry["command"]
            shown = command if full or len(command) <= _TREE_WIDTH else command[: _TREE_WIDTH - 1] + "…"
            lines.append(f"             {branch}{entry['pid']:>{width}} {shown}")
    return lines


def _program(command: str) -> str:
    return command.split(" ")[0].rpartition("/")[2][:15] if command else "n/a"


def _ended_commands(unit: Mapping[str, Any]) -> list[str]:
    lines = []
    for key, commands in unit.items():
        if not key.startswith("Exec") or not isinstance(commands, list):
            continue
        for command in commands:
            if command.get("code"):
                ending = _ending(command["code"], command["status"])
                lines.append(f"    Process: {command['pid']} {key}={' '.join(command['argv'])} ({ending})")
    return lines


def _ending(code: str, status: int) -> str:
    described = exit_status.describe_status(code, status)
    if code == "exited" and 64 <= status <= 78:  # Only the journal has the names of sysexits.h.
        return f"code={code}, status={status}"
    if code == "exited":
        return f"code={code}, status={described.removesuffix('/n/a')}"
    return f"code={code}, signal={described.partition('/')[2]}"


def table(rows: Sequence[Sequence[str]], headings: Sequence[str]) -> list[str]:
    """Format rows as left-aligned columns. The last column is not padded."""
    widths = tables.column_widths([headings, *rows])
    return [" ".join(tables.padded(row, widths)).rstrip() for row in [headings, *rows]]


def list_timers(
    timers: Sequence[Mapping[str, Any]], now: float, show_all: bool, legend: bool, zone: datetime.tzinfo | None = None
) -> str:
    """Format `systemctl list-timers`, with the next timer first."""
    rows = []
    for each in sorted(timers, key=lambda one: (one["next"] or float("inf"), one["name"])):
        due = each["next"]
        last = each["last"]
        left = format_ago(due - now).replace(" ago", " left") if due else "n/a"
        passed = format_ago(now - last) if last else "n/a"
        rows.append((format_time(due or 0.0, zone), left, format_time(last, zone), passed, each["name"], each["unit"]))
    return _listing("timers", rows, ("NEXT", "LEFT", "LAST", "PASSED", "UNIT", "ACTIVATES"), show_all, legend)


def list_sockets(units: Sequence[Unit], show_all: bool, legend: bool) -> str:
    """Format `systemctl list-sockets`."""
    rows = []
    for unit in units:
        services = ", ".join(unit.get("Triggers", ()))
        rows += [(listen.rpartition(" ")[0], unit["Id"], services) for listen in unit.get("Listen", ())]
    return _listing("sockets", sorted(rows), ("LISTEN", "UNIT", "ACTIVATES"), show_all, legend)


def _listing(kind: str, rows: Sequence[Sequence[str]], headings: Sequence[str], show_all: bool, legend: bool) -> str:
    lines = table(rows, headings) if rows else [""]
    if not legend:
        return "\n".join(lines[1:])
    hint = [] if show_all else [f"Pass --all to see loaded but inactive {kind}, too."]
    return "\n".join([*lines, "", f"{len(rows)} {kind} listed.", *hint]).lstrip("\n")


def list_units(units: Sequence[Unit], show_all: bool, legend: bool, plain: bool, by_state: bool = False) -> str:
    """Format `systemctl list-units`. `by_state` says that the units were filtered by state."""
    rows = []
    for unit in units:
        bad = unit["ActiveState"] == "failed" or unit["LoadState"] not in ("loaded",)
        mark = "" if plain else ("● " if bad else "  ")
        rows.append((mark + unit["Id"], unit["LoadState"], unit["ActiveState"], unit["SubState"], unit["Description"]))
    headings = ("UNIT" if plain else "  UNIT", "LOAD", "ACTIVE", "SUB", "DESCRIPTION")
    lines = table(rows, headings)
    if not legend:
        return "\n".join(lines[1:])
    if rows:
        lines += [
            "",
            "LOAD   = Reflects whether the unit definition was properly loaded.",
            "ACTIVE = The high-level unit activation state, i.e. generalization of SUB.",
            "SUB    = The low-level unit activation state, values depend on unit type.",
        ]
    count = f"{len(rows)} loaded units listed."
    if by_state and not show_all:
        return "\n".join([*lines, count])
    count += "" if show_all else " Pass --all to see loaded but inactive units, too."
    return "\n".join([*lines, count, "To show all installed unit files use 'systemctl list-unit-files'."])
