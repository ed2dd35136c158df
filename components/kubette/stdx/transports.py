"""Keeps the end of a connection truthful, where asyncio or uvloop would hide a reset or drop the last data."""

import asyncio
import contextlib
import errno
import os
import socket
import struct


def reset_at_close(sock: socket.socket) -> None:
    """Make closing send a reset. Without one, the peer takes what it has received for the whole stream."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def reset(transport: asyncio.WriteTransport) -> None:
    """Close at once with a reset. `abort` alone ends the connection in order."""
    sock = transport.get_extra_info("socket")
    if sock is not None and not transport.is_closing():
        with contextlib.suppress(OSError):
            reset_at_close(sock)
    transport.abort()


def check_end(transport: asyncio.BaseTransport) -> None:
    """Call this at the end of the input. Raises OSError if the connection was in fact reset.

    uvloop reports an orderly end when a reset arrives together with the last data.
    """
    sock = transport.get_extra_info("socket")
    if sock is None or transport.is_closing():
        return
    code = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
    if code not in (0, errno.EPIPE):  # With EPIPE, the peer had finished in order before it refused our data.
        raise OSError(code, os.strerror(code))


def keep_last_data(transport: asyncio.BaseTransport) -> None:
    """Prepare a connection for a reader that pauses.

    When a TLS connection ends during a pause, uvloop discards what it has not decrypted yet. With these limits it
    reads nothing further, not even the end, while it holds such data.
    """
    if hasattr(transport, "set_read_buffer_limits"):
        transport.set_read_buffer_limits(high=1, low=0)


def write(writer: asyncio.StreamWriter, data: bytes) -> None:
    """Write to a connection that may have been reset. Raises ConnectionResetError, and not uvloop's RuntimeError."""
    if writer.is_closing():
        raise ConnectionResetError("connection reset by peer")
    writer.write(data)


def write_eof(writer: asyncio.StreamWriter) -> None:
    """Half-close the connection, unless it has been closed."""
    if not writer.is_closing():
        writer.write_eof()
