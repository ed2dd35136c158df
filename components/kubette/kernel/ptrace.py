"""Traces other processes, to fail their calls (Linux 5.3), to make a call in their name, or to see them start."""

import array
import contextlib
import ctypes
import functools
import os
import re
import signal
import struct
import threading
from collections.abc import Callable, Container
from pathlib import Path
from typing import NamedTuple

from kubette.kernel import libc

WAIT_ALL = 0x40000000  # __WALL: for threads too
WAIT_OWN = 0x20000000  # __WNOTHREAD: not for the children of the other threads
_POKEUSER = 6
_CONTINUE = 7
DETACH = 17
SYSCALL = 24
_GET_EVENT_MESSAGE = 0x4201
_GETREGSET = 0x4204
_SETREGSET = 0x4205
SEIZE = 0x4206
INTERRUPT = 0x4207
_LISTEN = 0x4208
_GET_SYSCALL_INFO = 0x420E
MARK_CALLS = 1
FOLLOW_CHILDREN = 2 | 4 | 8  # fork, vfork and clone
STOP_AT_EXEC = 0x10
AT_CALL = signal.SIGTRAP | 0x80
_STOPPED = 0x7F  # in a status from waitpid
_STOPPED_AT_CALL = AT_CALL << 8 | _STOPPED
EVENT_EXEC = 4
_EVENT_STOP = 128
_ENTRY = 1
_FAULTS = (signal.SIGSEGV, signal.SIGBUS, signal.SIGILL, signal.SIGFPE)
# in x86_64's struct user
_RAX = 80
_ORIG_RAX = 120
_NT_PRSTATUS = 1
_NT_ARM_SYSTEM_CALL = 0x404
_INFO = struct.Struct("=B3xI16xQ6Q")  # struct ptrace_syscall_info
_INFO_HEAD = struct.Struct("=B3xI16xQ")
_INFO_SIZE = ctypes.c_long(_INFO.size)
_STOPS_NOWAIT = os.WSTOPPED | os.WNOHANG | WAIT_ALL | WAIT_OWN
_ROUNDS_MAX = 64  # A fast lane then lets its caller look for tasks that have ended.
_InfoBuffer = ctypes.c_char * _INFO.size


class Entry(NamedTuple):
    """A system call that is about to be made."""

    architecture: int
    number: int
    arguments: list[int]


class SavedCall(NamedTuple):
    """The registers with which a task makes a call once more."""

    registers: "array.array[int]"


class _Registers(NamedTuple):
    """Says where the registers are in an architecture's user_regs_struct."""

    size: int
    number: int | None  # the current call's number; arm64 keeps it in a separate register set
    argument: int
    result: int
    counter: int
    instruction_bytes: int


_REGISTERS = {"x86_64": _Registers(27, 15, 14, 10, 16, 2), "aarch64": _Registers(34, None, 0, 0, 32, 4)}


@functools.cache
def _function() -> Callable[..., int]:
    """Return the C function `ptrace`, to be called directly.

    A disk fault calls it several times for each write of a machine, and `libc.call` would double that cost.
    """
    signature = ctypes.CFUNCTYPE(
        ctypes.c_long, ctypes.c_long, ctypes.c_long, ctypes.c_long, ctypes.c_void_p, use_errno=True
    )
    return signature(("ptrace", libc.library()))


def send_request(request: int, task: int, address: int = 0, data: libc.Argument = 0) -> None:
    if _function()(request, task, address, data) == -1:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))


def _transfer(request: int, task: int, values: "array.array[int]", which: int = _NT_PRSTATUS) -> None:
    """Read a set of registers into `values`, or write it from there."""
    address, count = values.buffer_info()
    vector = ctypes.create_string_buffer(struct.pack("PN", address, count * values.itemsize))
    send_request(request, task, which, vector)


def _registers(task: int) -> "array.array[int]":
    values = array.array("q", [0] * _REGISTERS[os.uname().machine].size)
    _transfer(_GETREGSET, task, values)
    return values


def as_int(argument: int) -> int:
    """Return the C `int` in a register, whose upper half may hold anything."""
    return ctypes.c_int(argument).value


def watch_programs(task: int) -> None:
    """Make a task and its future children stop after each execve, until the calling thread ends."""
    send_request(SEIZE, task, 0, MARK_CALLS | FOLLOW_CHILDREN | STOP_AT_EXEC)


def interrupt(task: int) -> None:
    """Make a tracee stop soon. An interrupted system call restarts afterwards."""
    send_request(INTERRUPT, task)


def while_tracing(pid: int, work: Callable[[], object]) -> None:
    """Call `work` in a thread that traces the process only for that long, and does not stop it. Raises OSError."""

    def trace_and_work() -> None:
        try:
            send_request(SEIZE, pid)
            work()
        except OSError as error:
            failures.append(error)

    failures: list[OSError] = []
    thread = threading.Thread(target=trace_and_work, name="kubette-brief-tracer")
    thread.start()
    thread.join()
    # The kernel releases the process a moment after `join` returns.
    while os.path.exists(f"/proc/self/task/{thread.native_id}"):
        os.sched_yield()
    if failures:
        raise failures[0]


def threads(pid: int) -> list[int]:
    """Return the threads of a process, or none if it is gone."""
    try:
        return [int(name) for name in os.listdir(f"/proc/{pid}/task")]
    except OSError:
        return []


def nudge(pid: int, thread: int) -> None:
    """Send a signal that does nothing, except that it interrupts the thread's wait."""
    with contextlib.suppress(OSError):
        libc.syscall("tgkill", pid, thread, signal.SIGURG)


def take_events(spared: int) -> list[tuple[int, int]]:
    """Wait until a tracee of this thread stops or ends. Return all that have, each with its status.

    The kernel always reports the same tracee first, so taking one at a time would let busy ones starve the others.
    The end of `spared` is not reaped. It is left for its parent, which may be another thread.
    """
    events: list[tuple[int, int]] = []
    options = WAIT_ALL | WAIT_OWN
    peek = os.WEXITED | os.WSTOPPED | os.WNOWAIT | options
    while event := os.waitid(os.P_ALL, 0, peek | os.WNOHANG if events else peek):
        if event.si_pid == spared and event.si_code not in (os.CLD_TRAPPED, os.CLD_STOPPED):
            return [*events, (spared, event.si_status << 8 if event.si_code == os.CLD_EXITED else event.si_status)]
        task, status = os.waitpid(event.si_pid, os.WNOHANG | os.WUNTRACED | options)
        if task:
            events.append((task, status))
    return events


class FastLane:
    """Passes on the system calls that the tracer need not see, in as few steps as Python allows.

    Those are nearly all calls, and a task waits for us at both ends of each. So this decides how much a disk fault
    slows a machine down. The lane serves the `tasks` that were put into it, and each leaves it with its next event.
    """

    def __init__(self, architecture: int, wanted: Container[int]) -> None:
        self.tasks: dict[int, bool] = {}  # True if the task is known to be inside a call that we have passed on
        self._architecture = architecture
        self._wanted = wanted
        self._info = _InfoBuffer()
        # A call is quicker without a prototype, and without releasing the interpreter's lock.
        self._ptrace = ctypes.PyDLL(None).ptrace
        self._rounds_left = 0

    def take_events(self, spared: int) -> list[tuple[int, int]]:
        """Do what the function `take_events` does, but leave out the stops that this lane has passed on."""
        events: list[tuple[int, int]] = []
        while not events:
            for task, status in self._poll_stops() or take_events(spared):
                if status != _STOPPED_AT_CALL or not self._maybe_pass(task):
                    self.tasks.pop(task, None)
                    events.append((task, status))
        return events

    def _poll_stops(self) -> list[tuple[int, int]]:
        """Return the tasks that have stopped already. That takes one call for each, and `take_events` takes two."""
        stops = []
        self._rounds_left = (self._rounds_left - 1) % _ROUNDS_MAX
        while self._rounds_left and (stop := os.waitid(os.P_ALL, 0, _STOPS_NOWAIT)):
            stops.append((stop.si_pid, stop.si_status << 8 | _STOPPED))
        return stops

    def _maybe_pass(self, task: int) -> bool:
        is_inside = self.tasks.get(task)
        if is_inside is None:
            return False
        if is_inside:
            self._ptrace(SYSCALL, task, None, None)
            self.tasks[task] = False
            return True
        # These requests fail only for a task that was killed, whose end is then its next event.
        self._ptrace(_GET_SYSCALL_INFO, task, _INFO_SIZE, self._info)
        operation, architecture, number = _INFO_HEAD.unpack_from(self._info)
        if operation == _ENTRY and (number in self._wanted or architecture != self._architecture):
            return False
        self._ptrace(SYSCALL, task, None, None)
        self.tasks[task] = operation == _ENTRY
        return True


def former_thread(pid: int) -> int:
    """Return the number that a thread had before the execve at which it has stopped."""
    number = ctypes.create_string_buffer(ctypes.sizeof(ctypes.c_ulong))
    send_request(_GET_EVENT_MESSAGE, pid, 0, number)
    return int(struct.unpack("L", number.raw)[0])


def is_at_exec(status: int) -> bool:
    return status >> 16 == EVENT_EXEC


def is_at_call(status: int) -> bool:
    return os.WSTOPSIG(status) == AT_CALL


def is_continued(status: int) -> bool:
    return _signal_of(status) == signal.SIGCONT


def pass_on(task: int, status: int, stops_at_calls: bool) -> bool:
    """Let a task that has stopped behave as it would without a tracer. Return whether it is still traced."""
    which = os.WSTOPSIG(status)
    if status >> 16 == _EVENT_STOP and which != signal.SIGTRAP:
        send_request(_LISTEN, task)  # it stays stopped until SIGCONT
    elif which in _FAULTS and not _has_handler(task, which):
        # A fault does not kill the PID 1 of a container while that is traced. It would repeat the fault for ever.
        release(task, status)
        return False
    else:
        send_request(SYSCALL if stops_at_calls else _CONTINUE, task, 0, _signal_of(status))
    return True


def release(task: int, status: int) -> None:
    """Stop tracing a task that has stopped. One that SIGSTOP has stopped stays so."""
    send_request(DETACH, task, 0, _signal_of(status))


def _signal_of(status: int) -> int:
    """Return the signal that was on its way to a task when it stopped, or 0."""
    return 0 if status >> 16 or is_at_call(status) else os.WSTOPSIG(status)


def _has_handler(task: int, which: int) -> bool:
    try:
        caught = re.findall(rb"^SigCgt:\s*(\w+)", Path(f"/proc/{task}/status").read_bytes(), re.MULTILINE)[0]
    except OSError:
        return False
    return bool(int(caught, 16) >> (which - 1) & 1)


def entry(task: int) -> Entry | None:
    """Return the call that a stopped task is about to make, or None at the end of a call."""
    info = _InfoBuffer()
    send_request(_GET_SYSCALL_INFO, task, _INFO.size, info)
    operation, architecture, number, *arguments = _INFO.unpack(info)
    return Entry(architecture, number, arguments) if operation == _ENTRY else None


def refuse(task: int, error: int) -> None:
    """Fail a call without making it. The kernel skips number -1, and leaves the register of the result alone."""
    if os.uname().machine == "x86_64":
        send_request(_POKEUSER, task, _ORIG_RAX, -1)
        send_request(_POKEUSER, task, _RAX, -error)
        return
    registers = _registers(task)
    registers[0] = -error
    _transfer(_SETREGSET, task, registers)
    _transfer(_SETREGSET, task, array.array("i", [-1]), _NT_ARM_SYSTEM_CALL)


def set_result(task: int, result: int) -> None:
    """Change the result of the call that a stopped task has just made."""
    registers = _registers(task)
    registers[_REGISTERS[os.uname().machine].result] = result
    _transfer(_SETREGSET, task, registers)


def replace_call(task: int, number: int, argument: int) -> SavedCall:
    """Replace the system call that a stopped task is about to make."""
    at = _REGISTERS[os.uname().machine]
    own = _registers(task)
    ours = own[:]
    ours[at.argument] = argument
    if at.number is None:
        _transfer(_SETREGSET, task, array.array("i", [number]), _NT_ARM_SYSTEM_CALL)
    else:
        ours[at.number] = number
        own[at.result] = own[at.number]
    _transfer(_SETREGSET, task, ours)
    own[at.counter] -= at.instruction_bytes
    return SavedCall(own)


def restore_call(task: int, saved: SavedCall) -> int:
    """At the end of a replaced call, let the task make its own call again. Return the result of ours."""
    result = _registers(task)[_REGISTERS[os.uname().machine].result]
    _transfer(_SETREGSET, task, saved.registers)
    return result
