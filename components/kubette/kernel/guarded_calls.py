"""Pure: the system calls with which root could change the host from a machine, and the seccomp filter for them.

A filter sees only a call's number and registers. That is enough to refuse a call that always acts on the whole kernel.
Where it depends on a path or a descriptor, the filter asks the guard (`machines/guard/`).

The exec helper imports this module, so it must import no large library.
"""

import errno
import struct
from typing import NamedTuple

ALLOW = 0x7FFF0000
ASK = 0x7FC00000
_REFUSE = 0x00050000 | errno.EPERM


class Architecture(NamedTuple):
    """Holds seccomp's number for a processor, and the numbers of its system calls."""

    number: int
    calls: dict[str, int]


_SAME_EVERYWHERE = {"fsopen": 430, "fspick": 433, "quotactl_fd": 443}
_X86_64 = {
    "ioctl": 16, "syslog": 103, "pivot_root": 155, "mount": 165, "umount2": 166, "swapon": 167, "swapoff": 168,
    "kexec_load": 246, "kexec_file_load": 320,
}  # fmt: skip
_AARCH64 = {
    "ioctl": 29, "syslog": 116, "pivot_root": 41, "mount": 40, "umount2": 39, "swapon": 224, "swapoff": 225,
    "kexec_load": 104, "kexec_file_load": 294,
}  # fmt: skip
ARCHITECTURES = {
    "x86_64": Architecture(0xC000003E, _X86_64 | _SAME_EVERYWHERE),
    "aarch64": Architecture(0xC00000B7, _AARCH64 | _SAME_EVERYWHERE),
}

MS_RDONLY = 1
MS_REMOUNT = 32
_MS_BIND = 1 << 12
_MS_MOVE = 1 << 13
_MS_PROPAGATION = 0b1111 << 17
_MNT_FORCE = 1

# An ioctl is known here by its type and number, because the size of its argument grows between kernels.
IOCTL_MASK = 0xFFFF
_LOOP_SET_FD = 0x4C00
LOOP_CONFIGURE = 0x4C0A
LOOP_DETACH = 0x4C01
LOOP_FIND_FREE = 0x4C82
LOOP_IOCTLS = (_LOOP_SET_FD, LOOP_CONFIGURE, LOOP_DETACH, LOOP_FIND_FREE)
_FILE_SYSTEM_IOCTLS = (
    # Most file systems can freeze, thaw, trim, shut down and change their label.
    0x5877, 0x5878, 0x5879, 0x587D, 0x9432,
    # ext4 grows in three ways, swaps its boot loader, writes out its journal, and sets its UUID and its parameters.
    0x6607, 0x6608, 0x6610, 0x6611, 0x662B, 0x662C, 0x662E,
    # XFS grows its three sections, reserves blocks and injects errors.
    0x586E, 0x586F, 0x5870, 0x5872, 0x5874,
    # btrfs resizes, and adds, removes or replaces a device.
    0x9403, 0x940A, 0x940B, 0x943A, 0x9435,
    # btrfs balances, scrubs and chooses the default subvolume.
    0x940C, 0x9420, 0x9421, 0x941B, 0x941C, 0x9413,
    # btrfs changes its quotas.
    0x9428, 0x9429, 0x942A, 0x942B, 0x942C,
    # F2FS resizes.
    0xF510,
)  # fmt: skip


class _Rule(NamedTuple):
    """Matches a call if the masked bits of one argument have one of the values. By default, it always matches."""

    call: str
    argument: int = 0
    mask: int = 0
    values: tuple[int, ...] = (0,)


_REFUSED = (
    _Rule("swapon"),
    _Rule("swapoff"),
    _Rule("kexec_load"),
    _Rule("kexec_file_load"),
    _Rule("syslog"),  # It reads or clears the host's log, and not the machine's.
)
_ASKED = (
    _Rule("ioctl", 1, IOCTL_MASK, (*_FILE_SYSTEM_IOCTLS, *LOOP_IOCTLS)),
    # With MS_BIND, a remount changes only the caller's own mount.
    _Rule("mount", 3, MS_REMOUNT | _MS_BIND, (MS_REMOUNT,)),
    # Without any of these flags, the call mounts a file system for writing.
    _Rule("mount", 3, MS_RDONLY | MS_REMOUNT | _MS_BIND | _MS_MOVE | _MS_PROPAGATION),
    # A forced unmount aborts the requests of all users of a FUSE or network file system.
    _Rule("umount2", 1, _MNT_FORCE, (_MNT_FORCE,)),
    _Rule("fsopen"),
    _Rule("fspick"),
    _Rule("quotactl_fd"),
    _Rule("pivot_root"),
)

_LOAD = 0x20
_AND = 0x54
_JUMP_IF_EQUAL = 0x15
_RETURN = 0x06
# These are offsets in struct seccomp_data.
_NUMBER = 0
_ARCHITECTURE = 4
_ARGUMENTS = 16

_Step = tuple[int, int, int, int]


def program(architecture: Architecture, asks: bool) -> bytes:
    """Return the filter. Unless it `asks`, it only refuses the calls that need no guard."""
    steps = [(_LOAD, 0, 0, _ARCHITECTURE), (_JUMP_IF_EQUAL, 1, 0, architecture.number), (_RETURN, 0, 0, ALLOW)]
    for rule in _REFUSED:
        steps += _steps(rule, architecture, _REFUSE)
    if asks:
        for rule in _ASKED:
            steps += _steps(rule, architecture, ASK)
    steps.append((_RETURN, 0, 0, ALLOW))
    return b"".join(struct.pack("HBBI", *step) for step in steps)


def _steps(rule: _Rule, architecture: Architecture, verdict: int) -> list[_Step]:
    """Return the steps that end with `verdict` if the rule matches, and otherwise lead on to the next rule."""
    # Both architectures are little-endian, so this loads the lower half of the argument.
    test = [(_LOAD, 0, 0, _ARGUMENTS + 8 * rule.argument), (_AND, 0, 0, rule.mask)]
    *others, last = rule.values
    for index, value in enumerate(others):
        test.append((_JUMP_IF_EQUAL, len(others) - index, 0, value))
    test += [(_JUMP_IF_EQUAL, 0, 1, last), (_RETURN, 0, 0, verdict)]
    return [(_LOAD, 0, 0, _NUMBER), (_JUMP_IF_EQUAL, 0, len(test), architecture.calls[rule.call]), *test]
