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
_HEADER = re.compile(r"(?:<(\d{1,3})>)?(?:\w{3} [ \d]\d [\d:]{8} )?")
_PROGRAM = re.compile(r"([^\s:\[]+)(?:\[\d{1,9}\])?: ")


def split_program(text: str) -> tuple[str, str]:
    """Return the program that a message names at its beginning, if any, and the rest."""
    found = _PROGRAM.match(text)
    return (found[1], text[found.end() :]) if found else ("", text)


def listen(journal: Journal, unit_of: Callable[[int], str] = lambda _: "", path: str = "") -> datagrams.Listener:
    """Serve the socket for as long as the event loop runs. `unit_of` names the unit of a process."""
    return datagrams.Listener(path or PATH, _BYTES_MAX, functools.partial(_write, journal, unit_of))


def _write(journal: Journal, unit_of: Callable[[int], str], datagram: datagrams.Datagram) -> None:
    text = datagram.data.decode(errors="replace").rstrip("\n\0")
    header = _HEADER.match(text)
    assert header is not None, text
    program, message = split_program(text[header.end() :])
    facility, priority = divmod(int(header[1] or _USER_INFO), 8)
    fields = (("_TRANSPORT", "syslog"), ("SYSLOG_FACILITY", str(facility)))
    journal.write(unit_of(datagram.pid), program or "syslog", datagram.pid, priority, message, fields)
