"""The parent of a user's program on the host, which kills all of the program's descendants in the end.

A process can leave its group and its session, and an ordinary user may have no cgroup to put it in. But no process can
leave its ancestors: the *reaper* is a child subreaper, so it becomes the parent of each descendant whose own parent has
ended. It kills its children until it has none. A child's ID cannot be reused before it is reaped, so no other process
is ever hit.

The reaper's *owner* is the process that has started it (`library/process_tree.py`). They exchange these messages:

    owner:  the command and its environment
    reaper: the ID of a child, which waits
    owner:  GO
    reaper: the error number of the exec, or 0
    reaper: the program's exit code, whenever it ends

The killing begins when the owner shuts its socket down or dies. Each program waits for the reaper's start, so little
is imported here.
"""

import contextlib
import marshal
import os
import select
import signal
import time

from kubette.kernel import process_title, syscalls
from kubette.stdx import forking

NAME = "kubette-reaper"
GO = b"g"
NUMBER_BYTES = 4
_KILLING_S_MAX = 10.0  # A process that waits for a dead disk does not end.
_SWEEP_EVERY_S = 0.05


def is_reaper(pid: int) -> bool:
    return _read(pid, "comm") == f"{NAME}\n".encode()


def is_own_daemon(pid: int) -> bool:
    """Return whether kubette has detached this process, such as a cluster's supervisor or the chaos daemon.

    It does not belong to the program whose command happened to start it. It serves others too, or has to clean up.
    """
    command_line = _read(pid, "cmdline")
    try:
        is_detached_module = b"\0-P\0-m\0kubette." in command_line and os.getsid(pid) == pid
    except ProcessLookupError:
        return False
    return is_detached_module or command_line.startswith(b"kubette: ")


def _read(pid: int, name: str) -> bytes:
    try:
        with open(f"/proc/{pid}/{name}", "rb") as file:
            return file.read()
    except OSError:
        return b""


class _Reaper:
    def __init__(self, channel: int, program: int) -> None:
        self._channel = channel
        self._program: int | None = program
        self._signals, wake = os.pipe2(os.O_NONBLOCK)
        signal.set_wakeup_fd(wake, warn_on_full_buffer=False)
        for which in (signal.SIGCHLD, signal.SIGTERM):
            signal.signal(which, lambda *_: None)
            signal.pthread_sigmask(signal.SIG_UNBLOCK, [which])

    def attend(self, owner: int) -> None:
        """Reap children until none is left, or until the owner has hung up or died."""
        events = select.poll()
        for fd in (self._signals, self._channel, owner):
            events.register(fd, select.POLLIN)
        while self._reap():
            if any(fd != self._signals for fd, _ in events.poll()):
                return
            if signal.SIGTERM in os.read(self._signals, select.PIPE_BUF) and self._program:
                _maybe_signal(self._program, signal.SIGTERM)

    def kill_all(self) -> None:
        deadline = time.monotonic() + _KILLING_S_MAX
        while self._reap() and time.monotonic() < deadline:
            doomed = [pid for pid in _children() if pid == self._program or not is_own_daemon(pid)]
            killed = [pid for pid in doomed if _maybe_signal(pid, signal.SIGKILL)]
            if not killed:
                return
            if select.select([self._signals], [], [], _SWEEP_EVERY_S)[0]:
                os.read(self._signals, select.PIPE_BUF)

    def _reap(self) -> bool:
        """Reap the children that have ended, and return whether any are left."""
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return False
            if not pid:
                return True
            if pid == self._program:
                self._program = None
                _send(self._channel, os.waitstatus_to_exitcode(status))


def _children() -> list[int]:
    """Return our children. Those that have just ended count too, because they may have left us new ones."""
    found = []
    for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
        with contextlib.suppress(ChildProcessError):
            os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
            found.append(pid)
    return found


def _maybe_signal(pid: int, which: signal.Signals) -> bool:
    try:
        os.kill(pid, which)
    except PermissionError:  # It has become another user, as under sudo.
        return False
    return True


def _send(channel: int, number: int) -> None:
    with contextlib.suppress(OSError):  # The owner has died.
        os.write(channel, number.to_bytes(NUMBER_BYTES, signed=True))


def _leave_process_group() -> None:
    """Escape the signals for the program's group. We may lead that group, so the new one needs another process's ID."""
    leader = forking.start(lambda: os.setpgid(0, 0))
    os.waitid(os.P_PID, leader, os.WEXITED | os.WNOWAIT)
    os.setpgid(0, leader)
    os.waitpid(leader, 0)


def _start(channel: int, command: list[bytes], environment: dict[bytes, bytes]) -> int:
    """Start the program, and return its process ID. All our signals stay blocked."""
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, forking.SIGNALS)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # If it were ignored, the kernel would drop the exit code.
    failure, report = os.pipe()

    def execute() -> int:
        syscalls.prctl(syscalls.PR_SET_PDEATHSIG, signal.SIGKILL)
        if os.read(channel, 1) == GO:
            for which in (signal.SIGPIPE, signal.SIGXFSZ):  # Python has ignored these.
                signal.signal(which, signal.SIG_DFL)
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)
            try:
                os.execvpe(command[0], command, environment)
            except OSError as error:
                _send(report, error.errno or 0)
        return 1

    program = forking.start(execute)
    os.close(report)
    _leave_process_group()
    process_title.set_command_line([NAME], {}, NAME)
    _send(channel, program)
    _send(channel, int.from_bytes(os.read(failure, NUMBER_BYTES)))
    return program


def main(channel: int, owner: int) -> None:
    """Run one program. `owner` is a descriptor of the owner's process, whose forks may keep the socket open."""
    syscalls.prctl(syscalls.PR_SET_CHILD_SUBREAPER, 1)
    for fd in (channel, owner):
        os.set_inheritable(fd, False)
    try:
        with open(channel, "rb", closefd=False) as orders:
            command, environment = marshal.load(orders)
    except (EOFError, OSError):  # The owner has died.
        return
    program = _start(channel, command, environment)
    forking.close_all_but({channel, owner})  # The program's pipes must close when it closes them.
    reaper = _Reaper(channel, program)
    try:
        reaper.attend(owner)
    finally:
        reaper.kill_all()
    os._exit(0)  # The owner waits, and the interpreter has nothing to clean up.
