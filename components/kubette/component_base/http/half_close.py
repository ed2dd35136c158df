"""Ends the sending half of a connection, also with TLS, whose transports can only close both halves."""

import asyncio
import os
import socket

from kubette.component_base.http import flushing
from kubette.stdx import polling


async def when_delivered(transport: asyncio.WriteTransport) -> None:
    """Send the end after all that has been written, and keep reading. Raises OSError."""
    if transport.is_closing():
        return
    if transport.can_write_eof():
        transport.write_eof()
        return
    probe = flushing.Probe(transport)
    with socket.socket(fileno=os.dup(transport.get_extra_info("socket").fileno())) as sock:
        async for _ in polling.Attempts():
            if probe.poll():
                break
        sock.shutdown(socket.SHUT_WR)
