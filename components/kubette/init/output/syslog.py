"""Writes what programs send to /dev/log into the journal, as journald does. Debian's unit of HAProxy needs it."""

import asyncio
import contextlib
import os
import re
import socket

from kubette.init.output.journal import Journal

PATH = "/dev/log"
_BYTES_MAX = 1 << 16
_INFO = 6
# RFC 3164 §4.1: the priority, the time, the program and its process ID. Each of them may be missing.
_HEADER = re.compile(r"(?:<(\d{1,3})>)?(?:\w{3} [ \d]\d [\d:]{8} )?(?:([^\s:\[]+)(?:\[(\d{1,9})\])?: )?")


def listen(journal: Journal) -> None:
    """Serve the socket for as long as the event loop runs."""
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    listener.bind(PATH)
    os.chmod(PATH, 0o666)
    asyncio.get_running_loop().add_reader(listener, _receive, listener, journal)


def _receive(listener: socket.socket, journal: Journal) -> None:
    with contextlib.suppress(BlockingIOError):
        text = listener.recv(_BYTES_MAX).decode(errors="replace").rstrip("\n\0")
        header = _HEADER.match(text)
        assert header is not None, text
        priority, program, pid = header.groups()
        journal.write("", program or "syslog", int(pid or 0), int(priority or _INFO) % 8, text[header.end() :])
