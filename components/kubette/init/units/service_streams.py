"""The standard streams of one service: its input, its terminal, and the readers that carry its output to a log."""

import asyncio
import os
from collections.abc import Callable

from kubette.init.execution import spawn
from kubette.init.output import blocking, streams
from kubette.init.output.journal import Journal
from kubette.init.units.sockets import Sockets
from kubette.init.units.unit_state import ServiceMachine
from kubette.stdx.clock import Clock


class ServiceStreams:
    """Holds init's ends of the streams. `taps` get a copy of all output, and `output_ended` are called at its end."""

    def __init__(self, name: str, machine: ServiceMachine, sockets: Sockets, journal: Journal, clock: Clock) -> None:
        self.taps: list[Callable[[str, bytes], None]] = []
        self.output_ended: list[Callable[[], None]] = []
        self.input: streams.Input | None = None
        self._name = name
        self._machine = machine  # It has the settings, which a daemon-reload may replace while the service runs.
        self._sockets = sockets
        self._journal = journal
        self._clock = clock
        self._readers: list[streams.Reader] = []
        self._output_holds = 0
        self._cri_log: streams.CriLogSink | None = None
        self._terminal = -1
        self._unblockers: list[Callable[[], None]] = []
        self._attach_timer: asyncio.TimerHandle | None = None

    @property
    def has_terminal(self) -> bool:
        return self._terminal >= 0

    def attribute_to(self, pid: int) -> None:
        """Name the new child in its journal entries. Its streams were opened before the fork."""
        for reader in self._readers:
            if isinstance(reader.sink, streams.JournalSink) and not reader.sink.pid:
                reader.sink.pid = pid

    def drain(self) -> None:
        if self._unblockers:
            return  # Nothing has been written yet, and the pipes hold only the padding that blocks them.
        for reader in list(self._readers):
            reader.drain()

    def release(self) -> None:
        """Close what a stopped service no longer needs. With some kill modes, its children may still write."""
        self.unblock_output()
        for reader in list(self._readers):
            reader.drain()
            if self._machine.spec.kill_mode in ("control-group", "mixed"):
                reader.close()
        if self.input is not None:
            self.input.close()
            self.input = None
        if self._cri_log is not None and not self._readers:
            self._cri_log.close()
            self._cri_log = None

    def close(self) -> None:
        self.unblock_output()
        for reader in list(self._readers):
            reader.close()
        if self._cri_log is not None:
            self._cri_log.close()

    def open_for_child(self, program: str, opened: list[int]) -> tuple[int, int, int]:
        """Return the child's three descriptors, and add those that must be closed after the fork to `opened`."""
        kind = self._machine.spec.standard_input
        null = os.open("/dev/null", os.O_RDWR | os.O_CLOEXEC)
        opened.append(null)
        identifier = self._machine.spec.syslog_identifier or program
        if kind == "pty":
            return self._stdio_terminal(identifier, opened)
        stdin = null
        if kind == "pipe":
            stdin, write_end = os.pipe2(os.O_CLOEXEC)
            opened.append(stdin)
            if self.input is not None:
                self.input.close()
            self.input = streams.Input(write_end)
        elif kind == "socket":
            stdin = self._only_socket()
        elif kind.startswith("file:"):
            stdin = os.open(kind.removeprefix("file:"), os.O_RDONLY | os.O_CLOEXEC)
            opened.append(stdin)
        stdout = self._output("stdout", self._machine.spec.standard_output, identifier, null, opened)
        error_kind = self._machine.spec.standard_error
        if error_kind == "inherit" and not self._machine.spec.standard_output.startswith("cri:"):
            return stdin, stdout, stdout
        stderr = self._output(
            "stderr",
            self._machine.spec.standard_output if error_kind == "inherit" else error_kind,
            identifier,
            null,
            opened,
        )
        return stdin, stdout, stderr

    def _only_socket(self) -> int:
        sockets = self._sockets.sockets_of(self._name)
        if len(sockets) != 1:
            raise ValueError("Got more than one socket." if sockets else "Got no socket.")
        descriptor, _ = sockets[0]
        os.set_blocking(descriptor, True)
        return descriptor

    def _stdio_terminal(self, identifier: str, opened: list[int]) -> tuple[int, int, int]:
        master, slave = os.openpty()
        os.set_inheritable(master, False)
        opened.append(slave)
        self._terminal = master
        self.input = streams.Input(os.dup(master))
        self._add_reader(master, "stdout", self._sink(self._machine.spec.standard_output, identifier))
        if self._machine.spec.wait_for_attach_s:
            self._keep_blocked(blocking.block_terminal(slave))
        return slave, slave, slave

    def _output(self, stream: str, kind: str, identifier: str, null: int, opened: list[int]) -> int:
        if kind == "null":
            return null
        if kind == "socket" or (kind == "inherit" and self._machine.spec.standard_input == "socket"):
            return self._only_socket()
        if kind.partition(":")[0] in (*spawn.OUTPUT_FILE_FLAGS, "caller"):
            return null  # The child opens the file.
        read_end, write_end = os.pipe2(os.O_CLOEXEC)
        opened.append(write_end)
        self._add_reader(read_end, stream, self._sink(kind, identifier))
        if self._machine.spec.wait_for_attach_s:
            self._keep_blocked(blocking.block_pipe(read_end, write_end))
        return write_end

    def _keep_blocked(self, unblock: Callable[[], None]) -> None:
        self._unblockers.append(unblock)
        self.hold_output()
        if self._attach_timer is None:
            wait_s = self._machine.spec.wait_for_attach_s
            self._attach_timer = asyncio.get_running_loop().call_later(wait_s, self.unblock_output)

    def unblock_output(self) -> None:
        """End the wait of `X-WaitForAttachSec`, if there is one."""
        if self._attach_timer is not None:
            self._attach_timer.cancel()
            self._attach_timer = None
        while self._unblockers:
            unblock = self._unblockers.pop()
            unblock()
            self.release_output()

    def _sink(self, kind: str, identifier: str) -> streams.Sink:
        if not kind.startswith("cri:"):
            return streams.JournalSink(self._journal, self._name, identifier, self._machine.spec.syslog_level)
        if self._cri_log is None:
            self._cri_log = streams.CriLogSink(kind.removeprefix("cri:"), self._clock)
        return self._cri_log

    def _add_reader(self, fd: int, stream: str, sink: streams.Sink) -> None:
        self._readers.append(streams.Reader(fd, stream, sink, self._tap, self._reader_ended))

    def _tap(self, stream: str, data: bytes) -> None:
        for tap in list(self.taps):
            tap(stream, data)

    def hold_output(self) -> None:
        """Read no output until `release_output` has been called as often."""
        self._output_holds += 1
        for reader in self._readers:
            reader.pause()

    def release_output(self) -> None:
        self._output_holds -= 1
        if not self._output_holds:
            for reader in self._readers:
                reader.resume()

    def _reader_ended(self, reader: streams.Reader) -> None:
        self._readers.remove(reader)
        # The reader has closed its descriptor, whose number may soon be another unit's terminal.
        if all(other.fd != self._terminal for other in self._readers):
            self._terminal = -1
        if not self._readers:
            for ended in list(self.output_ended):
                ended()

    @property
    def has_output(self) -> bool:
        return bool(self._readers)

    def reopen_log(self) -> None:
        """Open the log again after a rotation. Raises OSError."""
        if self._cri_log is not None:
            self._cri_log.reopen()

    def resize(self, width: int, height: int) -> bool:
        """Set the terminal's size, and return whether there is a terminal."""
        import fcntl
        import struct
        import termios

        if self._terminal < 0:
            return False
        fcntl.ioctl(self._terminal, termios.TIOCSWINSZ, struct.pack("HHHH", height, width, 0, 0))
        return True
