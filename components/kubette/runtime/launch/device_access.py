"""Which devices a container may open (runc's default device rules).

Every container has CAP_MKNOD by default. The device cgroup makes that harmless: a container that is not
privileged can create any device node, but it can open only the devices listed here and those
that its configuration grants it.
"""

import os
import stat
import struct
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from kubette.cri import api_pb2
from kubette.kernel import bpf
from kubette.runtime.errors import CriError
from kubette.stdx import kmsg, system_errors


@dataclass(frozen=True, slots=True)
class CharacterDevice:
    major: int
    minor: int | None  # None matches every minor number.


@dataclass(frozen=True, slots=True)
class Granted:
    """A device of the machine that a container gets at the path `target`."""

    source: str
    target: str
    kind: str  # "b" or "c"
    major: int
    minor: int
    permissions: str  # Some of the letters r, w and m.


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
_ACCESS_MKNOD = 1
_ACCESS_BITS = {"m": _ACCESS_MKNOD, "r": 2, "w": 4}
_TYPE_BLOCK = 1
_TYPE_CHARACTER = 2
_LOAD_WORD = 0x61
_AND = 0x57
_SHIFT_RIGHT = 0x77
_MOVE = 0xB7
_JUMP_IF_DIFFERENT = 0x55
_EXIT = 0x95


def find(device: api_pb2.Device) -> Granted:
    """Look up a device that a container asks for. Raises CriError."""
    failure = f'failed to generate container spec: device "{device.host_path}"'
    source = os.path.realpath(device.host_path)
    try:
        # A machine's kernel log is a file that needs no rule, so it gets that of a harmless device.
        status = os.stat(os.devnull if source == kmsg.PATH else source)
    except OSError as error:
        raise CriError("UNKNOWN", f"{failure}: {system_errors.by_number(error)}") from error
    if not stat.S_ISBLK(status.st_mode) and not stat.S_ISCHR(status.st_mode):
        raise CriError("UNKNOWN", f"{failure}: not a device node")
    if not device.permissions or not set(device.permissions) <= _ACCESS_BITS.keys():
        raise CriError("UNKNOWN", f'{failure}: the permissions "{device.permissions}" are not made of r, w and m')
    return Granted(
        source=source,
        target=device.container_path or device.host_path,
        kind="b" if stat.S_ISBLK(status.st_mode) else "c",
        major=os.major(status.st_rdev),
        minor=os.minor(status.st_rdev),
        permissions="".join(sorted(set(device.permissions))),
    )


def maybe_restrict(directories: list[Path], granted: Sequence[Granted] = ()) -> bool:
    """Apply the rules to a container's cgroup, given by its directories. Return whether they hold."""
    try:
        for directory in directories:
            if (directory / "devices.deny").exists():
                _write_rules(directory, granted)
                return True
            if (directory / "cgroup.controllers").exists():
                _attach_filter(directory, granted)
                return True
    except OSError:
        return False  # The kernel lacks the feature, or it is not ours to use.
    return False


def _write_rules(directory: Path, granted: Sequence[Granted]) -> None:
    """Write the rules as text, for cgroup v1."""
    (directory / "devices.deny").write_text("a")
    rules = ["b *:* m", "c *:* m"]
    for device in ALLOWED:
        minor = "*" if device.minor is None else device.minor
        rules.append(f"c {device.major}:{minor} rwm")
    rules += [f"{one.kind} {one.major}:{one.minor} {one.permissions}" for one in granted]
    for rule in rules:
        (directory / "devices.allow").write_text(rule)


def _attach_filter(directory: Path, granted: Sequence[Granted]) -> None:
    """Attach the rules as a BPF program, for cgroup v2."""
    group = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        bpf.filter_devices(group, _filter(granted))
    finally:
        os.close(group)


def _filter(granted: Sequence[Granted]) -> list[bytes]:
    """Build the BPF program.

    Register 1 points to the request, which has the access and the type in one word, then the major and the minor.
    """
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
    for one in granted:
        its_type = _TYPE_BLOCK if one.kind == "b" else _TYPE_CHARACTER
        permitted = sum(_ACCESS_BITS[letter] for letter in one.permissions)
        for asked in range(permitted + 1):
            if asked & ~permitted == 0:
                program += _only_if({kind: its_type, major: one.major, minor: one.minor, access: asked}, allow)
    return [*program, _instruction(_MOVE, 0, value=0), _instruction(_EXIT, 0)]


def _only_if(registers: dict[int, int], block: list[bytes]) -> list[bytes]:
    """Put jumps before `block` that skip it unless each register has its value."""
    for register, value in registers.items():
        block = [_instruction(_JUMP_IF_DIFFERENT, register, offset=len(block), value=value), *block]
    return block


def _instruction(operation: int, target: int, source: int = 0, offset: int = 0, value: int = 0) -> bytes:
    return struct.pack("BBhi", operation, source << 4 | target, offset, value)
