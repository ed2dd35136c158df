"""The supervisor's sockets in /run/kubette of every machine. Only the machine's root may use them.

A forked child of the supervisor serves each client. It has the supervisor's imports and the host's network and files,
and nothing runs while no client is connected.
"""

import contextlib
import signal
import socket
from collections.abc import Callable, Mapping

from kubette.machines.isolation import namespaces
from kubette.stdx import forking, json_lines

REQUEST_TIMEOUT_S = 5.0
SEND_TIMEOUT_S = 2.0


def serve(connection: socket.socket, answer: Callable[[socket.socket], None]) -> None:
    """Fork a child that serves one client. It ends silently if the client sends nonsense or goes away."""

    def work() -> None:
        forking.reset({connection.fileno()})
        namespaces.die_with_parent(signal.SIGKILL)
        connection.settimeout(REQUEST_TIMEOUT_S)
        answer(connection)

    forking.start(work)
    connection.close()


def send_line(sock: socket.socket, message: Mapping[str, object]) -> None:
    """Send a message whole, even one that is larger than the socket's buffer, unless the peer does not read it."""
    with contextlib.suppress(OSError):
        sock.settimeout(SEND_TIMEOUT_S)
        try:
            json_lines.send(sock, message)
        finally:
            sock.setblocking(False)


def receive_nowait(sock: socket.socket, bytes_max: int) -> bytes | None:
    """Return the bytes that have arrived, or None if there are none yet. They are empty if the peer is gone."""
    try:
        return sock.recv(bytes_max)
    except BlockingIOError:
        return None
    except OSError:
        return b""
