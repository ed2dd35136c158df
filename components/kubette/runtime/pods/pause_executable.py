"""Pure: the program that holds a sandbox's namespaces. It sleeps until it is killed.

A machine has one for each pod, so it must be small, which rules out Python. No program of the host will do either:
busybox and the Rust coreutils decide by their own name what to do, and refuse the name `pause`.
So this module writes a static executable of a few instructions (see elf(5)).
"""

import struct
from dataclasses import dataclass

_LOAD_ADDRESS = 0x400000
_LARGEST_PAGE_BYTES = 1 << 16
_IDENTITY = b"\x7fELF\x02\x01\x01"  # 64 bits, little-endian, version 1
_ET_EXEC = 2
_PT_LOAD = 1
_READABLE_AND_EXECUTABLE = 5
_FILE_HEADER = struct.Struct("<16sHHIQQQIHHHHHH")
_PROGRAM_HEADER = struct.Struct("<IIQQQQQQ")
_SCRIPT = b"#!/bin/sh\nexec sleep 2147483647\n"


@dataclass(frozen=True, slots=True)
class _Processor:
    elf_machine: int
    instructions: bytes


_X86_64 = (
    b"\xb8\x22\x00\x00\x00",  # mov eax, 34 (pause)
    b"\x0f\x05",  # syscall
    b"\xeb\xf7",  # jmp to the start
)
# arm64 has no pause call. ppoll without descriptors and without a timeout does the same.
_AARCH64 = (
    0xD2800000,  # mov x0, 0
    0xD2800001,  # mov x1, 0
    0xD2800002,  # mov x2, 0
    0xD2800003,  # mov x3, 0
    0xD2800928,  # mov x8, 73 (ppoll)
    0xD4000001,  # svc 0
    0x17FFFFFA,  # b to the start
)
_PROCESSORS = {
    "x86_64": _Processor(62, b"".join(_X86_64)),
    "aarch64": _Processor(183, struct.pack(f"<{len(_AARCH64)}I", *_AARCH64)),
}


def for_processor(machine: str) -> bytes:
    """Return the program for the processor that `uname -m` names. Other processors get a shell script."""
    processor = _PROCESSORS.get(machine)
    if processor is None:
        return _SCRIPT
    headers_size = _FILE_HEADER.size + _PROGRAM_HEADER.size
    size = headers_size + len(processor.instructions)
    entry = _LOAD_ADDRESS + headers_size
    # One program header follows the file header, and there are no sections.
    tables = (_FILE_HEADER.size, 0, 0, _FILE_HEADER.size, _PROGRAM_HEADER.size, 1, 0, 0, 0)
    file_header = _FILE_HEADER.pack(_IDENTITY, _ET_EXEC, processor.elf_machine, 1, entry, *tables)
    whole_file = (0, _LOAD_ADDRESS, _LOAD_ADDRESS, size, size, _LARGEST_PAGE_BYTES)
    program_header = _PROGRAM_HEADER.pack(_PT_LOAD, _READABLE_AND_EXECUTABLE, *whole_file)
    return file_header + program_header + processor.instructions
