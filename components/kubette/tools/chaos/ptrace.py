"""ptrace(2), as far as it is needed to answer another process's system calls in the kernel's place (Linux 5.3)."""

import ctypes
import functools
import os
import platform
import signal
import struct
from typing import NamedTuple

WAIT_ALL = 0x40000000  # __WALL: for threads too
_POKEUSER = 6
_SYSCALL = 24
_GETREGSET = 0x4204
_SETREGSET = 0x4205
_SEIZE = 0x4206
_INTERRUPT = 0x4207
_LISTEN = 0x4208
_GET_SYSCALL_INFO = 0x420E
_FOLLOW = 1 | 2 | 4 | 8  # mark the stops at system calls; follow fork, vfork and clone
_AT_CALL = signal.SIGTRAP | 0x80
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


@functools.cache
def _libc() -> ctypes.CDLL:
    libc = ctypes.CDLL(None, use_errno=True)
    libc.ptrace.argtypes = [ctypes.c_long] * 4
    return libc


def _request(request: int, task: int, address: int = 0, data: int = 0) -> None:
    if _libc().ptrace(request, task, address, data) < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def seize(task: int) -> None:
    """From now on it stops at each system call, and so do the tasks that it makes; until this process ends."""
    _request(_SEIZE, task, 0, _FOLLOW)
    _request(_INTERRUPT, task)


def is_at_call(status: int) -> bool:
    return os.WSTOPSIG(status) == _AT_CALL


def go_on(task: int) -> None:
    _request(_SYSCALL, task)


def pass_on(task: int, status: int) -> None:
    """After any other stop: as if nobody were looking."""
    which = os.WSTOPSIG(status)
    event = status >> 16
    if event == _EVENT_STOP and which != signal.SIGTRAP:
        _request(_LISTEN, task)  # it stays stopped until SIGCONT
    else:
        _request(_SYSCALL, task, 0, 0 if event else which)


def entry(task: int) -> Entry | None:
    """None at the end of a call."""
    info = ctypes.create_string_buffer(_INFO.size)
    _request(_GET_SYSCALL_INFO, task, _INFO.size, ctypes.addressof(info))
    operation, architecture, number, *arguments = _INFO.unpack(info.raw)
    return Entry(architecture, number, arguments) if operation == _ENTRY else None


def refuse(task: int, error: int) -> None:
    """The call is not made, and fails so: the kernel skips number -1 and leaves the register of the result alone."""
    if platform.machine() == "x86_64":
        _request(_POKEUSER, task, _ORIG_RAX, -1)
        _request(_POKEUSER, task, _RAX, -error)
        return
    registers = (ctypes.c_int64 * 34)()
    no_call = (ctypes.c_int32 * 1)(-1)
    whole, number = (
        (ctypes.c_size_t * 2)(ctypes.addressof(each), ctypes.sizeof(each)) for each in (registers, no_call)
    )
    _request(_GETREGSET, task, _NT_PRSTATUS, ctypes.addressof(whole))
    registers[0] = -error
    _request(_SETREGSET, task, _NT_PRSTATUS, ctypes.addressof(whole))
    _request(_SETREGSET, task, _NT_ARM_SYSTEM_CALL, ctypes.addressof(number))
