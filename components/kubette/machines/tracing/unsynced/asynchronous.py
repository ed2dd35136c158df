"""Pure: the writes and syncs that a call of Linux AIO or io_uring hands to the kernel."""

import re
import struct
from typing import NamedTuple

from kubette.machines.tracing.unsynced import rings

# This is the start of `struct iocb`: its flags for pwritev2, operation, descriptor, buffer, size and offset.
IOCB = struct.Struct("=12xIH2xIQQq")
# Each operation of Linux AIO does what one system call does.
_AIO_CALLS = {1: "pwrite64", 2: "fsync", 3: "fdatasync", 8: "pwritev"}
_RING_REQUEST = re.compile(r"opcode:(\w+), fd:(-?\d+), flags:(\w+),.*?rw_flags:0x(\w+)")
_RING_WRITES = ("WRITE", "WRITEV", "WRITE_FIXED", "WRITEV_FIXED")
_IOSQE_FIXED_FILE = 1


class AioRequest(NamedTuple):
    """A request with the name and the arguments of the system call that would do the same."""

    name: str
    arguments: list[int]
    flags: int


class RingRequest(NamedTuple):
    """A write or a sync. The kernel does not show how long a write is."""

    is_write: bool
    fd: int
    flags: int


def of_aio(iocb: bytes) -> AioRequest | None:
    """Return None for a request that changes nothing."""
    flags, operation, fd, buffer, size, offset = IOCB.unpack(iocb.ljust(IOCB.size, b"\0"))
    if operation not in _AIO_CALLS:
        return None
    return AioRequest(_AIO_CALLS[operation], [fd, buffer, size, offset], flags)


def of_ring(fdinfo: str, submitted: int) -> list[RingRequest] | None:
    """Read the requests in a ring's entry of /proc/PID/fdinfo. Return None unless we know the file of each."""
    requests = []
    others = []
    for line in fdinfo.split("\n"):
        found = _RING_REQUEST.search(line)
        if found and found[1] in (*_RING_WRITES, "FSYNC") and not int(found[3], 16) & _IOSQE_FIXED_FILE:
            requests.append(RingRequest(found[1] in _RING_WRITES, int(found[2]), int(found[4], 16)))
        else:
            others.append(line)
    return requests if rings.is_harmless("\n".join(others), submitted - len(requests)) else None
