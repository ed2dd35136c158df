"""Pure: tells from a ring's entry in /proc/PID/fdinfo whether a call of io_uring could change or sync a file.

libuv, and so Node.js and our own programs, use a ring only to manage epoll. Their writes must still be lost.
"""

import re

_HARMLESS = re.compile(r"NOP|EPOLL|POLL|TIMEOUT|LINK_TIMEOUT|ASYNC_CANCEL|ACCEPT|CONNECT|SEND|RECV|READ|STATX|CLOSE")


def is_harmless(fdinfo: str, submitted: int) -> bool:
    """Judge a call that submits this many requests. An older kernel does not list them, so they may be anything."""
    operations = re.findall(r"opcode:(\w+)", fdinfo)
    # A polling thread of the kernel takes requests without any system call.
    is_polled = not re.search(r"^SqThread:\s*-1$", fdinfo, re.MULTILINE)
    return not is_polled and len(operations) >= submitted and all(map(_HARMLESS.match, operations))
