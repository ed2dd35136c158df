"""Runs a program in a machine's namespaces, like `nsenter -t PID -a`, but with a login environment and a terminal.

The program is always a child, because entering a PID namespace affects only the caller's later children.
"""

import contextlib
import errno
import fcntl
import io
import os
import signal
import sys
import termios
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from kubette.kernel import syscalls
from kubette.machines.disk import etc_files
from kubette.machines.errors import ClusterError
from kubette.machines.isolation import apparmor, namespaces, terminals
from kubette.stdx import (
    clock,
    files,
    forking,
    guard_client,
    input_files,
    interpreter_signals,
    saved_text,
    tracer_client,
)
from kubette.stdx.clock import SYSTEM_CLOCK

NOT_ENTERED = 126  # exit code of a program whose machine can no longer be entered

# The user namespace first: it gives the rights to enter the others.
_ORDER = (
    ("user", syscalls.CLONE_NEWUSER),
    ("cgroup", syscalls.CLONE_NEWCGROUP),
    ("ipc", syscalls.CLONE_NEWIPC),
    ("uts", syscalls.CLONE_NEWUTS),
    ("net", syscalls.CLONE_NEWNET),
    ("pid", syscalls.CLONE_NEWPID),
    ("time", syscalls.CLONE_NEWTIME),
    ("mnt", syscalls.CLONE_NEWNS),
)
_PASSED_ON = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)

Command = Sequence[str] | Callable[[], int]  # a program to execute, or a function to call inside the machine


class EnterError(ClusterError):
    """The machine cannot be entered; the text says why."""


def join(pid: int) -> None:
    """Move the calling process into the namespaces of `pid`. Its next children are in the machine.

    The process must have a single thread. Its monotonic clock becomes the machine's, so earlier readings are void.
    """
    fds = []
    try:
        # All are opened before any is entered, because the host's /proc is out of sight afterwards.
        for kind, flag in _ORDER:
            path = f"/proc/{pid}/ns/{kind}"
            own = f"/proc/self/ns/{kind}"  # A kernel may lack time namespaces.
            if os.path.lexists(own) and not os.path.samefile(path, own):
                fds.append((os.open(path, os.O_RDONLY | os.O_CLOEXEC), flag))
        _join_cgroup(pid)
        apparmor.maybe_enter_cluster_profile()
        for fd, flag in fds:
            namespaces.setns(fd, flag)
        # Our programs run here without an exec. They must not keep the time that this process has read on the host.
        SYSTEM_CLOCK.folder = clock.FOLDER
        SYSTEM_CLOCK.forget_setting()
    except OSError as error:
        raise EnterError(f"cannot enter the machine: {error.strerror or error}") from error
    finally:
        for fd, _ in fds:
            os.close(fd)


def _join_cgroup(pid: int) -> None:
    """Join the machine's cgroup if it has one, so that a pause stops this process with the others."""
    from kubette.machines.isolation import cgroup_controllers, cgroups

    base = cgroups.hierarchy()
    if base is None:
        return
    for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines():
        group = base / line[3:].strip().lstrip("/")
        if line.startswith("0::") and "kubette-" in line:
            cgroups.join(group)
    for hierarchy in cgroup_controllers.hierarchies(pid):
        if hierarchy.group.parent.name.startswith("kubette-"):
            cgroups.join(hierarchy.group)


def login_shell() -> str:
    """Return the path of bash, or that of sh on a host without bash."""
    return next((path for path in ("/bin/bash", "/usr/bin/bash") if os.path.exists(path)), "/bin/sh")


def environment(term: str) -> dict[str, str]:
    """Return a login's environment, once inside the machine."""
    pairs = {
        "PATH": etc_files.PATH,
        "HOME": "/root",
        "USER": "root",
        "LOGNAME": "root",
        "SHELL": login_shell(),
        "LANG": "C.UTF-8",
        "TERM": term,
    }
    try:
        return pairs | etc_files.environment(saved_text.decode_leniently(input_files.read("/etc/environment")))
    except OSError:
        return pairs


def command_line(command: Sequence[str]) -> tuple[str, list[str]]:
    """Return the program and its argv. No words mean a login shell, and one word is a shell line, as with ssh."""
    shell = login_shell()
    if not command:
        return shell, ["-" + os.path.basename(shell)]
    if len(command) == 1:
        return shell, [shell, "-c", command[0]]
    return command[0], list(command)


def _exec(command: Command, extra: Mapping[str, str]) -> None:
    """Replace this process with the program. Never returns."""
    code = 127
    try:
        tracer_client.join_machine()
        guard_client.join()
        forking.reset_handlers()
        variables = environment(os.environ.get("TERM", "dumb")) | dict(extra)
        os.chdir("/root")
        os.umask(0o022)
        if callable(command):
            code = _call(command, variables)
            return
        program, argv = command_line(command)
        os.environ["PATH"] = variables["PATH"]
        os.execvpe(program, argv, variables)
    except OSError as error:
        assert not callable(command)
        code = 126 if error.errno == errno.EACCES else 127
        os.write(
            2,
            (
                f"{command[0] if command else 'sh'}: "
                f"{os.strerror(error.errno or 0) if code == 126 else 'command not found'}\n"
            ).encode(),
        )
    finally:
        os._exit(code)


def _call(work: Callable[[], int], variables: Mapping[str, str]) -> int:
    interpreter_signals.ignore()
    os.environ.clear()
    os.environ.update(variables)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(encoding="utf-8", errors="surrogateescape")  # This must not depend on the host's locale.
    try:
        return work()
    except SystemExit as ended:
        return ended.code if isinstance(ended.code, int) else 1
    except Exception as error:
        import traceback

        sys.stderr.write(f"error: {error}\n" if files.is_unwritable_disk(error) else traceback.format_exc())
        return 1
    finally:
        sys.stdout.flush()
        sys.stderr.flush()


def run(pid: int, command: Command, extra_environment: Mapping[str, str] | None = None, terminal: bool = True) -> int:
    """Run `command` with our standard streams, and return its exit status. The caller stays in the machine."""
    namespaces.drop_capabilities(but="CAP_MKNOD")  # A login has no more rights than the machine's services.
    join(pid)
    extra = extra_environment or {}
    if terminal and os.isatty(0) and os.isatty(1):
        return _run_on_terminal(command, extra)
    # A signal must wait until it can be passed on. If it ended this process sooner, the child might never notice.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, _PASSED_ON)
    try:
        child = forking.fork()
        if child == 0:
            namespaces.die_with_parent(signal.SIGHUP)
            for which in _PASSED_ON:
                signal.signal(which, signal.SIG_DFL)
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
            _exec(command, extra)
        for which in _PASSED_ON:
            signal.signal(which, lambda number, _: _pass_signal(child, number))
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
    return forking.wait(child)


def _pass_signal(child: int, number: int) -> None:
    # The child may have just ended. For example, ssh hangs up on its ProxyCommand after closing the connection.
    with contextlib.suppress(ProcessLookupError):
        os.kill(child, number)


def spawn(pid: int, command: Command, stdin: int, stdout: int, stderr: int) -> int:
    """Start `command` in the machine and return the pid of a child of ours whose exit status will be the command's."""
    caller = os.getpid()
    return forking.start(lambda: _run_detached(caller, pid, command, (stdin, stdout, stderr)), NOT_ENTERED)


def _run_detached(caller: int, pid: int, command: Command, streams: Sequence[int]) -> int:
    try:
        forking.set_streams(*streams)
        forking.close_all_but({0, 1, 2})
        os.setsid()  # Only the caller should receive the terminal's Ctrl-C.
        namespaces.die_with_parent(signal.SIGTERM)
        if os.getppid() != caller:  # It was killed meanwhile, so that signal will never come.
            return NOT_ENTERED
        return run(pid, command)
    except EnterError as error:
        os.write(2, f"error: {error}\n".encode())
    except OSError as error:
        os.write(2, f"error: cannot run a program on the machine: {error.strerror or error}\n".encode())
    return NOT_ENTERED


def _run_on_terminal(command: Command, extra: Mapping[str, str]) -> int:
    # The machine's own /dev/ptmx (we are inside its mount namespace): so `tty` and job control work in there.
    master, slave = os.openpty()
    child = forking.fork()
    if child == 0:
        os.setsid()
        fcntl.ioctl(slave, termios.TIOCSCTTY, 0)
        forking.set_streams(slave, slave, slave)
        forking.close_all_but({0, 1, 2})
        _exec(command, extra)
    os.close(slave)
    terminals.relay(master)
    return forking.wait(child)
