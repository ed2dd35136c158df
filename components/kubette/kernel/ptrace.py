"""Traces other processes, to fail their system calls (Linux 5.3) or to make a call in their name."""

import array
import contextlib
import ctypes
import os
import signal
import struct
from typing import NamedTuple

from kubette.kernel import libc

WAIT_ALL = 0x40000000  # __WALL: for threads too
_POKEUSER = 6
_DETACH = 17
_SYSCALL = 24
_GETREGSET = 0x4204
_SETREGSET = 0x4205
_SEIZE = 0x4206
_INTERRUPT = 0x4207
_LISTEN = 0x4208
_GET_SYSCALL_INFO = 0x420E
_MARK_CALLS = 1
_FOLLOW_CHILDREN = 2 | 4 | 8  # fork, vfork and clone
_STOP_AT_EXEC = 0x10
_AT_CALL = signal.SIGTRAP | 0x80
_EVENT_EXEC = 4
_EVENT_STOP = 128
_ENTRY = 1
# in x86_64's struct user
_RAX = 80
_ORIG_RAX = 120
_NT_PRSTATUS = 1
_NT_ARM_SYSTEM_CALL = 0x404
_INFO = struct.Struct("=B3xI16xQ6Q")  # struct ptrace_syscall_info


class Entry(NamedTuple):
    """A system call that is about to be made."""

    architecture: int
    number: int
    arguments: list[int]


class _Registers(NamedTuple):
    """Says where the registers are in an architecture's user_regs_struct."""

    size: int
    number: int | None  # of the call that is being made; arm64 has it in a set of its own
    argument: int
    result: int
    counter: int
    instruction_bytes: int


_REGISTERS = {"x86_64": _Registers(27, 15, 14, 10, 16, 2), "aarch64": _Registers(34, None, 0, 0, 32, 4)}


def _request(request: int, task: int, address: int = 0, data: libc.Argument = 0) -> None:
    libc.call("ptrace", request, task, address, data)


def _transfer(request: int, task: int, values: "array.array[int]", which: int = _NT_PRSTATUS) -> None:
    """Read a set of registers into `values`, or write it from there."""
    address, count = values.buffer_info()
    vector = ctypes.create_string_buffer(struct.pack("PN", address, count * values.itemsize))
    _request(request, task, which, vector)


def _registers(task: int) -> "array.array[int]":
    values = array.array("q", [0] * _REGISTERS[os.uname().machine].size)
    _transfer(_GETREGSET, task, values)
    return values


def as_int(argument: int) -> int:
    """Return the C `int` in a register, whose upper half may hold anything."""
    return ctypes.c_int(argument).value


def seize(task: int) -> None:
    """Make a task and its future children stop at each system call, until this process ends."""
    _request(_SEIZE, task, 0, _MARK_CALLS | _FOLLOW_CHILDREN)
    _request(_INTERRUPT, task)


def is_at_call(status: int) -> bool:
    return os.WSTOPSIG(status) == _AT_CALL


def go_on(task: int) -> None:
    _request(_SYSCALL, task)


def pass_on(task: int, status: int) -> None:
    """Let a task that has stopped outside a system call behave as it would without a tracer."""
    which = os.WSTOPSIG(status)
    event = status >> 16
    if event == _EVENT_STOP and which != signal.SIGTRAP:
        _request(_LISTEN, task)  # it stays stopped until SIGCONT
    else:
        _request(_SYSCALL, task, 0, 0 if event else which)


def entry(task: int) -> Entry | None:
    """Return the call that a stopped task is about to make, or None at the end of a call."""
    info = ctypes.create_string_buffer(_INFO.size)
    _request(_GET_SYSCALL_INFO, task, _INFO.size, info)
    operation, architecture, number, *arguments = _INFO.unpack(info.raw)
    return Entry(architecture, number, arguments) if operation == _ENTRY else None


def refuse(task: int, error: int) -> None:
    """Fail a call without making it. The kernel skips number -1, and leaves the register of the result alone."""
    if os.uname().machine == "x86_64":
        _request(_POKEUSER, task, _ORIG_RAX, -1)
        _request(_POKEUSER, task, _RAX, -error)
        return
    registers = _registers(task)
    registers[0] = -error
    _transfer(_SETREGSET, task, registers)
    _transfer(_SETREGSET, task, array.array("i", [-1]), _NT_ARM_SYSTEM_CALL)


class Tracee:
    """Traces one thread within a `with` block. The tracer must have no children and no other tracee.

    Raises OSError when the thread ends meanwhile.
    """

    def __init__(self, thread: int) -> None:
        self.pid = thread
        self._signal = 0  # one that was on its way to the thread when it stopped
        _request(_SEIZE, self.pid, 0, _MARK_CALLS | _STOP_AT_EXEC)

    def __enter__(self) -> "Tracee":
        return self

    def __exit__(self, *_: object) -> None:
        try:
            _request(_DETACH, self.pid, 0, self._signal)
        except OSError:  # it runs, or it is dead and its parent hears of that after us
            with contextlib.suppress(OSError):
                self.stop()
                _request(_DETACH, self.pid, 0, self._signal)

    def _wait(self) -> int:
        self.pid, status = os.waitpid(-1, WAIT_ALL)  # a thread that executes a program takes its leader's id
        if not os.WIFSTOPPED(status):
            raise ProcessLookupError
        why = status >> 8
        self._signal = why if why < _AT_CALL else 0
        return why

    def stop(self) -> None:
        """Stop the thread outside any call. A waiting call will begin again later, and an execve is completed."""
        with contextlib.suppress(ProcessLookupError):
            _request(_INTERRUPT, self.pid)
        if self._wait() >> 8 == _EVENT_EXEC:
            self._run_to_edge_of_call()

    def _run_to_edge_of_call(self) -> None:
        _request(_SYSCALL, self.pid, 0, self._signal)
        while self._wait() != _AT_CALL:
            _request(_SYSCALL, self.pid, 0, self._signal)

    def call(self, number: int, argument: int) -> bool:
        """Put a call in the place of the next one that the stopped thread makes, which it then makes again.

        Return whether it succeeded. Some calls, such as unshare, act only on the process that makes them.
        """
        at = _REGISTERS[os.uname().machine]
        self._run_to_edge_of_call()
        own = _registers(self.pid)
        ours = own[:]
        ours[at.argument] = argument
        if at.number is None:
            _transfer(_SETREGSET, self.pid, array.array("i", [number]), _NT_ARM_SYSTEM_CALL)
        else:
            ours[at.number] = number
            own[at.result] = own[at.number]
        _transfer(_SETREGSET, self.pid, ours)
        self._run_to_edge_of_call()
        result = _registers(self.pid)[at.result]
        own[at.counter] -= at.instruction_bytes
        _transfer(_SETREGSET, self.pid, own)
        return result >= 0
