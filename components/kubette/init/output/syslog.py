"""Writes what programs send to /dev/log into the journal, as journald does. Debian's unit of HAProxy needs it."""

import functools
import re
from collections.abc import Callable

from kubette.init.output import datagrams
from kubette.init.output.journal import Journal

PATH = "/dev/log"
_BYTES_MAX = 1 << 16
_USER_INFO = 14
# RFC 3164 §4.1: the priority, the time, the program and its process ID. Each of them may be missing.
_HEADER = re.compile(r"(?:<(\d{1,3})>)?(?:\w{3} [ \d]\d [\d:]{8} )?(?:([^\s:\[]+)(?:\[\d{1,9}\])?: )?")


def listen(journal: Journal, unit_of: Callable[[int], str] = lambda _: "", path: str = "") -> datagrams.Listener:
    """Serve the socket for as long as the event loop runs. `unit_of` names the unit of a process."""
    return datagrams.Listener(path or PATH, _BYTES_MAX, functools.partial(_write, journal, unit_of))


def _write(journal: Journal, unit_of: Callable[[int], str], datagram: datagrams.Datagram) -> None:
    text = datagram.data.decode(errors="replace").rstrip("\n\0")
    header = _HEADER.match(text)
    assert header is not None, text
    code, program = header.groups()
    facility, priority = divmod(int(code or _USER_INFO), 8)
    fields = (("_TRANSPORT", "syslog"), ("SYSLOG_FACILITY", str(facility)))
    journal.write(unit_of(datagram.pid), program or "syslog", datagram.pid, priority, text[header.end() :], fields)
