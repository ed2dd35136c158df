"""kubette-runc: turns a launch specification into a running container and exits, as runc does.

    kubette-runc create SPEC.json                 ExecStart of a container's unit (Type=forking, PIDFile=)

`create` joins or makes the namespaces, forks the container's first process and waits until that process has been
executed or has failed; a failure's text goes to the spec's `error_file`. The first process is PID 1 of its own PID
namespace and, once the launcher is gone, a child of the machine's init, which holds its pipes and its exit. Little is
imported: `exec_helper` shares the last steps, and has to stay small.
"""

import contextlib
import errno
import json
import os
import resource
import signal
import socket
import stat
import sys
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, NoReturn

from kubette.kernel import process_title, syscalls
from kubette.runtime.launch import identity, namespaces, seccomp, sysctls
from kubette.runtime.one_id import interception
from kubette.runtime.user_namespaces import membership
from kubette.stdx import forking, guard_client, interpreter_signals, system_errors

if TYPE_CHECKING:
    from kubette.runtime.launch import specs
    from kubette.runtime.launch.hooks import Launch

EXEC_FAILED = 128  # what containerd reports for a container whose first process could not be executed
EXEC_REFUSED = 255


class LaunchError(Exception):
    """The container cannot run; the text is runc's."""


class ExecError(LaunchError):
    """The program was found, but the kernel refused it: for its format or a missing interpreter, say."""

    def exit(self) -> NoReturn:
        """Print the error and exit as the container's process, because runc has reported a successful start by then."""
        with contextlib.suppress(OSError):
            os.write(2, f"{self}\n".encode(errors="replace"))
        os._exit(EXEC_REFUSED)


def _describe(error: OSError) -> str:
    cause = error.strerror or str(error)
    return f"{error.filename}: {cause.lower()}" if error.filename else cause


def _write(path: str, text: str) -> None:
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
    try:
        os.write(fd, text.encode())
    finally:
        os.close(fd)


def join_cgroups(directories: list[str]) -> None:
    for directory in directories:
        # Version 1 moves a single thread at once; for a process the kernel first waits for every processor.
        _write(f"{directory}/tasks" if os.path.exists(f"{directory}/tasks") else f"{directory}/cgroup.procs", "0")


def _apply_sysctls(defaults: dict[str, str], of_pod: dict[str, str], proc: int | None) -> None:
    """Write the sysctls. A default may fail on an old kernel, but those of the pod must succeed."""
    for name, value in defaults.items():
        with contextlib.suppress(OSError):
            sysctls.write(name, value, proc)
    for name, value in of_pod.items():
        try:
            sysctls.write(name, value, proc)
        except OSError as error:
            raise LaunchError(f"write sysctl key {name}: {system_errors.by_number(error)}") from error


def _find(program: str, path: str) -> str:
    """Return the file that a command names, or raise LaunchError in the words of Go's os/exec."""
    if "/" in program:
        try:
            mode = os.stat(program).st_mode
        except OSError as error:
            raise LaunchError(f'exec: "{program}": stat {program}: {system_errors.by_number(error)}') from error
        if stat.S_ISDIR(mode):
            raise LaunchError(f'exec: "{program}": is a directory')
        if not mode & 0o111:
            raise LaunchError(f'exec: "{program}": permission denied')
        return program
    for directory in path.split(":"):
        candidate = os.path.join(directory or ".", program)
        if os.path.isfile(candidate) and os.access(candidate, os.X_OK):
            return candidate
    raise LaunchError(f'exec: "{program}": executable file not found in $PATH')


def run(process: "specs.Process", programs: dict[str, str], ready: Callable[[], None]) -> NoReturn:
    """Become the program: our own without exec (their imports are shared pages already), any other by exec."""
    environment = process["env"]
    argv = process["argv"]
    # A C string ends at a NUL. Python's own error for one would come too late for a program of ours, which has been
    # reported as started by then.
    for name, value in environment.items():
        if "\0" in name + value:
            raise LaunchError(f'invalid environment variable "{name}": value contains nul byte (\\x00)')
    if any("\0" in word for word in argv):
        raise LaunchError(f"exec {argv[0]}: invalid argument")
    path = _find(argv[0], environment.get("PATH", ""))
    os.umask(0o022)
    module = programs.get(path)
    if module is not None:
        interpreter_signals.ignore()
        identity.drop_as_exec_would()
        if membership.of_process(process):
            syscalls.prctl(syscalls.PR_SET_DUMPABLE, 1)  # An exec would do this too, and `kubectl exec` needs it.
    # A narrow profile allows only what the program needs, so nothing of ours may follow the filter.
    if process.get("no_new_privs"):
        _filter_calls(process)
    if module is None:
        try:
            os.execve(path, argv, environment)
        except OSError as error:
            raise ExecError(f"exec {path}: {system_errors.by_number(error)}") from error
    ready()
    _run_warm(module, argv, environment)


def _run_warm(target: str, argv: list[str], environment: dict[str, str]) -> NoReturn:
    """Call a program's `main` as if it had been executed."""
    import importlib
    import time
    import traceback

    os.environ.clear()
    os.environ.update(environment)
    time.tzset()
    sys.argv = argv
    process_title.set_command_line(argv, environment, os.path.basename(argv[0]))
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
    forking.forget_event_loop()
    code: object = 1
    try:
        module, _, function = target.partition(":")
        code = getattr(importlib.import_module(module), function)(argv[1:])
    except SystemExit as error:
        code = error.code
    except BaseException:
        traceback.print_exc()
    with contextlib.suppress(OSError, ValueError):
        sys.stdout.flush()
        sys.stderr.flush()
    os._exit(code if isinstance(code, int) else 0 if code is None else 1)


def _controlling_terminal(fd: int) -> None:
    import fcntl
    import termios

    fcntl.ioctl(fd, termios.TIOCSCTTY, 0)


def _chdir(process: "specs.Process", create: bool) -> None:
    directory = process["cwd"] or "/"
    try:
        if create:
            os.makedirs(directory, exist_ok=True)
        os.chdir(directory)
    except OSError as error:
        raise LaunchError(
            f'mkdir/chdir to cwd ("{directory}") set in config.json failed: {system_errors.by_number(error)}'
        ) from error


def set_limits(process: "specs.Process") -> None:
    """Set the OOM score, the affinity and the resource limits, before the process enters a user namespace."""
    if process["oom_score_adj"] is not None:
        with contextlib.suppress(OSError):  # lowering it needs a right that a user namespace does not have
            _write("/proc/self/oom_score_adj", str(process["oom_score_adj"]))
    if "cpus" in process:
        os.sched_setaffinity(0, process["cpus"])
    for kind, soft, hard in process.get("rlimits", ()):
        with contextlib.suppress(OSError, ValueError):  # Raising a hard limit needs a privilege.
            resource.setrlimit(kind, (soft, hard))


def prepare(process: "specs.Process", create_cwd: bool, agent: socket.socket | None) -> None:
    """Set the limits, environment, directory and user of a process that has entered its namespaces."""
    set_limits(process)
    if not process["env"].get("HOME"):
        process["env"]["HOME"] = process.get("home", "/")
    _chdir(process, create_cwd)
    if agent is not None:
        interception.install(agent, process["capabilities"])
    # As runc: with no_new_privs the filter comes last, in `run`. Otherwise it needs CAP_SYS_ADMIN, which ends here.
    if not process["no_new_privs"]:
        _filter_calls(process)
    try:
        identity.become(process)
    except OSError as error:
        raise LaunchError(
            f"unable to setup user {process['user']}:{process['gid']}: {system_errors.by_number(error)}"
        ) from error


def _filter_calls(process: "specs.Process") -> None:
    if program := process.get("seccomp"):
        try:
            seccomp.install(bytes.fromhex(program), process.get("seccomp_logs", False))
        except OSError as error:
            raise LaunchError(f"unable to init seccomp: {_describe(error).lower()}") from error


def _failure_text(error: Exception) -> bytes:
    """Return what a child of the launcher reports about an error."""
    if isinstance(error, OSError):
        return _describe(error).encode(errors="replace")
    if isinstance(error, LaunchError):
        return str(error).encode()
    return f"{type(error).__name__}: {error}".encode()


def _run_sandbox(spec: "specs.Spec", report: int, proc: int | None = None) -> NoReturn:
    """Turn the forked child into the pause process. A failure is written to `report`."""
    try:
        forking.reset_signals()
        os.setsid()
        if spec["hostname"]:
            socket.sethostname(spec["hostname"])
        _apply_sysctls(spec["default_sysctls"], spec["sysctls"], proc)
        _pause(spec, report)
    except Exception as error:
        os.write(report, _failure_text(error))
    os._exit(EXEC_FAILED)


def _run_container(
    spec: "specs.Spec",
    report: int,
    agent: socket.socket | None,
    enter_root: Callable[[], None],
    hooks: "Launch | None" = None,
) -> NoReturn:
    """Turn the forked child into the container's first process. A failure is written to `report`."""
    try:
        forking.reset_signals()
        os.setsid()
        process = spec["process"]
        if process["tty"]:
            _controlling_terminal(0)
        enter_root()
        prepare(process, create_cwd=not spec["root"]["readonly"], agent=agent)
        if hooks is not None:
            hooks.about_to_start()
        os.set_inheritable(report, False)
        forking.close_others(report)
        run(process, spec["programs"], lambda: os.close(report))
    except ExecError as error:
        # The start is reported first, because the write of the message may wait for a client to attach.
        with contextlib.suppress(OSError):
            os.close(report)
        error.exit()
    except Exception as error:
        os.write(report, _failure_text(error))
    os._exit(EXEC_FAILED)


def _build_root(spec: "specs.Spec", hooks: "Launch | None") -> None:
    from kubette.runtime.launch import rootfs

    syscalls.unshare(syscalls.CLONE_NEWNS)
    with guard_client.joining_as_container(spec["process"]["capabilities"]):
        rootfs.build(spec, hooks.root_mounted if hooks is not None else None)


def _hooks(spec: "specs.Spec") -> "Launch | None":
    if "hooks" not in spec:
        return None
    from kubette.runtime.launch.hooks import Launch

    return Launch(spec)


def _fork_first_process(spec: "specs.Spec", report: int, agent: socket.socket | None, hooks: "Launch | None") -> int:
    if users := membership.of_process(spec["process"]):
        from kubette.runtime.user_namespaces import launch

        set_limits(spec["process"])
        membership.hand_over_streams(users)
        start = launch.Start(spec, users, report, _failure_text)
        if spec["kind"] == "sandbox":
            return start.sandbox(lambda proc: _run_sandbox(spec, report, proc))
        return start.container(lambda enter_root: _run_container(spec, report, agent, enter_root))
    namespaces.join(spec["namespaces"])
    namespaces.create(spec["namespaces"])
    # A process cannot change its own PID namespace. Only its next child is born in the one that it has chosen.
    pid = forking.fork()
    if pid:
        if hooks is not None:
            hooks.attend(pid)
        return pid
    if spec["kind"] == "sandbox":
        _run_sandbox(spec, report)
    _run_container(spec, report, agent, lambda: _build_root(spec, hooks), hooks)


def _pause(spec: "specs.Spec", report: int) -> NoReturn:
    """Become the program that holds the sandbox's namespaces.

    SIGCHLD stays ignored across exec, so that as PID 1 of a shared PID namespace it reaps orphans, as upstream's pause
    does.
    """
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    set_limits(spec["process"])
    null = os.open("/dev/null", os.O_RDWR)
    program = spec["pause"]
    if spec["namespaces"]["pid"]:
        program = _confine_pause(program)
    forking.set_streams(null, null, null)
    forking.close_others(report)
    os.set_inheritable(report, False)
    os.chdir("/")
    os.execve(program, ["/pause"], {"PATH": spec["process"]["env"]["PATH"]})


def _confine_pause(program: str) -> str:
    """Enter a bare root, because containers could reach the machine through /proc/1/root. Return the new path."""
    from kubette.runtime.launch import rootfs

    user = identity.pause_user()  # The new root has no /proc to tell it.
    syscalls.unshare(syscalls.CLONE_NEWNS)
    rootfs.build_for_pause(program)
    identity.become_pause(user)
    return "/pause"


def _release_terminal() -> None:
    """Give up the controlling terminal that init set up, so that the container's own session can take it."""
    import fcntl
    import termios

    # The kernel sends SIGHUP to a session that loses its terminal.
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    with contextlib.suppress(OSError):
        fcntl.ioctl(0, termios.TIOCNOTTY)
    signal.signal(signal.SIGHUP, before)


def _start_agent(path: str) -> socket.socket | None:
    if path:
        from kubette.runtime.one_id import agent

        agent.start(path)
    return interception.connect(path)


def create(spec_path: str) -> int:
    """Make the container of a spec. Exit code 0 once its first process runs."""
    with open(spec_path) as file:
        spec: specs.Spec = json.load(file)
    if spec["process"]["tty"]:
        _release_terminal()
    # A successful exec closes the pipe, so an end of file without any text means that the program runs.
    read, report = os.pipe2(os.O_CLOEXEC)
    try:
        agent = _start_agent(spec["process"].get("agent", ""))
        join_cgroups(spec["cgroups"])  # This comes before the fork, so that the container never runs without limits.
        hooks = _hooks(spec)
        pid = _fork_first_process(spec, report, agent, hooks)
    except OSError as error:
        _write(spec["error_file"], _describe(error))
        return 1
    os.close(report)
    failure = b""
    while chunk := os.read(read, 4096):
        failure += chunk
    if failure:
        os.waitpid(pid, 0)
        _write(spec["error_file"], failure.decode(errors="replace"))
        return 1
    try:
        if hooks is not None:
            hooks.started(pid)
    except OSError as error:
        _write(spec["error_file"], _describe(error))
        return 1
    _write(spec["pid_file"], f"{pid}\n")
    return 0


def main(argv: Sequence[str] | None = None) -> int:
    """Run kubette-runc."""
    words = list(sys.argv[1:] if argv is None else argv)
    if len(words) == 2 and words[0] == "create":
        return create(words[1])
    print("usage: kubette-runc create SPEC", file=sys.stderr)
    return errno.EINVAL


if __name__ == "__main__":
    sys.exit(main())
