"""Carries the messages between sudo and its service. Each is a line of JSON, after one byte with the three streams."""

import json
import socket
from typing import Any

SOCKET = "/run/sudo.sock"
_BYTES_MAX = 16 << 20


def send(connection: socket.socket, **message: object) -> None:
    connection.sendall(json.dumps(message).encode() + b"\n")


def receive(connection: socket.socket) -> dict[str, Any]:
    """Read one message and nothing after it, so that `select` sees the next. Raises ConnectionError at the end."""
    line = b""
    while not line.endswith(b"\n"):
        waiting = connection.recv(1 << 16, socket.MSG_PEEK)
        if not waiting or len(line) > _BYTES_MAX:
            raise ConnectionError("the connection was closed")
        line += connection.recv(waiting.find(b"\n") + 1 or len(waiting))
    return dict(json.loads(line))
