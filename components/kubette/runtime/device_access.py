"""Which devices a container may open (runc's default device rules).

Every container has CAP_MKNOD by default. The device cgroup makes that harmless: a container that is not
privileged can create any device node, but it can open only the devices listed here.
"""

import ctypes
import os
import struct
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True)
class CharacterDevice:
    major: int
    minor: int | None  # None matches every minor number.


ALLOWED = (
    CharacterDevice(1, 3),  # null
    CharacterDevice(1, 8),  # random
    CharacterDevice(1, 7),  # full
    CharacterDevice(5, 0),  # tty
    CharacterDevice(1, 5),  # zero
    CharacterDevice(1, 9),  # urandom
    CharacterDevice(136, None),  # pts/*
    CharacterDevice(5, 2),  # ptmx
    CharacterDevice(10, 200),  # net/tun
)

# From linux/bpf.h.
_BPF_CALL = {"x86_64": 321, "aarch64": 280, "riscv64": 280, "ppc64le": 361, "s390x": 351}
_PROG_LOAD = 5
_PROG_ATTACH = 8
_PROG_TYPE_CGROUP_DEVICE = 15
_ATTACH_CGROUP_DEVICE = 6
_ALLOW_MULTI = 2
_ACCESS_MKNOD = 1
_TYPE_CHARACTER = 2
_LOAD_WORD = 0x61
_AND = 0x57
_SHIFT_RIGHT = 0x77
_MOVE = 0xB7
_JUMP_IF_DIFFERENT = 0x55
_EXIT = 0x95


def maybe_restrict(directories: list[Path]) -> bool:
    """Apply the rules to a container's cgroup, given by its directories. Return whether they hold."""
    try:
        for directory in directories:
            if (directory / "devices.deny").exists():
                _write_rules(directory)
                return True
            if (directory / "cgroup.controllers").exists():
                _attach_filter(directory)
                return True
    except OSError:
        return False  # The kernel lacks the feature, or it is not ours to use.
    return False


def _write_rules(directory: Path) -> None:
    """cgroup v1 takes the rules as text."""
    (directory / "devices.deny").write_text("a")
    rules = ["b *:* m", "c *:* m"]
    for device in ALLOWED:
        minor = "*" if device.minor is None else device.minor
        rules.append(f"c {device.major}:{minor} rwm")
    for rule in rules:
        (directory / "devices.allow").write_text(rule)


def _attach_filter(directory: Path) -> None:
    """cgroup v2 takes the rules as a BPF program."""
    instructions = _filter()
    code = ctypes.create_string_buffer(b"".join(instructions))
    licence = ctypes.create_string_buffer(b"")
    addresses = (ctypes.addressof(code), ctypes.addressof(licence))
    program = _bpf(_PROG_LOAD, struct.pack("IIQQ", _PROG_TYPE_CGROUP_DEVICE, len(instructions), *addresses))
    try:
        group = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
        try:
            _bpf(_PROG_ATTACH, struct.pack("IIII", group, program, _ATTACH_CGROUP_DEVICE, _ALLOW_MULTI))
        finally:
            os.close(group)
    finally:
        os.close(program)


def _filter() -> list[bytes]:
    """Register 1 points to the request: the access and the type in one word, the major, the minor."""
    kind, access, major, minor = range(2, 6)
    allow = [_instruction(_MOVE, 0, value=1), _instruction(_EXIT, 0)]
    program = [
        _instruction(_LOAD_WORD, kind, source=1),
        _instruction(_AND, kind, value=0xFFFF),
        _instruction(_LOAD_WORD, access, source=1),
        _instruction(_SHIFT_RIGHT, access, value=16),
        _instruction(_LOAD_WORD, major, source=1, offset=4),
        _instruction(_LOAD_WORD, minor, source=1, offset=8),
    ]
    program += _only_if({access: _ACCESS_MKNOD}, allow)
    for device in ALLOWED:
        wanted = {kind: _TYPE_CHARACTER, major: device.major}
        if device.minor is not None:
            wanted[minor] = device.minor
        program += _only_if(wanted, allow)
    return [*program, _instruction(_MOVE, 0, value=0), _instruction(_EXIT, 0)]


def _only_if(registers: dict[int, int], block: list[bytes]) -> list[bytes]:
    """Put jumps before `block` that skip it unless each register has its value."""
    for register, value in registers.items():
        block = [_instruction(_JUMP_IF_DIFFERENT, register, offset=len(block), value=value), *block]
    return block


def _instruction(operation: int, target: int, source: int = 0, offset: int = 0, value: int = 0) -> bytes:
    return struct.pack("BBhi", operation, source << 4 | target, offset, value)


def _bpf(command: int, attributes: bytes) -> int:
    # The kernel refuses -1 as an unknown call, which suits an unknown architecture.
    number = _BPF_CALL.get(os.uname().machine, -1)
    result: int = ctypes.CDLL(None, use_errno=True).syscall(number, command, attributes, len(attributes))
    if result < 0:
        error = ctypes.get_errno()
        raise OSError(error, f"bpf: {os.strerror(error).lower()}")
    return result
