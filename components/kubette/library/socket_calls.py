"""Intercepts a program's calls of bind(2) and connect(2). A seccomp filter reports them to a thread of this process.

This works for static programs, for the children of a script, and beside a tracer such as the clock's.
"""

import concurrent.futures
import contextlib
import errno
import ipaddress
import os
import re
import select
import socket
import struct
import threading
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import NamedTuple, TypeVar

from kubette.kernel import seccomp_notify, syscalls
from kubette.kernel.seccomp_notify import Notification
from kubette.machines.host import seccomp_listener

T = TypeVar("T")
Handler = Callable[[Notification], None]
# For each processor, these are seccomp's number of the architecture and the numbers of the calls.
_NUMBERS = {
    "x86_64": (0xC000003E, {"bind": 49, "connect": 42}),
    "aarch64": (0xC00000B7, {"bind": 200, "connect": 203}),
}
_SOCKADDR_BYTES = 24  # up to the end of an IPv6 address
_FLAGS = re.compile(r"^flags:\s+(\d+)", re.MULTILINE)


class Target(NamedTuple):
    """The address that a call names, with the family and the kind of its socket."""

    family: int
    kind: int
    address: str
    port: int


def run(start: Callable[[], T], handlers: Mapping[str, Handler]) -> T:
    """Call a function that starts the program. Each handler answers the call that it is named for. Raises OSError.

    A filter belongs to one thread, and passes to the threads and processes that it starts. So `start` gets a thread
    of its own. The thread that answers is started outside of it, and ends with the last filtered one.
    """
    with concurrent.futures.ThreadPoolExecutor(1) as filtered:
        try:
            installed = filtered.submit(_install, handlers).result()
        except OSError as error:
            reason = seccomp_listener.TAKEN if error.errno == errno.EBUSY else error.strerror
            cause = f"the kernel refuses the seccomp filter for its sockets: {reason}"
            raise OSError(error.errno, cause) from None
        threading.Thread(target=_attend, args=installed, name="kubette-sockets", daemon=True).start()
        return filtered.submit(start).result()


def _install(handlers: Mapping[str, Handler]) -> tuple[int, dict[int, Handler]]:
    if os.uname().machine not in _NUMBERS:
        raise OSError(errno.ENOSYS, os.strerror(errno.ENOSYS))
    architecture, numbers = _NUMBERS[os.uname().machine]
    if os.geteuid():  # The kernel demands this of an ordinary user.
        syscalls.prctl(syscalls.PR_SET_NO_NEW_PRIVS, 1)
    by_number = {numbers[name]: handler for name, handler in handlers.items()}
    return seccomp_notify.install(architecture, dict.fromkeys(by_number, seccomp_notify.NOTIFY)), by_number


def _attend(listener: int, handlers: Mapping[int, Handler]) -> None:
    waiting = select.poll()
    waiting.register(listener, select.POLLIN)
    try:
        while waiting.poll()[0][1] & select.POLLIN:
            # A signal has ended or interrupted the caller. After an interruption it calls again.
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                call = Notification(listener)
                handlers[call.number](call)
    finally:
        os.close(listener)


def descriptor(call: Notification) -> str:
    """Return the path of the caller's socket."""
    return f"/proc/{call.thread}/fd/{call.argument}"


def target(call: Notification) -> Target | None:
    """Return the address in a call on a TCP or UDP socket."""
    try:
        protocol = os.getxattr(descriptor(call), "system.sockprotoname")
        # Go's listeners are of Multipath TCP where the kernel has it.
        if not protocol.startswith((b"TCP", b"MPTCP", b"UDP")):
            return None
        with open(f"/proc/{call.thread}/mem", "rb", buffering=0) as memory:
            sockaddr = os.pread(memory.fileno(), _SOCKADDR_BYTES, call.arguments[1])
        (family,) = struct.unpack_from("H", sockaddr)
        (port,) = struct.unpack_from("!H", sockaddr, 2)
        address = ipaddress.ip_address(sockaddr[8:] if family == socket.AF_INET6 else sockaddr[4:8])
    except (OSError, OverflowError, ValueError, struct.error):  # The kernel will tell the caller what is wrong.
        return None
    if isinstance(address, ipaddress.IPv6Address):
        address = address.ipv4_mapped or address  # Java reaches IPv4 through sockets for IPv6.
    kind = socket.SOCK_DGRAM if protocol.startswith(b"UDP") else socket.SOCK_STREAM
    return Target(family, kind, str(address), port)


def replace(call: Notification, replacement: socket.socket) -> None:
    """Give the caller this socket in the place of its own. Raises OSError."""
    found = _FLAGS.search(Path(f"/proc/{call.thread}/fdinfo/{call.argument}").read_text())
    assert found, call.thread
    flags = int(found[1], 8)
    os.set_blocking(replacement.fileno(), not flags & os.O_NONBLOCK)
    call.replace_descriptor(call.argument, replacement.fileno(), bool(flags & os.O_CLOEXEC))
