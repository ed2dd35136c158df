"""Starts a process of a unit. It forks, and then executes the program or calls the `main` of one of ours.

init forks out of its running event loop. The child never returns into it: it leaves the loop's descriptors closed and
its objects untouched (`gc.freeze`), puts signals, session, descriptors, limits, user and directories in order, and ends
by exec or `os._exit`. All signals are blocked across the fork, so that no signal meant for the child wakes the parent's
loop through the shared wake-up socket.

What goes wrong before the program runs is reported through a close-on-exec pipe as one JSON object (`step`, `text`) and
by systemd's exit statuses 200-242; an end of file without a report means that the program is running.
"""

import contextlib
import fcntl
import gc
import io
import json
import os
import signal
import socket
import sys
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import NoReturn

from kubette.component_base.installation import programs, replacement
from kubette.init.execution import accounts, sandbox
from kubette.init.unit_files import sandbox_settings
from kubette.init.unit_files.sandbox_settings import Sandbox
from kubette.kernel import process_title, syscalls
from kubette.stdx import forking, guard_client, interpreter_signals

DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
OUTPUT_FILE_FLAGS = {"file": 0, "append": os.O_APPEND, "truncate": os.O_TRUNC}
_TIOCSCTTY = 0x540E
_FIRST_SOCKET = 3  # sd_listen_fds(3)


@dataclass(frozen=True, slots=True)
class Request:
    """Describes the process to start. The caller still has to close the descriptors."""

    argv: tuple[str, ...]
    program: str
    environment: Mapping[str, str]
    stdin: int
    stdout: int
    stderr: int
    terminal: bool = False
    entry_point: str = ""
    working_directory: str = "/"
    working_directory_optional: bool = False
    umask: int = 0o022
    nice: int = 0
    oom_score_adjust: int | None = None
    limits: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    user: str = ""
    group: str = ""
    supplementary_groups: tuple[str, ...] = ()
    ignore_sigpipe: bool = True
    cpus: frozenset[int] = frozenset()
    sandbox: Sandbox = sandbox_settings.NONE
    private_directory: str = ""
    cgroup_procs: tuple[str, ...] = ()
    sockets: tuple[tuple[int, str], ...] = ()  # descriptors to inherit, with their names
    other_descriptors: Mapping[int, int] = field(default_factory=dict)  # by their numbers in the process
    # If these settings name files, the files take the place of `stdout` and `stderr`.
    standard_output: str = ""
    standard_error: str = ""
    # A fork that acts for a login has only that login's capabilities, and is guarded like it.
    login_capabilities: int | None = None

    @property
    def inherited(self) -> dict[int, int]:
        """The descriptors besides the standard streams, by their numbers in the process."""
        sockets = {number: descriptor for number, (descriptor, _) in enumerate(self.sockets, _FIRST_SOCKET)}
        return {**sockets, **self.other_descriptors}


class _StepFailed(Exception):
    """Preparation failed: systemd's step name and exit status, and what to tell the journal."""

    def __init__(self, step: str, status: int, text: str) -> None:
        super().__init__(text)
        self.step = step
        self.status = status


@contextlib.contextmanager
def _step(name: str, status: int, text: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise _StepFailed(name, status, f"{text}: {error.strerror}") from None


def spawn(request: Request) -> tuple[int, int]:
    """Fork, and return the child's PID and the read end of its report pipe. Raises OSError."""
    report_read, report_write = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
    os.set_blocking(report_write, True)
    sys.stdout.flush()  # Otherwise the child would inherit the buffered text, and write it again.
    sys.stderr.flush()
    before = signal.pthread_sigmask(signal.SIG_BLOCK, forking.SIGNALS)
    try:
        pid = forking.fork() or _child(request, report_write)
    except BaseException:
        os.close(report_read)
        raise
    finally:
        os.close(report_write)
        signal.pthread_sigmask(signal.SIG_SETMASK, before)
    return pid, report_read


def _child(request: Request, report: int) -> NoReturn:
    status = 1
    try:
        # The parent's objects must never be finalised here. A socket object would close a descriptor whose number the
        # child has reused.
        gc.freeze()
        if request.inherited:
            report = _copy_above_inherited(report, request)
        if request.sockets:
            request = replace(request, environment={**request.environment, **_socket_variables(request)})
        try:
            _prepare(request, report)
            if request.entry_point:
                status = _run_warm(request, report)
            else:
                _execute(request)
        except _StepFailed as failure:
            status = failure.status
            os.write(report, json.dumps({"step": failure.step, "text": str(failure)}).encode())
    except BaseException:
        import traceback

        traceback.print_exc(file=sys.stderr)
    finally:
        os._exit(status)


def _prepare(request: Request, report: int) -> None:
    forking.reset_handlers()
    signal.signal(signal.SIGPIPE, signal.SIG_IGN if request.ignore_sigpipe else signal.SIG_DFL)
    os.setsid()  # Without cgroups, the session is one of the marks by which init finds the unit's processes.
    for procs_file in request.cgroup_procs:
        with _step("CGROUP", 219, "Failed to attach to cgroup"), open(procs_file, "w") as file:
            file.write("0")
    forking.set_streams(request.stdin, request.stdout, request.stderr)
    if request.terminal:
        fcntl.ioctl(0, _TIOCSCTTY, 0)
    _place_inherited(request)
    forking.close_all_but({0, 1, 2, *request.inherited, report})
    signal.pthread_sigmask(signal.SIG_SETMASK, set())
    os.umask(request.umask)
    _open_output_files(request)
    _set_limits(request)
    if not _is_own_component(request):
        guard_client.join()
    if request.login_capabilities is not None:
        with _step("CAPABILITIES", 218, "Failed to drop capabilities"):
            syscalls.set_capabilities(request.login_capabilities, request.login_capabilities, 0)
    if request.sandbox != sandbox_settings.NONE:
        try:
            sandbox.enter(request.sandbox, request.private_directory)
        except OSError as error:
            raise _StepFailed(
                "NAMESPACE", 226, f"Failed to set up mount namespacing: {error.filename}: {error.strerror}"
            ) from None
    _become_user(request)  # The steps above need root, and the directory below must be open to the user.
    try:
        os.chdir(request.working_directory)
    except OSError as error:
        if not request.working_directory_optional:
            raise _StepFailed(
                "CHDIR", 200, f"Changing to the requested working directory failed: {error.strerror}"
            ) from None
        os.chdir("/")


def _is_own_component(request: Request) -> bool:
    """Return whether the program is ours. It then needs no guard, and must not pass one on to all containers."""
    if request.entry_point not in programs.COMPONENTS.values() or request.login_capabilities is not None:
        return False
    return not os.path.lexists(replacement.description_file(replacement.DIRECTORY, os.path.basename(request.program)))


def _open_output_files(request: Request) -> None:
    is_shared = request.standard_error in ("inherit", request.standard_output)
    with _step("STDOUT", 209, "Failed to set up standard output"):
        _redirect(request.standard_output, (1, 2) if is_shared else (1,))
    if not is_shared:
        with _step("STDERR", 222, "Failed to set up standard error output"):
            _redirect(request.standard_error, (2,))


def _redirect(setting: str, streams: tuple[int, ...]) -> None:
    kind, _, path = setting.partition(":")
    if kind in OUTPUT_FILE_FLAGS:
        fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOCTTY | OUTPUT_FILE_FLAGS[kind], 0o666)
        for stream in streams:
            os.dup2(fd, stream)
        os.close(fd)
    elif kind == "caller":
        _take_callers_streams(path)


def _take_callers_streams(path: str) -> None:
    """Take over all three streams of `systemd-run --pipe`, which hands them out at this socket."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(path)
        _, descriptors, _, _ = socket.recv_fds(connection, 1, 3)
    for stream, descriptor in enumerate(descriptors):
        os.dup2(descriptor, stream)
        os.close(descriptor)


def _copy_above_inherited(descriptor: int, request: Request) -> int:
    """Copy a descriptor to a number that no inherited one needs."""
    return fcntl.fcntl(descriptor, fcntl.F_DUPFD_CLOEXEC, max(request.inherited) + 1)


def _socket_variables(request: Request) -> dict[str, str]:
    names = [name for _, name in request.sockets]
    return {"LISTEN_PID": str(os.getpid()), "LISTEN_FDS": str(len(names)), "LISTEN_FDNAMES": ":".join(names)}


def _place_inherited(request: Request) -> None:
    copies = {number: _copy_above_inherited(descriptor, request) for number, descriptor in request.inherited.items()}
    for number, copy in copies.items():
        os.dup2(copy, number)
    for number, _ in enumerate(request.sockets, _FIRST_SOCKET):
        os.set_blocking(number, True)


def _set_limits(request: Request) -> None:
    import resource

    for name, (soft, hard) in request.limits.items():
        kind = getattr(resource, name)
        current = resource.getrlimit(kind)[1]
        try:
            resource.setrlimit(kind, (soft, hard))
        except (OSError, ValueError):
            # Without privilege the hard limit cannot be raised; systemd, too, then takes what it can get
            # (setrlimit_closest).
            closest = current if current != resource.RLIM_INFINITY and (soft == -1 or soft > current) else soft
            try:
                resource.setrlimit(kind, (closest, current))
            except (OSError, ValueError) as error:
                raise _StepFailed("LIMITS", 205, f"Failed to adjust resource limit {name}: {error}") from None
    if request.nice:
        with _step("NICE", 201, "Failed to set up process scheduling priority (nice level)"):
            os.setpriority(os.PRIO_PROCESS, 0, request.nice)
    if request.cpus:
        with _step("CPUAFFINITY", 211, "Failed to set up CPU affinity"):
            os.sched_setaffinity(0, request.cpus)
    if request.oom_score_adjust is not None:
        # Lowering it needs a privilege on the host. systemd ignores that refusal inside containers too.
        with _step("OOM_ADJUST", 206, "Failed to adjust OOM setting"), contextlib.suppress(PermissionError):
            with open("/proc/self/oom_score_adj", "w") as file:
                file.write(str(request.oom_score_adjust))


def _become_user(request: Request) -> None:
    if not request.user and not request.group:
        return
    import grp

    try:
        account, gid = accounts.resolve(request.user, request.group)
        extra = [grp.getgrnam(name).gr_gid for name in request.supplementary_groups]
    except accounts.UnknownAccount as error:
        if str(error) == "user":
            raise _StepFailed("USER", 217, "Failed to determine user credentials: No such process") from None
        raise _StepFailed("GROUP", 216, "Failed to determine group credentials: No such process") from None
    except KeyError:
        raise _StepFailed("GROUP", 216, "Failed to determine supplementary groups: No such process") from None
    if not accounts.is_mapped(account, gid):
        # The service runs as root, and says so.
        os.write(
            2,
            (
                f"<4>User {request.user or 'root'} is not mapped in this machine's user namespace, running as root\n"
            ).encode(),
        )
        return
    with _step("USER", 217, f"Failed to change to user {request.user}"):
        os.setgroups(sorted({*os.getgrouplist(account.pw_name, gid), *extra}))
        os.setresgid(gid, gid, gid)
        os.setresuid(account.pw_uid, account.pw_uid, account.pw_uid)
    # An exec would do this. Without it, a warm-started program would be closed to /proc and to debuggers, even for root
    # on an ordinary user's machines.
    syscalls.prctl(syscalls.PR_SET_DUMPABLE, 1)


def _execute(request: Request) -> NoReturn:
    try:
        os.execve(request.program, list(request.argv), dict(request.environment))
    except OSError as error:
        # A script whose interpreter is missing has been located, although the error is the same.
        verb = "execute" if os.access(request.program, os.X_OK) else "locate executable"
        raise _StepFailed("EXEC", 203, f"Failed to {verb} {request.program}: {error.strerror}") from None


def _run_warm(request: Request, report: int) -> int:
    """Set up what a new interpreter would see, call the program's `main`, and return its exit status."""
    import atexit
    import importlib

    forking.forget_event_loop()
    atexit._clear()  # The fork has copied init's exit handlers, which are not this program's.  # noqa: SLF001
    signal.signal(signal.SIGINT, signal.default_int_handler)
    interpreter_signals.ignore()
    name = os.path.basename(request.program)
    process_title.set_command_line(request.argv, request.environment, name)
    os.environ.clear()
    os.environ.update(request.environment)
    time.tzset()
    sys.argv = [request.program, *request.argv[1:]]
    sys.stdin = io.TextIOWrapper(io.BufferedReader(io.FileIO(0, "r", closefd=False)), "utf-8", "surrogateescape")
    sys.stdout = io.TextIOWrapper(
        io.BufferedWriter(io.FileIO(1, "w", closefd=False)), "utf-8", "surrogateescape", line_buffering=os.isatty(1)
    )
    sys.stderr = io.TextIOWrapper(
        io.BufferedWriter(io.FileIO(2, "w", closefd=False)), "utf-8", "backslashreplace", line_buffering=True
    )
    module, _, function = request.entry_point.partition(":")
    try:
        main = getattr(importlib.import_module(module), function)
    except (ImportError, AttributeError) as error:
        raise _StepFailed("EXEC", 203, f"Failed to import {request.program}: {error}") from None
    os.close(report)
    status = 0
    try:
        status = main(list(request.argv[1:])) or 0
    except SystemExit as exit_:
        code = exit_.code
        if isinstance(code, str):
            print(code, file=sys.stderr)
        status = code if isinstance(code, int) else 0 if code is None else 1
    except KeyboardInterrupt:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        os.kill(os.getpid(), signal.SIGINT)
    except Exception:
        import traceback

        traceback.print_exc()
        status = 1
    finally:
        atexit._run_exitfuncs()  # noqa: SLF001
        for stream in (sys.stdout, sys.stderr):
            try:
                stream.flush()
            except (OSError, ValueError):
                status = status or 120  # Python exits with 120 when it cannot flush its output.
    return status & 0xFF
