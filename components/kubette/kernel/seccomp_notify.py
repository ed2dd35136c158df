"""Lets one process answer the system calls of another (seccomp_unotify(2), Linux 5.8)."""

import fcntl
import os
import struct
from collections.abc import Mapping

from kubette.kernel import syscalls

NOTIFY = 0x7FC00000
SUCCEED = 0x00050000  # This is "fail with errno 0".
_ALLOW = 0x7FFF0000
_LOAD = 0x20
_JUMP_IF_EQUAL = 0x15
_RETURN = 0x06
_RECEIVE = 0xC0502100
_SEND = 0xC0182101
_ADD_DESCRIPTOR = 0x40182103
_WITH_THIS_NUMBER = 1


def install(architecture: int, verdicts: Mapping[int, int]) -> int:
    """Filter this thread and its descendants, and return the listener. `verdicts` are by the number of the call."""
    program = [(_LOAD, 0, 0, 4), (_JUMP_IF_EQUAL, 1, 0, architecture), (_RETURN, 0, 0, _ALLOW), (_LOAD, 0, 0, 0)]
    for number, verdict in verdicts.items():
        program += [(_JUMP_IF_EQUAL, 0, 1, number), (_RETURN, 0, 0, verdict)]
    program.append((_RETURN, 0, 0, _ALLOW))
    code = b"".join(struct.pack("HBBI", *step) for step in program)
    return syscalls.filter_calls(code, syscalls.SECCOMP_NEW_LISTENER)


class Notification:
    """A thread that waits in a system call. Raises OSError if the thread is no longer waiting."""

    def __init__(self, listener: int) -> None:
        received = bytearray(80)
        fcntl.ioctl(listener, _RECEIVE, received)
        self._listener = listener
        self._id, self.thread, _, self.number, _, _, *self.arguments = struct.unpack("QIIiIQ6Q", received)

    @property
    def argument(self) -> int:
        """The first argument, as the 32 bits of an ID or a descriptor."""
        return int(self.arguments[0] & 0xFFFFFFFF)

    def answer(self, error: int = 0) -> None:
        """End an intercepted system call without executing it."""
        fcntl.ioctl(self._listener, _SEND, struct.pack("QqiI", self._id, 0, -error, 0))

    def let_pass(self) -> None:
        fcntl.ioctl(self._listener, _SEND, struct.pack("QqiI", self._id, 0, 0, 1))

    def replace_descriptor(self, theirs: int, ours: int, closes_on_exec: bool) -> None:
        """Make a descriptor of the waiting process a duplicate of one of ours. This needs Linux 5.9."""
        flags = os.O_CLOEXEC if closes_on_exec else 0
        request = struct.pack("QIIII", self._id, _WITH_THIS_NUMBER, ours, theirs, flags)
        fcntl.ioctl(self._listener, _ADD_DESCRIPTOR, request)
