"""Ends the sending half of a connection, also with TLS, whose transports can only close both halves."""

import asyncio
import fcntl
import os
import socket
import termios

from kubette.stdx import polling

_BYTES_ACKED = slice(120, 128)  # in the kernel's struct tcp_info


async def when_delivered(transport: asyncio.Transport) -> None:
    """Send the end after all that has been written, and keep reading. Raises OSError."""
    if transport.is_closing():
        return
    if transport.can_write_eof():
        transport.write_eof()
        return
    with socket.socket(fileno=os.dup(transport.get_extra_info("socket").fileno())) as sock:
        # A TLS transport does not show the buffer below it. That is empty if the socket has stood empty for a whole
        # pause, in which the event loop would have filled it.
        before = None
        async for _ in polling.Attempts():
            now = _progress_if_empty(sock)
            if now is not None and now == before:
                break
            before = now
        sock.shutdown(socket.SHUT_WR)


def _progress_if_empty(sock: socket.socket) -> bytes | None:
    """Return the count of acknowledged bytes, or None while others are under way."""
    if any(fcntl.ioctl(sock, termios.TIOCOUTQ, bytes(4))):
        return None
    return sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _BYTES_ACKED.stop)[_BYTES_ACKED]
