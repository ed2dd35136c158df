"""Has another process make one system call, by ptrace(2): nobody but a process itself can leave its user namespace."""

import contextlib
import ctypes
import os
import signal
from typing import Any, NamedTuple

_DETACH = 17
_SYSCALL = 24
_GET_REGISTERS = 0x4204
_SET_REGISTERS = 0x4205
_SEIZE = 0x4206
_INTERRUPT = 0x4207
_MARK_SYSCALLS = 0x1
_STOP_AT_EXEC = 0x10
_EVENT_EXEC = 4
_AT_SYSCALL = signal.SIGTRAP | 0x80
_ALL_THREADS = 0x40000000
# sets of registers
_GENERAL = 1
_ARM_CALL_NUMBER = 0x404


class _Registers(NamedTuple):
    """Places in an architecture's user_regs_struct."""

    size: int
    number: int | None  # of the call that is being made; arm64 has it in a set of its own
    argument: int
    result: int
    counter: int
    instruction_bytes: int


_REGISTERS = {"x86_64": _Registers(27, 15, 14, 10, 16, 2), "aarch64": _Registers(34, None, 0, 0, 32, 4)}


class Tracee:
    """Traced within a `with`; the tracer has no children and no other tracee.

    Raises OSError when the thread ends meanwhile.
    """

    def __init__(self, thread: int) -> None:
        self.pid = thread
        self._libc = ctypes.CDLL(None, use_errno=True)
        self._signal = 0  # one that was on its way to the thread when it stopped
        self._ptrace(_SEIZE, 0, _MARK_SYSCALLS | _STOP_AT_EXEC)

    def __enter__(self) -> "Tracee":
        return self

    def __exit__(self, *_: object) -> None:
        try:
            self._ptrace(_DETACH, 0, self._signal)
        except OSError:  # it runs, or it is dead and its parent hears of that after us
            with contextlib.suppress(OSError):
                self.stop()
                self._ptrace(_DETACH, 0, self._signal)

    def _ptrace(self, request: int, address: int = 0, data: int = 0) -> None:
        if self._libc.ptrace(request, self.pid, ctypes.c_void_p(address), ctypes.c_void_p(data)) < 0:
            raise OSError(ctypes.get_errno(), "ptrace")

    def _wait(self) -> int:
        self.pid, status = os.waitpid(-1, _ALL_THREADS)  # a thread that executes a program takes its leader's id
        if not os.WIFSTOPPED(status):
            raise ProcessLookupError
        why = status >> 8
        self._signal = why if why < _AT_SYSCALL else 0
        return why

    def stop(self) -> None:
        """Outside of any call: one that waits is interrupted and will begin again, an execve is completed."""
        with contextlib.suppress(ProcessLookupError):
            self._ptrace(_INTERRUPT)
        if self._wait() >> 8 == _EVENT_EXEC:
            self._run_to_edge_of_call()

    def _run_to_edge_of_call(self) -> None:
        self._ptrace(_SYSCALL, 0, self._signal)
        while self._wait() != _AT_SYSCALL:
            self._ptrace(_SYSCALL, 0, self._signal)

    def _transfer(self, request: int, which: int, values: Any) -> Any:
        vector = (ctypes.c_size_t * 2)(ctypes.addressof(values), ctypes.sizeof(values))
        self._ptrace(request, which, ctypes.addressof(vector))
        return values

    def call(self, number: int, argument: int) -> bool:
        """Put a call in the place of the next one that the stopped thread makes, which it then makes again.

        Returns whether it succeeded.
        """
        at = _REGISTERS[os.uname().machine]
        self._run_to_edge_of_call()
        own = self._transfer(_GET_REGISTERS, _GENERAL, (ctypes.c_int64 * at.size)())
        ours = type(own)(*own)
        ours[at.argument] = argument
        if at.number is None:
            self._transfer(_SET_REGISTERS, _ARM_CALL_NUMBER, ctypes.c_int(number))
        else:
            ours[at.number], own[at.result] = number, own[at.number]
        self._transfer(_SET_REGISTERS, _GENERAL, ours)
        self._run_to_edge_of_call()
        result: int = self._transfer(_GET_REGISTERS, _GENERAL, ours)[at.result]
        own[at.counter] -= at.instruction_bytes
        self._transfer(_SET_REGISTERS, _GENERAL, own)
        return result >= 0
