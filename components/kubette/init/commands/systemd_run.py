"""`systemd-run`: runs a command as a transient service, in a scope, or from a timer (systemd-run(1))."""

import contextlib
import errno
import os
import shutil
import signal
import socket
import sys
import threading
import uuid
from collections.abc import Iterator, Sequence
from typing import NoReturn

from kubette.init import exit_status
from kubette.init.commands import getopt_options, handover, run_units, status_text
from kubette.init.commands.bus import Bus, BusError, NotBooted
from kubette.init.commands.run_units import Given
from kubette.init.commands.systemctl_options import UsageError
from kubette.init.execution import accounts

_EXIT_SIGNALED = 255
_HELP = """systemd-run [OPTIONS...] COMMAND...

Run a command as a unit that needs no file of yours. The unit is removed when it ends, unless it has failed.

  -u --unit=NAME            Name the unit
  -p --property=KEY=VALUE   Add a setting of a unit file, such as MemoryMax=100M
  -E --setenv=NAME[=VALUE]  Set a variable, or pass on your own
  -d --same-dir             Run in your current directory
  -r --remain-after-exit    Stay active after the command has ended
  -G --collect              Remove the unit after a failure too
  -q --quiet                Print only errors
     --no-block             Return before the unit has started
     --wait                 Wait for the command, and exit with its code
  -P --pipe, -t --pty       Also give it your input and output
  -S --shell                Run your shell in that way
     --scope                Run the command as a child of your shell, but in the unit's cgroup

These options stand for single settings:
  --description=, --slice=, --service-type=, --uid=, --gid=, --nice=, --working-directory=, --send-sighup

These options run the command later, from a timer:
  --on-active=, --on-boot=, --on-startup=, --on-unit-active=, --on-unit-inactive=, --on-calendar=, --timer-property="""


def main(argv: Sequence[str] | None = None) -> int:
    try:
        given, command = getopt_options.parse("systemd-run", sys.argv[1:] if argv is None else argv, run_units.OPTIONS)
        if "help" in given or "version" in given:
            print(_HELP if "help" in given else "systemd 252 (kubette-init)")
            return 0
        if "shell" in given:
            given |= {name: [""] for name in ("pty", "same-dir", "wait", "collect")}
            command = [os.environ.get("SHELL", "/bin/sh")]
        if "same-dir" in given:
            given["working-directory"] = [os.getcwd()]
        return _run(given, command)
    except (UsageError, BusError) as error:
        print(error, file=sys.stderr)
    except NotBooted:
        print("Failed to connect to bus: Host is down", file=sys.stderr)
    except KeyboardInterrupt:
        return 130
    return 1


def _run(given: dict[str, list[str]], command: list[str]) -> int:
    kind = run_units.kind_of(given)
    if command:
        command = [_find(command[0]), *command[1:]]
    elif kind != "timer" or "unit" not in given:
        raise UsageError("Command line to execute required.")
    unique = f"run-r{uuid.uuid4().hex}"
    stem = run_units.stem_of(given.get("unit", [unique])[-1])
    name = f"{stem}.{kind}"
    streams_path = f"/run/systemd/{unique}"
    if run_units.shares_streams(given):
        given.setdefault("property", []).append(f"StandardOutput=caller:{streams_path}")
    bus = Bus()
    texts = run_units.texts(stem, given, command, _environment(given))
    try:
        bus.call("AddTransientFiles", properties=texts, mode="inactive-or-failed" if "collect" in given else "inactive")
    except BusError as error:
        raise UsageError(f"Failed to start transient {kind} unit: {error}") from None
    if run_units.shares_streams(given):
        with _offering_streams(streams_path):
            return _run_to_end(bus, name, given)
    if "wait" in given:
        return _run_to_end(bus, name, given)
    bus.call("StartUnit", name=name, wait=kind == "scope" or "no-block" not in given)
    _say(given, f"Running as unit: {name}" if kind == "service" else f"Running {kind} as unit: {name}")
    if kind == "timer" and command:
        _say(given, f"Will run service as unit: {stem}.service")
    if kind == "scope":
        _execute_in_scope(given, command, bus.call("GetUnit", name=name)["InvocationID"])
    return 0


def _find(program: str) -> str:
    if found := shutil.which(program):
        return os.path.abspath(found)
    code = errno.EACCES if "/" in program and os.path.exists(program) else errno.ENOENT
    raise UsageError(f"Failed to find executable {program}: {os.strerror(code)}")


def _environment(given: Given) -> dict[str, str]:
    variables = {"TERM": os.environ.get("TERM", "dumb")} if "pty" in given else {}
    for assignment in given.get("setenv", ()):
        name, equals, value = assignment.partition("=")
        variables[name] = value if equals else os.environ.get(name, "")
    return variables


def _say(given: Given, text: str) -> None:
    if "quiet" not in given:
        print(text, file=sys.stderr, flush=True)


@contextlib.contextmanager
def _offering_streams(path: str) -> Iterator[None]:
    """Hand our three streams to each process of the unit. Only root may connect."""

    def serve() -> None:
        with contextlib.suppress(OSError):
            while True:
                with listener.accept()[0] as connection:
                    socket.send_fds(connection, [b"\0"], [0, 1, 2])

    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(path)
        os.chmod(path, 0o600)
        listener.listen()
        threading.Thread(target=serve, daemon=True).start()
        try:
            yield
        finally:
            os.unlink(path)


def _run_to_end(bus: Bus, name: str, given: Given) -> int:
    if "pty" in given:
        signal.signal(signal.SIGINT, lambda *_: _interrupt(name))
    _say(given, f"Running as unit: {name}")
    try:
        bus.call("StartUnit", name=name)
    except BusError as error:
        if error.name not in ("JobFailed", "JobTimeout") or bus.call("GetUnit", name=name)["Result"] == "success":
            raise
    unit = bus.call("WaitUnit", name=name)
    if "wait" in given:
        _say(given, _summary(unit))
    if unit["Result"] == "exit-code":
        return unit["ExecMainStatus"] or 1
    return {"success": 0, "signal": _EXIT_SIGNALED}.get(unit["Result"], 1)


def _interrupt(name: str) -> None:
    """Pass on Ctrl-C, because the terminal still belongs to our own session."""
    with contextlib.suppress(BusError):
        Bus().call("KillUnit", name=name, signal=int(signal.SIGINT))


def _summary(unit: status_text.Unit) -> str:
    lines = [f"Finished with result: {unit['Result']}"]
    if code := unit["ExecMainCode"]:
        number = unit["ExecMainStatus"]
        status = number if code == "exited" else exit_status.SIGNAL_NAMES.get(number, number)
        runtime_s = unit["InactiveEnterTimestamp"] - unit["InactiveExitTimestamp"]
        lines.append(f"Main processes terminated with: code={code}/status={status}")
        lines.append(f"Service runtime: {status_text.format_cpu(int(runtime_s * 1e9))}")
    return "\n".join(lines)


def _execute_in_scope(given: Given, command: list[str], invocation_id: str) -> NoReturn:
    last = {name: values[-1] for name, values in given.items()}
    try:
        if "nice" in last:
            os.setpriority(os.PRIO_PROCESS, 0, int(last["nice"]))
        if "working-directory" in last:
            os.chdir(last["working-directory"])
        if "uid" in last or "gid" in last:
            account, gid = accounts.resolve(last.get("uid", ""), last.get("gid", ""))
            os.initgroups(account.pw_name, gid)
            os.setgid(gid)
            os.setuid(account.pw_uid)
            os.environ.update(HOME=account.pw_dir, USER=account.pw_name, LOGNAME=account.pw_name)
        os.environ.update(_environment(given), INVOCATION_ID=invocation_id)
        handover.execute(command)
    except accounts.UnknownAccount as error:
        raise UsageError(f"Failed to resolve {error}: No such process") from None
    except OSError as error:
        raise UsageError(f"Failed to execute: {error.strerror}") from None
