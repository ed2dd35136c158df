"""The environment in which the commands of a service start (systemd.exec(5))."""

import errno
import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from kubette.component_base.node import unit_file
from kubette.init import exit_status
from kubette.init.execution import service_directories, spawn
from kubette.init.priorities import ERR
from kubette.init.unit_files.service_spec import ServiceSpec
from kubette.init.units.unit_events import CONTROL
from kubette.stdx import input_files, saved_text

NOTIFY_SOCKET = "/run/systemd/notify"


@dataclass(frozen=True, slots=True)
class Run:
    """What a command is told about the present run of its service."""

    spec: ServiceSpec
    invocation_id: str
    main_pid: int
    result: str
    exit_code: str  # It is "exited", "killed" or "dumped" once the main process has ended.
    exit_status: int


def of_command(
    run: Run, base: Mapping[str, str], which: str, key: str, log: Callable[[int, str], None]
) -> dict[str, str]:
    """Return the variables of one command. A later source overrides an earlier one."""
    spec = run.spec
    environment = {
        **base,
        **{name: os.environ[name] for name in spec.pass_environment if name in os.environ},
        "INVOCATION_ID": run.invocation_id,
    }
    if spec.user:
        environment |= {"USER": spec.user, "LOGNAME": spec.user} | home_of(spec.user)
    environment |= service_directories.environment(spec)
    if spec.notify_access != "none":
        environment["NOTIFY_SOCKET"] = NOTIFY_SOCKET
    if spec.watchdog_s:
        environment["WATCHDOG_USEC"] = str(int(spec.watchdog_s * 1e6))
    if which == CONTROL and run.main_pid:
        environment["MAINPID"] = str(run.main_pid)
    if key in ("ExecStop", "ExecStopPost"):
        environment["SERVICE_RESULT"] = run.result
        if run.exit_code:
            status = run.exit_status
            environment["EXIT_CODE"] = run.exit_code
            environment["EXIT_STATUS"] = (
                str(status) if run.exit_code == "exited" else exit_status.SIGNAL_NAMES.get(status, str(status))
            )
    environment |= dict(spec.environment)
    for path in spec.environment_files:
        for name, value in _read_environment_file(path, log).items():
            if unit_file.VARIABLE_NAME.fullmatch(name):
                environment[name] = value
            else:
                log(ERR, f"Ignoring invalid environment assignment '{name}={value}': {path.removeprefix('-')}")
    for name in spec.unset_environment:
        environment.pop(name.partition("=")[0], None)
    return environment


def find_program(program: str, environment: Mapping[str, str]) -> str:
    """Return a program's path. A name without a slash is looked up in the default PATH."""
    if "/" in program:
        return program
    for folder in environment.get("PATH", spawn.DEFAULT_PATH).split(":"):
        candidate = os.path.join(folder, program)
        if os.path.isfile(candidate) and os.access(candidate, os.X_OK):
            return candidate
    return program


def home_of(user: str) -> dict[str, str]:
    """Return a user's HOME and SHELL, or nothing if there is no such user."""
    import pwd

    try:
        account = pwd.getpwuid(int(user)) if user.isdigit() else pwd.getpwnam(user)
    except KeyError:
        return {}
    return {"HOME": account.pw_dir, "SHELL": account.pw_shell}


def _read_environment_file(setting: str, log: Callable[[int, str], None]) -> dict[str, str]:
    """Return a file's assignments. Raises ValueError if a required file is missing or is not text."""
    path = setting.removeprefix("-")
    try:
        text = saved_text.decode_leniently(input_files.read(path), "surrogateescape")
        assignments = dict(unit_file.environment_assignments(text))
        for name, value in assignments.items():
            if unit_file.INVALID_BYTE.search(name + value):
                log(
                    ERR, unit_file.INVALID_BYTE.sub("\ufffd", f"{path}: invalid UTF-8 value for key {name}: '{value}'.")
                )
                raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))
    except OSError as error:
        if setting.startswith("-"):
            return {}
        log(ERR, f"Failed to load environment files: {error.strerror}")
        raise ValueError(error.strerror) from error
    return assignments
