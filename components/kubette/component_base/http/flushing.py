"""Finds out when the kernel has everything that was written to a transport.

A TLS transport does not show the buffer below it, which may hold a whole response. That buffer is empty if the socket
has had room for a whole pause and has got nothing, because the event loop would have filled it.
"""

import asyncio
import fcntl
import select
import socket
import termios

_BYTES_ACKED = slice(120, 128)  # in the kernel's struct tcp_info


class Probe:
    """Follows the socket of one transport, also while the transport closes."""

    def __init__(self, transport: asyncio.BaseTransport) -> None:
        self._socket: socket.socket | None = transport.get_extra_info("socket")
        self._progress: bytes | None = None

    def poll(self) -> bool:
        """Look again, and return whether everything is flushed. The event loop must run between two calls."""
        sock = self._socket
        if sock is None or sock.fileno() < 0:
            return True
        before = self._progress
        self._progress = _progress(sock) if _has_room(sock) else None
        return before is not None and before == self._progress


def _has_room(sock: socket.socket) -> bool:
    poller = select.poll()
    poller.register(sock.fileno(), select.POLLOUT)
    return bool(poller.poll(0))


def _progress(sock: socket.socket) -> bytes:
    """Return a value that changes when the socket gets or delivers data."""
    queued = fcntl.ioctl(sock.fileno(), termios.TIOCOUTQ, bytes(4))
    if sock.family == socket.AF_UNIX:
        return queued
    return queued + sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _BYTES_ACKED.stop)[_BYTES_ACKED]
