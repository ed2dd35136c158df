"""`systemctl`: asks init over its control socket, and prints as systemd's does (systemctl(1)).

Exit codes: 0; 1 a request failed; 3 a unit is not active (`status`, `is-active`); 4 there is no such unit; 5 it is not
loaded (`stop`).
"""

import os
import sys
from collections.abc import Callable, Sequence

from kubette.init.commands import help_texts, show_text, status_text, unit_file_commands
from kubette.init.commands.bus import Bus, BusError, NotBooted
from kubette.init.commands.systemctl_options import Options, UsageError, escaped, mangle, need
from kubette.stdx.clock import SYSTEM_CLOCK

_NO_INSTALL = """The unit files have no installation config (WantedBy=, RequiredBy=, Also=,
Alias= settings in the [Install] section, and DefaultInstance= for template
units). This means they are not meant to be enabled using systemctl.

Possible reasons for having this kind of units are:
• A unit may be statically enabled by being symlinked from another unit's
  .wants/ or .requires/ directory.
• A unit's purpose may be to act as a helper for some other unit which has
  a requirement dependency on it.
• A unit may be started when needed via activation (socket, path, timer,
  D-Bus, udev, scripted systemctl call, ...).
• In case of template units, the unit is meant to be enabled with some
  instance name specified."""
_LOG_LINES = 10
_JOB_EXIT_CODES = {"JobTypeNotApplicable": 3, "NoSuchUnit": 5}


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command; returns the exit code."""
    words = sys.argv[1:] if argv is None else list(argv)
    if "--version" in words:
        print("systemd 252 (kubette-init)")
        return 0
    if "--help" in words or "-h" in words:
        print(help_texts.SYSTEMCTL)
        # The completion script on every machine's disk reads this line (machines/disk/shell_profile.py).
        print("\nCommands:", *sorted(COMMANDS))
        return 0
    try:
        options = Options(words)
        command, names = (options.words[0], options.words[1:]) if options.words else ("list-units", [])
        if command not in COMMANDS:
            raise UsageError(f"Unknown command verb {command}.")
        for attribute, commands in (
            ("runtime", ("edit", "mask", "unmask", "set-property")),
            ("drop_in", ("edit",)),
            ("what", ("clean",)),
        ):
            if options.has(attribute) and command not in commands:
                raise UsageError(
                    f"systemctl: option '--{attribute.replace('_', '-')}' has no meaning for {command} here"
                )
        # Debian's maintainer scripts pass these two options.
        if options.last("root", "/") != "/":
            raise UsageError("systemctl: option '--root' can only be / here")
        if options.last("preset_mode", "full") not in ("full", "enable-only"):
            raise UsageError("systemctl: option '--preset-mode' can only be full or enable-only here")
        if options.has("user"):
            raise UsageError("Failed to connect to bus: this machine has no service managers for users")
        if options.has("wait") and command != "is-system-running":
            raise UsageError(f"systemctl: option '--wait' has no meaning for {command} here")
        return COMMANDS[command](Bus(), names, options)
    except (UsageError, BusError) as error:
        print(error, file=sys.stderr)
        return 1
    except NotBooted:
        print("System has not been booted with systemd as init system (PID 1). Can't operate.", file=sys.stderr)
        print("Failed to connect to bus: Host is down", file=sys.stderr)
        return 1
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
        return 1


def _warn_changed(name: str) -> None:
    print(
        (
            f"Warning: The unit file, source configuration file or drop-ins of {name} changed on disk. Run 'systemctl "
            "daemon-reload' to reload units."
        ),
        file=sys.stderr,
    )


def _expand(bus: Bus, names: Sequence[str]) -> list[str]:
    """Replace each pattern with the names of the loaded units that it matches."""
    found: list[str] = []
    for name in names:
        found.extend(
            [unit["Id"] for unit in bus.call("ListUnits", patterns=[name])]
            if any(mark in name for mark in "*?[")
            else [name]
        )
    return found


def _job(method: str, verb: str, **more: str) -> Callable[[Bus, list[str], Options], int]:
    """Return a command such as start, stop or restart. It runs one job for each unit, in the order given."""

    def run(bus: Bus, names: list[str], options: Options) -> int:
        code = 0
        for name in names:
            if escaped(name) != name and not options.has("quiet"):
                advice = "maybe you should use systemd-escape?"
                print(f'Invalid unit name "{name}" escaped as "{escaped(name)}" ({advice}).', file=sys.stderr)
        for name in _expand(bus, need(names)):
            unit = bus.call("GetUnit", name=name)
            if unit["NeedDaemonReload"]:
                _warn_changed(name)
            try:
                bus.call(method, name=name, wait=not options.has("no_block"), **more)
            except BusError as error:
                print(_job_failure(error, verb, name), file=sys.stderr)
                code = _JOB_EXIT_CODES.get(error.name, 1)
        if verb == "stop" and not code and not options.has("quiet"):
            _warn_of_sockets(bus, _expand(bus, need(names)))
        return code

    return run


def _job_failure(error: BusError, verb: str, name: str) -> str:
    if error.name in ("JobFailed", "JobTimeout", "JobCanceled", "JobDependency", "UnitInactive"):
        return error.message
    text = f"Failed to {verb} {name}: {error.message}"
    if error.name in ("NoSuchUnit", "UnitMasked", "JobTypeNotApplicable"):
        return text
    return f"{text}\nSee system logs and 'systemctl status {name}' for details."


def _warn_of_sockets(bus: Bus, stopped: list[str]) -> None:
    for name in stopped:
        if sockets := bus.call("GetUnit", name=name).get("TriggeredBy"):
            print(f"Warning: Stopping {name}, but it can still be activated by:", *sockets, sep="\n  ", file=sys.stderr)


def _isolate(bus: Bus, names: list[str], options: Options) -> int:
    if len(names) > 1:
        raise UsageError("Too many arguments.")
    return _job("StartUnit", "start", mode="isolate")(
        bus, [name if "." in name else f"{name}.target" for name in names], options
    )


def _enter(target: str) -> Callable[[Bus, list[str], Options], int]:
    return lambda bus, names, options: _isolate(bus, [target, *names], options)


def _call_each(bus: Bus, units: Sequence[str], method: str, verb: str, **params: object) -> int:
    code = 0
    for name in units:
        try:
            bus.call(method, name=name, **params)
        except BusError as error:
            print(f"Failed to {verb} unit {name}: {error.message}", file=sys.stderr)
            code = 1
    return code


def _clean(bus: Bus, names: list[str], options: Options) -> int:
    kinds = options.list("what") or ["cache", "runtime"]
    return _call_each(bus, _expand(bus, need(names)), "CleanUnit", "clean", mask=kinds)


def _enable(bus: Bus, names: list[str], options: Options) -> int:
    units = need(names)
    result = bus.call("EnableUnitFiles", names=units)
    unit_file_commands.print_changes(result["changes"], options.has("quiet"))
    if not result["carriesInstallInfo"]:
        print(_NO_INSTALL, file=sys.stderr)
    return _job("StartUnit", "start")(bus, units, options) if options.has("now") else 0


def _disable(bus: Bus, names: list[str], options: Options) -> int:
    units = need(names)
    unit_file_commands.print_changes(bus.call("DisableUnitFiles", names=units)["changes"], options.has("quiet"))
    return _job("StopUnit", "stop")(bus, units, options) if options.has("now") else 0


def _reenable(bus: Bus, names: list[str], options: Options) -> int:
    unit_file_commands.print_changes(bus.call("DisableUnitFiles", names=need(names))["changes"], options.has("quiet"))
    return _enable(bus, names, options)


def _mask(bus: Bus, names: list[str], options: Options) -> int:
    units = need(names)
    for name in units:
        if bus.call("GetUnit", name=name)["LoadState"] == "not-found":
            print(f"Unit {name} does not exist, proceeding anyway.", file=sys.stderr)
    unit_file_commands.print_changes(
        bus.call("MaskUnitFiles", names=units, runtime=options.has("runtime"))["changes"], options.has("quiet")
    )
    return _job("StopUnit", "stop")(bus, units, options) if options.has("now") else 0


def _unmask(bus: Bus, names: list[str], options: Options) -> int:
    unit_file_commands.print_changes(
        bus.call("UnmaskUnitFiles", names=need(names), runtime=options.has("runtime"))["changes"], options.has("quiet")
    )
    return 0


def _is_state(accepted: tuple[str, ...]) -> Callable[[Bus, list[str], Options], int]:
    """Return the command is-active or is-failed. It prints the states, and exits with 0 if any is in `accepted`."""

    def run(bus: Bus, names: list[str], options: Options) -> int:
        found = False
        for name in _expand(bus, need(names)):
            unit = bus.call("GetUnit", name=name)
            found = found or unit["ActiveState"] in accepted
            if not options.has("quiet"):
                print(unit["ActiveState"])
        if found:
            return 0
        if "failed" in accepted:
            return 1
        return 3

    return run


def _is_enabled(bus: Bus, names: list[str], options: Options) -> int:
    code = 1
    for name in need(names):
        state = bus.call("GetUnitFileState", name=name)
        if state in ("", "bad"):
            cause = "Too many levels of symbolic links" if state else "No such file or directory"
            print(f"Failed to get unit file state for {name}: {cause}", file=sys.stderr)
            continue
        if not options.has("quiet"):
            print(state)
        if state in ("enabled", "enabled-runtime", "static", "alias", "indirect", "generated", "transient"):
            code = 0
    return code


def _log_lines(unit: status_text.Unit, count: int, mode: str) -> list[str]:
    from kubette.init.output import journal, journal_text

    if unit["LoadState"] == "not-found" or not count:
        return []
    boots = journal.tail(journal_text.Filter(), 1)
    wanted = journal_text.Filter(units=(unit["Id"],), boot_id=boots[-1].boot_id if boots else "")
    return [journal_text.render(record, mode) for record in journal.tail(wanted, count)]


def _status(bus: Bus, names: list[str], options: Options) -> int:
    if not names:
        return _machine_status(bus)
    code = 0
    from kubette.init.output import journal_text

    lines = int(options.last("lines", str(_LOG_LINES)))
    mode = options.last("output", "short")
    if mode not in journal_text.OUTPUT_MODES:
        raise UsageError(f"Unknown output '{mode}'.")
    shown = 0
    for name in _expand(bus, [_name_of(bus, name) for name in names]):
        unit = bus.call("GetUnit", name=name)
        if unit["LoadState"] == "not-found" and unit["ActiveState"] == "inactive":
            print(f"Unit {name} could not be found.", file=sys.stderr)
            code = code or 4
            continue
        if shown:
            print()
        shown += 1
        if unit["NeedDaemonReload"]:
            _warn_changed(name)
        print(
            status_text.status(
                unit,
                _log_lines(unit, lines, mode),
                SYSTEM_CLOCK.wall(),
                colored=sys.stdout.isatty(),
                full=options.has("full"),
            )
        )
        if unit["ActiveState"] not in ("active", "reloading"):
            code = code or 3
    return code


def _name_of(bus: Bus, name: str) -> str:
    """Return the name of the unit that a word means. A PID means the unit of that process."""
    if name.isdigit():
        unit: str = bus.call("GetUnitByPID", pid=int(name))["Id"]
        return unit
    return mangle(name)


def _machine_status(bus: Bus) -> int:
    state = bus.call("GetSystemState")
    units = bus.call("ListUnits")
    print(
        f"● {os.uname().nodename}\n    State: {state['SystemState']}\n    Units: {len(units)} loaded\n"
        f"   Failed: {state['NFailedUnits']} units"
    )
    for unit in units:
        if unit.get("MainPID"):
            print(f"           ├─{unit['Id']}\n           │ └─{unit['MainPID']}")
    return 0


def _cat(bus: Bus, names: list[str], options: Options) -> int:
    code = 0
    for index, name in enumerate(need(names)):
        unit = bus.call("GetUnit", name=name)
        paths = [path for path in (unit["FragmentPath"], *unit["DropInPaths"]) if path]
        if not paths:
            print(f"No files found for {name}.", file=sys.stderr)
            code = 1
            continue
        if unit["NeedDaemonReload"]:
            _warn_changed(name)
        for position, path in enumerate(paths):
            try:
                with open(path, "rb") as file:
                    content = file.read()
            except OSError as error:
                print(f"Failed to cat {path}: {error.strerror}", file=sys.stderr)
                code = 1
                continue
            if index or position:
                print()
            print(f"# {path}", flush=True)
            sys.stdout.buffer.write(content if content.endswith(b"\n") else content + b"\n")
    return code


def _show(bus: Bus, names: list[str], options: Options) -> int:
    wanted = options.list("property")
    # Without -p, empty properties are left out. Ansible takes even an empty LoadError= for an error.
    with_empty = options.has("property") or options.has("all")

    def print_properties(properties: dict[str, object]) -> None:
        if wanted or not options.has("property"):
            for line in show_text.lines(properties, wanted, options.has("value"), with_empty):
                print(line)

    if not names:
        variables = [f"{name}={value}" for name, value in sorted(bus.call("GetEnvironment").items())]
        print_properties({"Version": "252", "Environment": variables, **bus.call("GetSystemState")})
        return 0
    for index, name in enumerate(_expand(bus, need(names))):
        if "@." in name:
            raise UsageError(
                f"Failed to get properties: Unit name {name} is neither a valid invocation ID nor unit name."
            )
        if index:
            print()
        print_properties(bus.call("GetUnit", name=name))
    return 0


def _print_lines(text: str) -> None:
    """Print nothing for an empty list, because scripts count its lines."""
    if text:
        print(text)


def _list_units(bus: Bus, names: list[str], options: Options) -> int:
    units = bus.call("ListUnits", patterns=[mangle(name) if "." in name else name for name in names] or None)
    kinds = options.list("type")
    states = options.list("state")
    if options.has("failed"):
        states.append("failed")
    if kinds:
        units = [unit for unit in units if unit["Id"].rpartition(".")[2] in kinds]
    if states:
        units = [unit for unit in units if {unit["ActiveState"], unit["SubState"], unit["LoadState"]} & set(states)]
    elif not options.has("all") and not names:
        units = [unit for unit in units if unit["ActiveState"] != "inactive"]
    _print_lines(
        status_text.list_units(
            units, options.has("all"), not options.has("no_legend"), options.has("plain"), bool(states)
        )
    )
    return 0


def _list_unit_files(bus: Bus, names: list[str], options: Options) -> int:
    files = bus.call("ListUnitFiles")
    kinds = options.list("type")
    states = options.list("state")
    import fnmatch

    patterns = [mangle(name) for name in names] or ["*"]
    rows = []
    for file in files:
        if kinds and file["name"].rpartition(".")[2] not in kinds:
            continue
        if states and file["state"] not in states:
            continue
        if any(fnmatch.fnmatchcase(file["name"], pattern) for pattern in patterns):
            preset = "enabled" if file["state"] not in ("static", "alias", "transient") else "-"
            rows.append((file["name"], file["state"], preset))
    lines = status_text.table(rows, ("UNIT FILE", "STATE", "PRESET"))
    _print_lines("\n".join(lines[1:] if options.has("no_legend") else [*lines, "", f"{len(rows)} unit files listed."]))
    return 0 if rows else 1


def _list_none(kind: str) -> Callable[[Bus, list[str], Options], int]:
    """Return a command that prints an empty list, for a type of unit that machines do not have."""

    def run(bus: Bus, names: list[str], options: Options) -> int:
        if not options.has("no_legend"):
            print(f"0 {kind}s listed.\nPass --all to see loaded but inactive {kind}s, too.")
        return 0

    return run


def _list_timers(bus: Bus, names: list[str], options: Options) -> int:
    import fnmatch

    timers = []
    for timer in bus.call("ListTimers"):
        if not names or any(fnmatch.fnmatchcase(timer["name"], name) for name in names):
            timers.append(timer)
    shown = [each for each in timers if each["active"] or options.has("all")]
    print(status_text.list_timers(shown, SYSTEM_CLOCK.wall(), options.has("all"), not options.has("no_legend")))
    return 0


def _list_sockets(bus: Bus, names: list[str], options: Options) -> int:
    units = bus.call("ListUnits", patterns=names or ["*.socket"])
    shown = [unit for unit in units if unit["ActiveState"] != "inactive" or options.has("all")]
    print(status_text.list_sockets(shown, options.has("all"), not options.has("no_legend")))
    return 0


def _list_jobs(bus: Bus, names: list[str], options: Options) -> int:
    jobs = [(str(number), job["unit"], job["type"], job["state"]) for number, job in enumerate(bus.call("ListJobs"), 1)]
    if not jobs:
        if not options.has("no_legend"):
            print("No jobs running.")
        return 0
    lines = status_text.table(jobs, ("JOB", "UNIT", "TYPE", "STATE"))
    print("\n".join(lines[1:] if options.has("no_legend") else [*lines, "", f"{len(jobs)} jobs listed."]))
    return 0


def _set_environment(bus: Bus, names: list[str], options: Options) -> int:
    if not names:
        raise UsageError("Too few arguments.")
    if wrong := [name for name in names if "=" not in name]:
        raise UsageError(f"Failed to set environment: Invalid environment assignments: {wrong[0]}")
    bus.call("SetEnvironment", assignments=names)
    return 0


def _unset_environment(bus: Bus, names: list[str], options: Options) -> int:
    if not names:
        raise UsageError("Too few arguments.")
    bus.call("UnsetEnvironment", names=names)
    return 0


def _daemon_reload(bus: Bus, names: list[str], options: Options) -> int:
    bus.call("Reload")
    return 0


def _reset_failed(bus: Bus, names: list[str], options: Options) -> int:
    if not names:
        bus.call("ResetFailedUnit")
    return _call_each(bus, [mangle(name) for name in names], "ResetFailedUnit", "reset failed state of")


def _kill(bus: Bus, names: list[str], options: Options) -> int:
    whom = options.last("whom", "all")
    return _call_each(bus, need(names), "KillUnit", "kill", whom=whom, signal=options.last("signal", "SIGTERM"))


def _is_system_running(bus: Bus, names: list[str], options: Options) -> int:
    state = bus.call("GetSystemState", wait=options.has("wait"))["SystemState"]
    if not options.has("quiet"):
        print(state)
    return 0 if state == "running" else 1


def _get_default(bus: Bus, names: list[str], options: Options) -> int:
    default = bus.call("GetSystemState")["Default"]
    print("multi-user.target" if default == "default.target" else default)
    return 0


def _set_default(bus: Bus, names: list[str], options: Options) -> int:
    """Link default.target to another target."""
    if len(names) != 1:
        raise UsageError("Too few arguments." if not names else "Too many arguments.")
    target = names[0] if names[0].endswith(".target") else names[0] + ".target"
    unit = bus.call("GetUnit", name=target)
    if unit["LoadState"] == "not-found":
        print(f"Failed to set default target: Unit file {target} does not exist.", file=sys.stderr)
        return 1
    link = "/etc/systemd/system/default.target"
    if os.path.islink(link):
        os.unlink(link)
        print(f'Removed "{link}".', file=sys.stderr)
    path = unit["FragmentPath"] or f"/usr/lib/systemd/system/{target}"
    os.symlink(path, link)
    print(f"Created symlink {link} → {path}.", file=sys.stderr)
    bus.call("Reload")
    return 0


def _list_dependencies(bus: Bus, names: list[str], options: Options) -> int:
    """Print the tree of the units that a unit requires and wants."""

    def walk(name: str, indent: str, seen: tuple[str, ...]) -> None:
        unit = bus.call("GetUnit", name=name)
        children = sorted(parents.get(name, ()) if reverse else {*unit["Requires"], *unit["Wants"], *unit["BindsTo"]})
        for index, child in enumerate(children):
            last = index == len(children) - 1
            state = bus.call("GetUnit", name=child)["ActiveState"]
            print(f"{status_text.DOTS[state]} {indent}{'└─' if last else '├─'}{child}")
            if child not in seen:
                walk(child, indent + ("  " if last else "│ "), (*seen, child))

    reverse = options.has("reverse")
    parents = dict[str, set[str]]()
    for each in bus.call("ListUnits") if reverse else ():
        unit = bus.call("GetUnit", name=each["Id"])
        for needed in (*unit["Requires"], *unit["Wants"], *unit["BindsTo"]):
            parents.setdefault(needed, set()).add(each["Id"])
    root = mangle(names[0]) if names else "default.target"
    print(root)
    walk(root, "", (root,))
    return 0


def _power(method: str) -> Callable[[Bus, list[str], Options], int]:
    def run(bus: Bus, names: list[str], options: Options) -> int:
        # With one --force, systemd still kills the processes, which closes their connections.
        bus.call(method, force=options.has("force"), silent=len(options.values.get("force", ())) > 1)
        return 0

    return run


def _show_environment(bus: Bus, names: list[str], options: Options) -> int:
    print("\n".join(f"{name}={value}" for name, value in sorted(bus.call("GetEnvironment").items())))
    return 0


_POWER = {"poweroff": _power("PowerOff"), "reboot": _power("Reboot"), "halt": _power("Halt")}
COMMANDS: dict[str, Callable[[Bus, list[str], Options], int]] = {
    "start": _job("StartUnit", "start"),
    "stop": _job("StopUnit", "stop"),
    "restart": _job("RestartUnit", "restart"),
    "try-restart": _job("TryRestartUnit", "restart"),
    "reload": _job("ReloadUnit", "reload"),
    "reload-or-restart": _job("ReloadOrRestartUnit", "restart"),
    "isolate": _isolate,
    "default": _enter("default.target"),
    "rescue": _enter("rescue.target"),
    "clean": _clean,
    "enable": _enable,
    "disable": _disable,
    "mask": _mask,
    "unmask": _unmask,
    "is-active": _is_state(("active", "reloading")),
    "is-failed": _is_state(("failed",)),
    "is-enabled": _is_enabled,
    "status": _status,
    "cat": _cat,
    "show": _show,
    "edit": unit_file_commands.edit,
    "set-property": unit_file_commands.set_property,
    "revert": unit_file_commands.revert,
    "link": unit_file_commands.link,
    "add-wants": unit_file_commands.add("wants"),
    "add-requires": unit_file_commands.add("requires"),
    "reenable": _reenable,
    "preset": _enable,  # without preset files every unit is to be enabled
    "try-reload-or-restart": _job("TryReloadOrRestartUnit", "reload or restart"),
    "list-jobs": _list_jobs,
    "list-timers": _list_timers,
    "list-sockets": _list_sockets,
    "list-automounts": _list_none("automount"),
    "daemon-reexec": _daemon_reload,
    "set-environment": _set_environment,
    "unset-environment": _unset_environment,
    "list-units": _list_units,
    "list-unit-files": _list_unit_files,
    "list-dependencies": _list_dependencies,
    "daemon-reload": _daemon_reload,
    "reset-failed": _reset_failed,
    "kill": _kill,
    "is-system-running": _is_system_running,
    "get-default": _get_default,
    "set-default": _set_default,
    "show-environment": _show_environment,
    **_POWER,
}

if __name__ == "__main__":
    sys.exit(main())
