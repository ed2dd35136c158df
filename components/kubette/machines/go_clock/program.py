"""Gives a running Go program our clock function, by writing to its memory.

The function goes into the last bytes of the program's copy of the vDSO. They are executable, and hold only padding or
section headers. Go's pointer, `runtime.vdsoClockgettimeSym`, is found by its value, because most programs have no
symbols. It is in the section `.noptrbss`, which only Go's linker makes.
"""

import errno
import functools
import io
import os
import re
import struct
import threading
import weakref
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from elftools.elf.dynamic import DynamicSegment
from elftools.elf.elffile import ELFFile

from kubette.kernel import ptrace
from kubette.machines.go_clock import clock_function
from kubette.machines.go_clock.clock_function import WORD

# The linker sorts variables by size, so the pointer comes long before buffers of many megabytes.
SEARCHED_BYTES_MAX = 64 << 10
EXECUTABLES_REMEMBERED = 512
_AT_ENTRY = 9
_AT_SYSINFO_EHDR = 33
_CLOCK_SYMBOLS = ("__vdso_clock_gettime", "__kernel_clock_gettime")


class _Vdso(NamedTuple):
    """Describes the kernel's vDSO, which is the same in all processes. The positions count from its start."""

    architecture: str
    real_function: int
    our_function: int


class _Variables(NamedTuple):
    """Says where Go's small variables are. An executable may be loaded anywhere, so `start` counts from its entry."""

    start: int
    size: int


@dataclass(frozen=True)
class _Executable:
    """An executable. Two are equal if they are the same file with the same content, whichever process runs them."""

    path: str = field(compare=False)
    identity: tuple[int, int, int]


class Program:
    """A process that runs a Go program.

    Its methods raise ProcessLookupError once it has ended or has executed another program. Any other OSError says why
    it cannot follow the clock.
    """

    def __init__(self, pid: int, variables: _Variables) -> None:
        self.pid = pid
        self.has_our_clock = False
        self._steps_ns = 0
        # The descriptor belongs to this address space. So it never writes to another process that has this number.
        self._memory = os.open(f"/proc/{pid}/mem", os.O_RDWR | os.O_CLOEXEC)
        weakref.finalize(self, os.close, self._memory)
        loaded = dict(struct.iter_unpack("QQ", Path(f"/proc/{pid}/auxv").read_bytes()))
        self._vdso = loaded.get(_AT_SYSINFO_EHDR, 0)
        self._function = self._vdso + _own_vdso().our_function
        self._variables = _Variables(loaded.get(_AT_ENTRY, 0) + variables.start, variables.size)

    def maybe_give_clock(self, wall_offset_ns: int) -> bool:
        """Return whether the program has our function now. It cannot get it until its runtime has found the vDSO."""
        if self.has_our_clock:
            return True
        real_function = self._vdso + _own_vdso().real_function
        variables = self._read(self._variables.start, self._variables.size)
        if (position := variables.find(WORD.pack(real_function))) >= 0:
            # The program may be running, so the function must be complete before the pointer leads to it.
            self._write(self._function, clock_function.image(_own_vdso().architecture, real_function, wall_offset_ns))
            self._write(self._variables.start + position, WORD.pack(self._function))
            self.has_our_clock = True
        elif WORD.pack(self._function) in variables:  # An earlier tracer has installed the function.
            [self._steps_ns] = WORD.unpack(self._read(self._function + clock_function.MONOTONIC_AT, WORD.size))
            self.has_our_clock = True
        return self.has_our_clock

    def move_clock(self, wall_offset_ns: int, step_ns: int) -> None:
        """Set the offset of the time of day, and advance the monotonic time by a step."""
        # We write the sum, because a write may fail, and the child of a vfork shares its parent's memory.
        self._steps_ns += step_ns
        # The time of day comes first, so that a timer that the step fires finds it moved.
        self._write(self._function + clock_function.WALL_AT, WORD.pack(wall_offset_ns))
        self._write(self._function + clock_function.MONOTONIC_AT, WORD.pack(self._steps_ns))

    def wake(self) -> None:
        """Interrupt the waits of all threads, so that the runtime looks at its timers again."""
        for thread in ptrace.threads(self.pid):
            ptrace.nudge(self.pid, thread)

    def _read(self, address: int, size: int) -> bytes:
        data = os.pread(self._memory, size, address)
        if len(data) < size:
            raise ProcessLookupError
        return data

    def _write(self, address: int, data: bytes) -> None:
        """Write even to the vDSO, which is read-only. From Linux 7.1 on, only the process's tracing thread may."""
        try:
            self._write_now(address, data)
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            self._write_as_brief_tracer(address, data)

    def _write_as_brief_tracer(self, address: int, data: bytes) -> None:
        """Attach just long enough to write. We do not trace the machine while a debugger runs on it."""
        try:
            ptrace.while_tracing(self.pid, lambda: self._write_now(address, data))
        except ProcessLookupError:
            raise
        except OSError as error:
            status = Path(f"/proc/{self.pid}/status").read_text(errors="replace")
            tracer = int(re.findall(r"^TracerPid:\s*(\d+)", status, re.MULTILINE)[0])
            if error.errno == errno.EIO or tracer == threading.get_native_id():
                why = "this kernel lets nobody write to its code (proc_mem.force_override)"
            elif tracer:
                why = "it has a debugger, and this kernel lets only that write to its code"
            else:
                why = "this host forbids ptrace, and its kernel lets only a tracer write to a program's code"
            raise OSError(errno.EIO, why) from None

    def _write_now(self, address: int, data: bytes) -> None:
        if os.pwrite(self._memory, data, address) < len(data):
            raise ProcessLookupError


def examine(pid: int) -> Program | None:
    """Return the Go program that a process runs, or None for any other. Raises OSError if we cannot change it."""
    path = f"/proc/{pid}/exe"
    variables = _variables_of(_Executable(path, _identity(os.stat(path))))
    return Program(pid, variables) if variables else None


def _identity(status: os.stat_result) -> tuple[int, int, int]:
    return status.st_dev, status.st_ino, status.st_ctime_ns


@functools.lru_cache(EXECUTABLES_REMEMBERED)  # Scripts run the same few programs again and again.
def _variables_of(executable: _Executable) -> _Variables | None:
    with open(executable.path, "rb") as file:
        if _identity(os.fstat(file.fileno())) != executable.identity:
            raise ProcessLookupError  # The process has executed another program meanwhile.
        try:
            elf = ELFFile(file)
            section = elf.get_section_by_name(".noptrbss")
        except Exception:  # The kernel needs no sections, so a program that runs may have them damaged in any way.
            return None
    if section is None:
        return None
    if elf["e_machine"] != _own_vdso().architecture or elf["e_machine"] not in clock_function.CODE:
        raise OSError(errno.ENOEXEC, "only native Go programs for x86-64 and arm64 can follow")
    return _Variables(section["sh_addr"] - elf["e_entry"], min(section["sh_size"], SEARCHED_BYTES_MAX))


@functools.cache
def _own_vdso() -> _Vdso:
    """Read this process's vDSO. Raises OSError if the kernel has none."""
    mapping = re.search(rb"^(\w+)-(\w+) .*\[vdso\]$", Path("/proc/self/maps").read_bytes(), re.MULTILINE)
    if mapping is None:
        raise OSError("this kernel has no vDSO")
    start = int(mapping[1], 16)
    size = int(mapping[2], 16) - start
    with open("/proc/self/mem", "rb", buffering=0) as memory:
        elf = ELFFile(io.BytesIO(os.pread(memory.fileno(), size, start)))
    loaded = next(elf.iter_segments("PT_LOAD"))
    dynamic = next(segment for segment in elf.iter_segments() if isinstance(segment, DynamicSegment))
    symbol = next((each for each in dynamic.iter_symbols() if each.name in _CLOCK_SYMBOLS), None)
    our_function = size - clock_function.SIZE
    if symbol is None or our_function < loaded["p_memsz"]:
        raise OSError("this kernel's vDSO has no clock, or no room for ours")
    return _Vdso(elf["e_machine"], symbol["st_value"] - loaded["p_vaddr"], our_function)
