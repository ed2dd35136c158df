"""A machine's bad disk: a process that traces all of the machine's, and fails or holds back the calls that would reach
the disk, as `strace -e inject` does.

So it needs no device, no mount and no privilege, hits files that are open already, and works on any program. When it
ends, for whatever reason, the kernel lets all go on untraced. It ends when its standard input does. It prints two lines
of JSON: what a probe met, and at the end whose calls were hit.
"""

import collections
import contextlib
import fcntl
import json
import os
import platform
import re
import select
import signal
import socket
import stat
import sys
from pathlib import Path

from kubette.former import clock_followers, disk_calls, tracing
from kubette.former.disk_calls import Does
from kubette.kernel import process_title, ptrace
from kubette.machines.isolation import enter, processes
from kubette.stdx import forking, peers
from kubette.stdx.clock import SYSTEM_CLOCK

SOCKET = "/run/kubette/disk-tracer.sock"
STOPS_AT_ONCE = 256  # then the listener and the held calls have their turn
MOUNTS_FRESH_S = 0.5
IDLE_S = 1.0
PATH_BYTES_MAX = 4096
_AT_FDCWD = -100
_FREE_BLOCKS = 24  # in struct statfs: f_bfree, f_bavail
_WAKERS = {signal.SIGCHLD, signal.SIGIO}


class Tracer:
    def __init__(self, init_pid: int, mode: str, folder: str, delay_s: float) -> None:
        self._init_pid = init_pid
        self._folder = folder
        self._delay_s = delay_s
        self._error = disk_calls.ERRORS[mode]
        self._calls = disk_calls.concerned(mode, platform.machine())
        self._architecture = disk_calls.ARCHITECTURES[platform.machine()]
        self._disk = next(mount for mount in _mounts_of(init_pid).values() if mount.point == "/")
        self._mounts: dict[int, tuple[float, dict[int, disk_calls.Mount]]] = {}
        self._held: collections.deque[tuple[float, int]] = collections.deque()
        self._measuring: dict[int, int] = {}  # tasks inside statfs, with their buffers
        self.hits: collections.Counter[str] = collections.Counter()

    def seize_machine(self) -> None:
        """Begin to trace every thread of the machine. Raises OSError."""
        seized: set[int] = set()
        while fresh := [
            task for pid in processes.of_machine(self._init_pid) for task in ptrace.threads(pid) if task not in seized
        ]:
            for task in fresh:
                _seize(task)
            seized.update(fresh)

    def serve(self, listener: socket.socket) -> None:
        """Serve until standard input closes or the machine stops."""
        while True:
            for _ in range(STOPS_AT_ONCE):
                task, status = os.waitpid(-1, os.WNOHANG | ptrace.WAIT_ALL)
                if not task:
                    break
                if os.WIFSTOPPED(status):
                    with contextlib.suppress(ProcessLookupError):  # it was killed meanwhile
                        self._stopped(task, status)
                elif task == self._init_pid:
                    return
                else:
                    self._mounts.pop(task, None)
                    self._measuring.pop(task, None)
            now = SYSTEM_CLOCK.monotonic()
            while self._held and self._held[0][0] <= now:
                with contextlib.suppress(ProcessLookupError):
                    tracing.go_on(self._held.popleft()[1])
            woken = signal.sigtimedwait(_WAKERS, 0 if task else self._held[0][0] - now if self._held else IDLE_S)
            if woken is None or woken.si_signo == signal.SIGIO or signal.sigtimedwait({signal.SIGIO}, 0):
                if select.select([0], [], [], 0)[0]:
                    return
                _admit(listener)

    def _stopped(self, task: int, status: int) -> None:
        if not ptrace.is_at_call(status):
            ptrace.pass_on(task, status)
            return
        entry = ptrace.entry(task)
        if entry is None:
            if buffer := self._measuring.pop(task, 0):
                with contextlib.suppress(OSError), open(f"/proc/{task}/mem", "r+b", buffering=0) as memory:
                    os.pwrite(memory.fileno(), bytes(16), buffer + _FREE_BLOCKS)
        elif (
            (call := self._calls.get(entry.number))
            and entry.architecture == self._architecture
            and self._is_hit(task, call, entry.arguments)
        ):
            if call.does is Does.MEASURE:
                self._measuring[task] = entry.arguments[call.following]
            else:
                self.hits[_name(task)] += 1
                if not self._error:
                    self._held.append((SYSTEM_CLOCK.monotonic() + self._delay_s, task))
                    return
                ptrace.refuse(task, self._error)
        tracing.go_on(task)

    def _is_hit(self, task: int, call: disk_calls.Call, arguments: list[int]) -> bool:
        if disk_calls.only_reads(call, arguments[call.following]):
            return False
        try:
            named = _named(task, call, arguments)
            try:
                fd = os.open(named, os.O_PATH | os.O_CLOEXEC)
                last = ""
            except FileNotFoundError:
                folder, last = os.path.split(named.rstrip("/"))
                fd = os.open(folder, os.O_PATH | os.O_CLOEXEC)
            try:
                if stat.S_IFMT(os.fstat(fd).st_mode) not in (stat.S_IFREG, stat.S_IFDIR):
                    return False
                path = os.path.join(os.readlink(f"/proc/self/fd/{fd}"), last)
                mount = self._mount(
                    task, int(re.findall(r"mnt_id:\s*(\d+)", Path(f"/proc/self/fdinfo/{fd}").read_text())[0])
                )
            finally:
                os.close(fd)
        except (OSError, OverflowError):  # the kernel will refuse it by itself
            return False
        is_there = mount is not None and disk_calls.is_hit(disk_calls.on_machine(self._disk, mount, path), self._folder)
        return is_there and disk_calls.reaches_disk(call, arguments[call.following], exists=not last)

    def _mount(self, task: int, number: int) -> disk_calls.Mount | None:
        read_at, mounts = self._mounts.get(task, (0.0, {}))
        if number not in mounts or SYSTEM_CLOCK.monotonic() - read_at > MOUNTS_FRESH_S:
            mounts = _mounts_of(task)
            self._mounts[task] = (SYSTEM_CLOCK.monotonic(), mounts)
        return mounts.get(number)


def _mounts_of(task: int) -> dict[int, disk_calls.Mount]:
    return disk_calls.parse_mounts(os.fsdecode(Path(f"/proc/{task}/mountinfo").read_bytes()))


def _named(task: int, call: disk_calls.Call, arguments: list[int]) -> str:
    """Return a path in /proc that leads to the file of a call."""
    fd = _AT_FDCWD if call.fd is None else ptrace.as_int(arguments[call.fd])
    start = f"/proc/{task}/cwd" if fd == _AT_FDCWD else f"/proc/{task}/fd/{fd}"
    if call.path is None or not arguments[call.path]:
        return start
    with open(f"/proc/{task}/mem", "rb", buffering=0) as memory:
        path = os.fsdecode(os.pread(memory.fileno(), PATH_BYTES_MAX, arguments[call.path]).partition(b"\0")[0])
    return f"/proc/{task}/root{path}" if path.startswith("/") else f"{start}/{path}" if path else start


def _status(task: int) -> dict[str, str]:
    try:
        lines = Path(f"/proc/{task}/status").read_text(errors="replace").splitlines()
    except OSError:
        return {}
    fields = [line.partition(":") for line in lines]
    return {name: value.strip() for name, _, value in fields}


def _name(task: int) -> str:
    return _status(int(_status(task).get("Tgid", task))).get("Name", "?")


def _seize(task: int) -> None:
    try:
        tracing.seize(task)
    except OSError as error:
        # A thread that has ended needs no tracer, and we already trace the child of a traced one.
        status = _status(task)
        if status and status["State"][0] not in "ZX" and status["TracerPid"] != str(os.getpid()):
            why = (
                "it has a debugger"
                if status["TracerPid"] != "0"
                else "this host forbids ptrace (kernel.yama.ptrace_scope, or a seccomp profile)"
            )
            raise OSError(error.errno, f"cannot trace {status['Name']}: {why}") from None


def _admit(listener: socket.socket) -> None:
    """Trace the processes that enter the machine from outside, because they descend from none of its processes."""
    with contextlib.suppress(BlockingIOError):
        while True:
            with listener.accept()[0] as newcomer, contextlib.suppress(OSError):
                _seize(peers.credentials(newcomer).pid)


def _probe(folder: str) -> int:
    """On the machine: write a file and sync it."""
    path = os.path.join(folder, ".kubette-chaos-probe")
    error = 0
    doing = "opening"
    began = SYSTEM_CLOCK.monotonic()
    try:
        with open(path, "wb", buffering=0) as file:
            doing = "writing"
            file.write(b"?")
            doing = "syncing"
            os.fsync(file.fileno())
    except OSError as refusal:
        error = refusal.errno or 0
    took_s = SYSTEM_CLOCK.monotonic() - began
    with contextlib.suppress(OSError):
        os.unlink(path)
    print(json.dumps({"doing": doing, "error": error, "seconds": took_s}))
    return 0


def main(init_pid: int, mode: str, folder: str, delay_s: float) -> None:
    process_title.set_command_line([f"kubette: disk {mode}"], os.environ, "kubette")
    signal.pthread_sigmask(signal.SIG_BLOCK, _WAKERS)
    tracer = Tracer(init_pid, mode, folder, delay_s)
    socket_path = Path(f"/proc/{init_pid}/root{SOCKET}")
    socket_path.unlink(missing_ok=True)
    with (
        clock_followers.standing_aside(f"/proc/{init_pid}/root"),
        socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as listener,
    ):
        listener.bind(str(socket_path))
        listener.listen()
        for fd in (0, listener.fileno()):
            fcntl.fcntl(fd, fcntl.F_SETOWN, os.getpid())
            fcntl.fcntl(fd, fcntl.F_SETFL, os.O_ASYNC | os.O_NONBLOCK)
        tracer.seize_machine()

        def probe() -> None:
            forking.reset(set())
            enter.run(init_pid, lambda: _probe(folder), terminal=False)

        forking.start(probe)
        with contextlib.suppress(ChildProcessError):
            tracer.serve(listener)
    with contextlib.suppress(OSError):
        socket_path.unlink()
    print(json.dumps({"hits": tracer.hits}))


if __name__ == "__main__":
    try:
        main(int(sys.argv[1]), sys.argv[2], sys.argv[3], float(sys.argv[4]))
    except OSError as failure:
        print(json.dumps({"failure": failure.strerror}))
