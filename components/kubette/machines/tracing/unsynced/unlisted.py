"""Pure: finds the requests of io_uring that /proc/PID/fdinfo counts but does not list.

The kernel lists none for a ring with IORING_SETUP_NO_SQARRAY, which libuv sets. Such a ring takes its requests in the
order of their slots, so we can read them from the program's memory.
"""

import re
import struct

# This is `struct io_uring_sqe`: its operation, flags, descriptor and flags for pwritev2.
ENTRY = struct.Struct("=BB2xi20xI32x")
_ENTRIES_OFFSET = 0x10000000  # IORING_OFF_SQES
# Any other operation keeps its number, and so counts as one that could change a file.
_OPERATIONS = {
    0: "NOP", 1: "READV", 2: "WRITEV", 3: "FSYNC", 4: "READ_FIXED", 5: "WRITE_FIXED", 6: "POLL_ADD", 7: "POLL_REMOVE",
    9: "SENDMSG", 10: "RECVMSG", 11: "TIMEOUT", 12: "TIMEOUT_REMOVE", 13: "ACCEPT", 14: "ASYNC_CANCEL",
    15: "LINK_TIMEOUT", 16: "CONNECT", 19: "CLOSE", 21: "STATX", 22: "READ", 23: "WRITE", 26: "SEND", 27: "RECV",
    29: "EPOLL", 47: "SEND_ZC", 48: "SENDMSG_ZC",
}  # fmt: skip


def has_any(fdinfo: str) -> bool:
    return _number(fdinfo, "SQEs") > 0 and "opcode:" not in fdinfo


def addresses(fdinfo: str, maps: str) -> list[int]:
    """Return where the waiting requests are, or nothing if the task's /proc/PID/maps leaves a doubt."""
    inode = _number(fdinfo, "ino")
    mapping = re.search(rf"^(\w+)-(\w+) \S+ {_ENTRIES_OFFSET:08x} \S+ {inode} +anon_inode:", maps, re.MULTILINE)
    if not mapping:
        return []
    low = int(mapping[1], 16)
    high = int(mapping[2], 16)
    slots = _number(fdinfo, "SqMask") + 1
    # A ring may have entries of twice the size. If it fills less than a page, its mapping does not show that.
    if high - low != slots * ENTRY.size:
        return []
    head = _number(fdinfo, "CachedSqHead")
    waiting = min(_number(fdinfo, "SQEs"), slots)
    return [low + (head + number) % slots * ENTRY.size for number in range(waiting)]


def line_of(entry: bytes) -> str:
    """Describe a request as the kernel would in fdinfo."""
    operation, flags, fd, rw_flags = ENTRY.unpack(entry)
    return f"opcode:{_OPERATIONS.get(operation, operation)}, fd:{fd}, flags:{flags:x}, rw_flags:0x{rw_flags:x}\n"


def _number(fdinfo: str, field: str) -> int:
    found = re.search(rf"^{field}:\s*(\w+)$", fdinfo, re.MULTILINE)
    return int(found[1], 0) if found else 0
