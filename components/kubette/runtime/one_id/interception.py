"""The seccomp filter, and the notifications that it sends (seccomp_unotify(2), Linux 5.8)."""

import array
import fcntl
import os
import socket
import struct
from typing import NamedTuple

from kubette.kernel import syscalls


class Calls(NamedTuple):
    """The numbers of an architecture's system calls. In those that set ids the first argument is the real id."""

    architecture: int
    seccomp: int
    unshare: int
    setgroups: int
    chown: tuple[int, ...]
    set_user: tuple[int, ...]
    set_group: tuple[int, ...]
    execute: tuple[int, ...]


CALLS = {
    "x86_64": Calls(0xC000003E, 317, 272, 116, (92, 93, 94, 260), (105, 113, 117), (106, 114, 119), (59, 322)),
    "aarch64": Calls(0xC00000B7, 277, 97, 159, (54, 55), (146, 145, 147), (144, 143, 149), (221, 281)),
}
_LOAD = 0x20
_JUMP_IF_EQUAL = 0x15
_RETURN = 0x06
# the last is "fail with errno 0"
_ALLOW = 0x7FFF0000
_NOTIFY = 0x7FC00000
_SUCCEED = 0x00050000
_RECEIVE = 0xC0502100
_SEND = 0xC0182101


def connect(path: str) -> socket.socket | None:
    """Connect to a container's agent, if it has one. Call this while the machine's files are still visible."""
    if not path:
        return None
    link = socket.socket(socket.AF_UNIX)
    link.connect(path)
    return link


def install(link: socket.socket, capabilities: list[str]) -> None:
    """Filter this process and its descendants, as far as their capabilities would let them do the real thing."""
    calls = CALLS[os.uname().machine]
    verdicts = {
        "CHOWN": dict.fromkeys(calls.chown, _SUCCEED),
        "SETGID": {calls.setgroups: _SUCCEED, **dict.fromkeys(calls.set_group, _NOTIFY)},
        "SETUID": dict.fromkeys((*calls.set_user, *calls.execute), _NOTIFY),
    }
    program = [(_LOAD, 0, 0, 4), (_JUMP_IF_EQUAL, 1, 0, calls.architecture), (_RETURN, 0, 0, _ALLOW), (_LOAD, 0, 0, 0)]
    for capability in capabilities:
        for number, verdict in verdicts.get(capability, {}).items():
            program += [(_JUMP_IF_EQUAL, 0, 1, number), (_RETURN, 0, 0, verdict)]
    program.append((_RETURN, 0, 0, _ALLOW))
    code = b"".join(struct.pack("HBBI", *step) for step in program)
    with link:
        try:
            listener = syscalls.filter_calls(code, syscalls.SECCOMP_NEW_LISTENER)
        except OSError:
            return  # Where the kernel refuses, programs that stay root still run.
        link.sendmsg([b"l"], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", [listener]))])
        os.close(listener)


class Notification:
    """A thread that waits in a system call. Raises OSError when it waits no more."""

    def __init__(self, listener: int) -> None:
        received = bytearray(80)
        fcntl.ioctl(listener, _RECEIVE, received)
        self._listener = listener
        self._id, self.thread, _, self.number, _, _, self.argument = struct.unpack_from("QIIiIQI", received)

    def answer(self, error: int = 0) -> None:
        """End an intercepted system call without executing it."""
        fcntl.ioctl(self._listener, _SEND, struct.pack("QqiI", self._id, 0, -error, 0))

    def let_pass(self) -> None:
        fcntl.ioctl(self._listener, _SEND, struct.pack("QqiI", self._id, 0, 0, 1))
