"""Serves journald's sockets in /run/systemd/journal, for programs that log by other ways than their output.

`dev-log` takes syslog's messages, `socket` the fields of sd_journal_send(3), and `stdout` the streams of systemd-cat.
"""

import asyncio
import contextlib
import fcntl
import io
import os
import re
import socket
from collections.abc import Callable

from kubette.init import priorities
from kubette.init.output import datagrams, journal_text, streams, syslog
from kubette.init.output.journal import Journal
from kubette.stdx import peers

DIRECTORY = "/run/systemd/journal"
_ENTRY_BYTES_MAX = 256 << 10
_STREAMS_MAX = 512
_HEADER_LINES = 7
_FIELD_NAME = re.compile(rb"[A-Z][A-Z0-9_]{0,63}")  # Only the journal sets the fields that begin with "_".


class JournalSockets:
    """Listens for as long as the event loop runs. `unit_of` and `name_of` describe a process."""

    def __init__(self, journal: Journal, unit_of: Callable[[int], str], name_of: Callable[[int], str]) -> None:
        self._journal = journal
        self._unit_of = unit_of
        self._name_of = name_of
        self._readers: set[streams.Reader] = set()
        self._syslog = syslog.listen(journal, unit_of, f"{DIRECTORY}/dev-log")
        self._entries = datagrams.Listener(f"{DIRECTORY}/socket", _ENTRY_BYTES_MAX, self._write_entry)
        self._streams = datagrams.bound(f"{DIRECTORY}/stdout", socket.SOCK_STREAM)
        self._streams.listen()
        asyncio.get_running_loop().add_reader(self._streams, self._accept)

    def drain(self) -> None:
        """Read the pending messages. Once a sender has been reaped, its unit is no longer known."""
        self._syslog.drain()
        self._entries.drain()
        self._accept()

    def _write_entry(self, datagram: datagrams.Datagram) -> None:
        fields = _parse_fields(_content(datagram))
        if "MESSAGE" not in fields:
            return
        message = fields.pop("MESSAGE")
        priority = _priority(fields.pop("PRIORITY", ""))
        identifier = fields.pop("SYSLOG_IDENTIFIER", "") or self._name_of(datagram.pid)
        more = (*fields.items(), ("_TRANSPORT", "journal"))
        self._journal.write(self._unit_of(datagram.pid), identifier, datagram.pid, priority, message, more)

    def _accept(self) -> None:
        with contextlib.suppress(OSError), self._streams.accept()[0] as connection:
            if len(self._readers) >= _STREAMS_MAX:
                return
            pid = peers.credentials(connection).pid
            sink = _StreamSink(self._journal, self._unit_of(pid), pid, self._name_of(pid))
            self._readers.add(
                streams.Reader(connection.detach(), "stdout", sink, lambda *_: None, self._readers.remove)
            )


class _StreamSink:
    """Reads the lines with which sd_journal_stream_fd(3) begins a stream, and logs the rest as they ask."""

    def __init__(self, journal: Journal, unit: str, pid: int, program: str) -> None:
        self._journal = journal
        self._unit = unit
        self._pid = pid
        self._program = program
        self._header = b""
        self._lines: streams.JournalSink | None = None

    def feed(self, stream: str, data: bytes) -> None:
        if self._lines is None:
            self._header = self._header[: journal_text.MESSAGE_BYTES_MAX] + data
            *header, data = self._header.split(b"\n", _HEADER_LINES)
            if len(header) < _HEADER_LINES:
                return
            identifier, _, priority, prefixes, *_ = (line.decode(errors="replace") for line in header)
            self._lines = streams.JournalSink(
                self._journal, self._unit, identifier or self._program, _priority(priority), prefixes == "1"
            )
            self._lines.pid = self._pid
        self._lines.feed(stream, data)

    def finish(self, stream: str) -> None:
        if self._lines is not None:
            self._lines.finish(stream)


def _content(datagram: datagrams.Datagram) -> bytes:
    """Return an entry's bytes. A large entry comes as a file in memory."""
    if datagram.data or not datagram.descriptors:
        return datagram.data
    try:
        fcntl.fcntl(datagram.descriptors[0], fcntl.F_GET_SEALS)  # This refuses other files, which could block init.
        return os.pread(datagram.descriptors[0], _ENTRY_BYTES_MAX, 0)
    except OSError:
        return b""


def _priority(text: str) -> int:
    return int(text) % 8 if re.fullmatch("[0-9]{1,3}", text) else priorities.INFO


def _parse_fields(data: bytes) -> dict[str, str]:
    """Parse lines of NAME=VALUE. A name that stands alone is followed by its value's length in 8 bytes."""
    fields = {}
    entry = io.BytesIO(data)
    for line in entry:
        name, equals, value = line.removesuffix(b"\n").partition(b"=")
        if name and not equals:
            length = int.from_bytes(entry.read(8), "little")
            value = entry.read(min(length, len(data)))
        if _FIELD_NAME.fullmatch(name):
            fields[name.decode()] = value[: journal_text.MESSAGE_BYTES_MAX].decode(errors="replace")
    return fields
