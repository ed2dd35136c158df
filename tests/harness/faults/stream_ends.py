"""The two ends of a stream through a cluster, both in the test's hands, and the ways in which an end can break.

Whatever an end sends is the next part of one endless text, so its receiver notices a byte that is lost or changed.
"""

import contextlib
import http.client
import os
import random
import select
import signal
import socket
import ssl
import struct
import subprocess
import tempfile
from collections.abc import Mapping, Sequence

PATIENCE_S = 90.0
PIECE_BYTES = 64 << 10
LINE_BYTES = 1024  # A log keeps whole lines. A pipe takes whole pages, so it never cuts one of these.
_PERIOD_BYTES = 251 * LINE_BYTES
_PERIOD = b"".join(random.Random(line).randbytes(LINE_BYTES // 2).hex()[1:].encode() + b"\n" for line in range(251))
_TEXT = 2 * _PERIOD
# What reading or writing raises when the stream broke, as opposed to ending in order.
BROKEN = (ConnectionError, ssl.SSLError, http.client.IncompleteRead)


def _text_at(offset: int, size: int) -> bytes:
    start = offset % _PERIOD_BYTES
    return _TEXT[start : start + size]


class End:
    """A subclass moves the bytes. `_read` and `_write` raise TimeoutError when nothing moves."""

    def __init__(self) -> None:
        self.sent_bytes = 0
        self.received_bytes = 0

    def _write(self, data: bytes, timeout_s: float) -> int:
        raise NotImplementedError

    def _read(self) -> bytes:
        """Return at most PIECE_BYTES, or nothing at an orderly end."""
        raise NotImplementedError

    def close(self) -> None:
        """End in order. It may be called again."""
        raise NotImplementedError

    def reset(self) -> None:
        raise NotImplementedError

    def half_close(self) -> None:
        raise NotImplementedError

    def send(self, size: int, timeout_s: float = PATIENCE_S) -> None:
        goal = self.sent_bytes + size
        while self.sent_bytes < goal:
            piece = _text_at(self.sent_bytes, min(PIECE_BYTES, goal - self.sent_bytes))
            self.sent_bytes += self._write(piece, timeout_s)

    def flood(self, size_max: int, blocked_s: float) -> None:
        """Send until the stream has taken nothing for `blocked_s`."""
        with contextlib.suppress(TimeoutError):
            self.send(size_max, blocked_s)

    def _receive(self) -> bool:
        data = self._read()
        is_intact = data == _text_at(self.received_bytes, len(data))
        assert is_intact, f"wrong data after {self.received_bytes} bytes: {data[:200]!r}"
        self.received_bytes += len(data)
        return bool(data)

    def catch_up(self, sender: "End") -> None:
        while self.received_bytes < sender.sent_bytes:
            assert self._receive(), f"the stream ended after {self.received_bytes} of {sender.sent_bytes} bytes"

    def wait_ended(self, may_have_gaps: bool = False) -> bool:
        """Read all that is left. Return whether the stream ended in order."""
        try:
            while self._read() if may_have_gaps else self._receive():
                pass
        except BROKEN:
            return False
        return True


def reset(sock: socket.socket) -> None:
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    sock.close()


def half_close(sock: socket.socket) -> None:
    with contextlib.suppress(OSError):  # The peer may have reset the connection already.
        socket.socket.shutdown(sock, socket.SHUT_WR)  # The method of a TLS socket would also stop decrypting.


def read_head(sock: socket.socket) -> bytes:
    """Read the head of an HTTP request or response, and nothing after it."""
    head = b""
    while not head.endswith(b"\r\n\r\n"):
        byte = sock.recv(1)
        if not byte:
            raise ConnectionResetError(f"the connection ended after {head!r}")
        head += byte
    return head


class SocketEnd(End):
    def __init__(self, sock: socket.socket) -> None:
        super().__init__()
        self.sock = sock

    def _write(self, data: bytes, timeout_s: float) -> int:
        self.sock.settimeout(timeout_s)
        return self.sock.send(data)

    def _read(self) -> bytes:
        self.sock.settimeout(PATIENCE_S)
        return self.sock.recv(PIECE_BYTES)

    def close(self) -> None:
        self.sock.close()

    def reset(self) -> None:
        reset(self.sock)

    def half_close(self) -> None:
        half_close(self.sock)


class ResponseEnd(SocketEnd):
    """A client that has sent an HTTP request, and reads the body of the response."""

    def __init__(self, sock: socket.socket) -> None:
        super().__init__(sock)
        self.response = http.client.HTTPResponse(sock)
        self.response.begin()
        assert self.response.status == 200, self.response.read()

    def _read(self) -> bytes:
        return self.response.read1(PIECE_BYTES)

    def close(self) -> None:
        self.response.close()  # It keeps the socket open.
        super().close()

    def reset(self) -> None:
        self.response.close()
        super().reset()


class WebSocketEnd(SocketEnd):
    """A client that has upgraded its connection, and reads binary messages. They are not masked or fragmented."""

    _BINARY = 2
    _CLOSE = 8

    def __init__(self, sock: socket.socket) -> None:
        super().__init__(sock)
        head = read_head(sock)
        assert head.startswith(b"HTTP/1.1 101"), head
        self._unread = b""

    def say(self, text: str) -> None:
        message = text.encode()
        mask = bytes(4)
        self.sock.sendall(struct.pack("!BBH", 0x81, 0x80 | 126, len(message)) + mask + message)

    def _read_exactly(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            piece = self.sock.recv(size - len(data))
            if not piece:
                raise ConnectionResetError("the WebSocket ended without a close frame")
            data += piece
        return data

    def _read(self) -> bytes:
        while not self._unread:
            first, size = self._read_exactly(2)
            if size >= 126:
                size = int.from_bytes(self._read_exactly(2 if size == 126 else 8))
            payload = self._read_exactly(size)
            if first & 0xF == self._CLOSE:
                return b""
            if first & 0xF == self._BINARY:
                self._unread = payload
        data = self._unread[:PIECE_BYTES]
        self._unread = self._unread[PIECE_BYTES:]
        return data


class _PipesEnd(End):
    def __init__(self, reading: int, writing: int) -> None:
        super().__init__()
        self._reading = open(reading, "rb", buffering=0)  # noqa: SIM115
        self._writing = open(writing, "wb", buffering=0)  # noqa: SIM115
        os.set_blocking(writing, False)

    def _write(self, data: bytes, timeout_s: float) -> int:
        _wait_ready(self._writing.fileno(), select.POLLOUT, timeout_s)
        return self._writing.write(data) or 0

    def _read(self) -> bytes:
        _wait_ready(self._reading.fileno(), select.POLLIN, PATIENCE_S)
        return self._reading.read(PIECE_BYTES)

    def _close_pipes(self) -> None:
        self._reading.close()
        self._writing.close()


def _wait_ready(descriptor: int, event: int, timeout_s: float) -> None:
    poll = select.poll()
    poll.register(descriptor, event)
    if not poll.poll(1000 * timeout_s):
        raise TimeoutError(f"nothing moved for {timeout_s} s")


class CommandEnd(_PipesEnd):
    """A client program such as kubectl. The stream has ended in order if the program exits with 0."""

    def __init__(self, command: Sequence[str], environment: Mapping[str, str]) -> None:
        its_input, writing = os.pipe()
        reading, its_output = os.pipe()
        super().__init__(reading, writing)
        self._errors = tempfile.TemporaryFile()  # noqa: SIM115
        self.process = subprocess.Popen(
            command, stdin=its_input, stdout=its_output, stderr=self._errors, env=environment
        )
        os.close(its_input)
        os.close(its_output)

    def _read(self) -> bytes:
        data = super()._read()
        if not data and self.process.wait(PATIENCE_S):
            raise ConnectionAbortedError(os.pread(self._errors.fileno(), 4096, 0).decode(errors="replace"))
        return data

    def _end(self, which: signal.Signals) -> None:
        self.process.send_signal(which)
        self.process.wait(PATIENCE_S)
        self._close_pipes()
        self._errors.close()

    def close(self) -> None:
        self._end(signal.SIGTERM)

    def reset(self) -> None:
        self._end(signal.SIGKILL)

    def half_close(self) -> None:
        self._writing.close()


# It runs in a container or on a machine. It hands its input and output to the test, and exits when the test hangs up.
LENDER = """
import os, signal, socket, sys
signal.signal(signal.SIGTERM, lambda *_: os._exit(1))
test = socket.socket(socket.AF_UNIX)
test.connect("\\0" + sys.argv[1])
socket.send_fds(test, [b"x"], [0, 1])
os.close(0)
os.close(1)
test.recv(1)
os._exit(0)
"""


class LentEnd(_PipesEnd):
    """The input and output of a LENDER, which has connected to `listener`."""

    def __init__(self, listener: socket.socket) -> None:
        listener.settimeout(PATIENCE_S)
        self._lender = listener.accept()[0]
        self._lender.settimeout(PATIENCE_S)
        super().__init__(*socket.recv_fds(self._lender, 1, 2)[1])
        self._pid = struct.unpack("3i", self._lender.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]

    def has_exited(self) -> bool:
        return not os.path.exists(f"/proc/{self._pid}/exe")

    def close(self) -> None:
        self._close_pipes()
        self._lender.close()

    def reset(self) -> None:
        os.kill(self._pid, signal.SIGKILL)
        self.close()
