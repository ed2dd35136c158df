"""Puts a process under its machine's guard, which `machines/guard/` describes.

The exec helper imports this module, so it must import no large library.
"""

import array
import contextlib
import os
import socket
from collections.abc import Iterable, Iterator

from kubette.kernel import guarded_calls, syscalls

# Only the machines of root's clusters have this socket. A user namespace restrains all others.
ON_MACHINE = "/run/kubette/guard.sock"
# The kernel refuses every guarded call to a container that has none of these capabilities.
_CAPABILITIES = frozenset({"SYS_ADMIN", "SYS_BOOT", "SYSLOG"})
# An earlier kernel does not tell the guard that a filter's last process has ended.
_KERNEL_MIN = (5, 8)


def is_on_guarded_machine() -> bool:
    return os.path.exists(ON_MACHINE)


def join() -> None:
    """Guard this process and its descendants, if the machine has a guard. The process must still be root."""
    with joining_afterwards():
        pass


def joining_as_container(capabilities: Iterable[str]) -> contextlib.AbstractContextManager[None]:
    """Like `joining_afterwards`, but leave a container without a filter if its capabilities cannot harm the host."""
    if _CAPABILITIES.isdisjoint(capabilities):
        return contextlib.nullcontext()
    return joining_afterwards()


@contextlib.contextmanager
def joining_afterwards() -> Iterator[None]:
    """Join when the block has ended. So the block may leave the machine's files, and its own mounts need not wait."""
    architecture = guarded_calls.ARCHITECTURES.get(os.uname().machine)
    if architecture is None or not is_on_guarded_machine():
        yield
        return
    # The socket does not block, so that a process can start while the supervisor is stopped.
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK) as guard:
        is_connected = guard.connect_ex(ON_MACHINE) == 0
        yield
        if is_connected and has_recent_kernel() and _maybe_hand_over(guard, architecture):
            return
    with contextlib.suppress(OSError):  # Seccomp is an option of the kernel.
        syscalls.filter_calls(guarded_calls.program(architecture, asks=False))


def has_recent_kernel() -> bool:
    major, minor = os.uname().release.partition("-")[0].split(".")[:2]
    return (int(major), int(minor)) >= _KERNEL_MIN


def _maybe_hand_over(guard: socket.socket, architecture: guarded_calls.Architecture) -> bool:
    """Install the whole filter, and send its listener to the guard."""
    try:
        listener = syscalls.filter_calls(guarded_calls.program(architecture, asks=True), syscalls.SECCOMP_NEW_LISTENER)
    except OSError:
        return False  # A process can have only one listener, and it may have inherited one.
    rights = [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", [listener]))]
    with contextlib.suppress(OSError):  # The machine is going off.
        guard.sendmsg([b"l"], rights, socket.MSG_NOSIGNAL)
    os.close(listener)
    return True
