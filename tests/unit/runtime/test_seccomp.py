"""The default filter gives containerd's verdicts on every ABI, also on those that this computer cannot run."""

import errno
import struct

import pytest

from kubette.kernel import syscalls
from kubette.runtime.launch import capabilities, seccomp

ALLOWED = 0
# The machine, the ABI's audit number, and its numbers for read, mount, unshare, clone and socket.
ABIS = [
    ("x86_64", 0xC000003E, (0, 165, 272, 56, 41)),
    ("x86_64", 0x40000003, (3, 21, 310, 120, 359)),
    ("aarch64", 0xC00000B7, (63, 40, 97, 220, 198)),
    ("aarch64", 0x40000028, (3, 21, 337, 120, 281)),
]
IO_URING_SETUP = 425
CLONE3 = 435


def verdict(program: bytes, abi: int, number: int, argument: int = 0) -> int:
    """Run the filter as the kernel does, and return the error number."""
    steps = list(struct.iter_unpack("HBBI", program))
    words = {0: number, 4: abi, 16: argument}
    at = loaded = 0
    while True:
        code, if_true, if_false, value = steps[at]
        at += 1
        if code == 0x06:
            return value & 0xFFFF
        if code == 0x20:
            loaded = words[value]
        elif code == 0x05:
            at += value
        else:
            holds = {0x15: loaded == value, 0x25: loaded > value, 0x45: loaded & value}[code]
            at += if_true if holds else if_false


@pytest.mark.parametrize(("machine", "abi", "numbers"), ABIS)
def test_verdicts_depend_on_call_arguments_and_capabilities(machine: str, abi: int, numbers: tuple[int, ...]) -> None:
    read, mount, unshare, clone, socket = numbers
    usual = seccomp.compile_default(machine, frozenset(capabilities.effective([], [], False)), False)
    for call in ((read,), (clone, 0x11), (socket, 2)):
        assert verdict(usual, abi, *call) == ALLOWED
    for call in (
        (mount,),
        (IO_URING_SETUP,),
        (unshare, syscalls.CLONE_NEWUSER),
        (clone, syscalls.CLONE_NEWNET),
        (socket, 40),
    ):
        assert verdict(usual, abi, *call) == errno.EPERM
    for number in (CLONE3, 1000, 0x40000000 | mount):  # The last is of the ABI x32.
        assert verdict(usual, abi, number) == errno.ENOSYS

    admin = seccomp.compile_default(machine, frozenset({"SYS_ADMIN"}), False)
    assert [verdict(admin, abi, number) for number in (mount, CLONE3, IO_URING_SETUP)] == [
        ALLOWED,
        ALLOWED,
        errno.EPERM,
    ]

    one_id = seccomp.compile_default(machine, frozenset(), True)
    assert verdict(one_id, abi, unshare, syscalls.CLONE_NEWUSER) == ALLOWED
    assert verdict(one_id, abi, unshare, syscalls.CLONE_NEWUSER | syscalls.CLONE_NEWNS) == errno.EPERM
