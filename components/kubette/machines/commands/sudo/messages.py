"""Carries the messages between sudo and its service. Each is a line of JSON, after one byte with the three streams."""

import socket
from typing import Any

from kubette.stdx import json_lines

SOCKET = "/run/sudo.sock"
_BYTES_MAX = 16 << 20


def send(connection: socket.socket, **message: object) -> None:
    json_lines.send(connection, message)


def receive(connection: socket.socket) -> dict[str, Any]:
    """Read one message. Raises ConnectionError at the end, and after a message that is not sudo's."""
    try:
        return json_lines.receive(connection, _BYTES_MAX)
    except ValueError as error:
        raise ConnectionError(str(error)) from None
