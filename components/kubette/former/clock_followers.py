"""The client of the followers, which keep Go programs on the cluster's time. `machines/go_clock/` describes them.

A request is one message on a Unix socket. The response lists the processes that have the cluster's time.
"""

import contextlib
import json
import os
import socket
from collections.abc import Iterator

from kubette.stdx.clock import FOLDER, SETTING
from kubette.stdx.tracer_client import (
    MESSAGE_BYTES_MAX,
    MOVED,
    ON_MACHINE,
    STAND_ASIDE,
    TIMEOUT_S,
    TRACE_ME,
    join_machine,
    new_socket,
)

__all__ = [
    "MESSAGE_BYTES_MAX",
    "MOVED",
    "ON_MACHINE",
    "STAND_ASIDE",
    "TIMEOUT_S",
    "TRACE_ME",
    "ask",
    "join_machine",
    "new_socket",
    "standing_aside",
]


def ask(path: str, request: str) -> list[int]:
    """Send a request, and wait until it has had its effect. Raises OSError."""
    with new_socket() as connection:
        return _ask(connection, path, request)


def _ask(connection: socket.socket, path: str, request: str) -> list[int]:
    connection.settimeout(TIMEOUT_S)
    connection.connect(path)
    connection.sendall(request.encode())
    response = json.loads(connection.recv(MESSAGE_BYTES_MAX) or "[]")
    return list(response.get("following", []) if isinstance(response, dict) else response)


@contextlib.contextmanager
def standing_aside(machine_root: str = "") -> Iterator[None]:
    """Keep the machine's follower from tracing during the block, so that the caller can."""
    with new_socket() as connection:
        if _has_moved(machine_root):
            with contextlib.suppress(OSError):
                _ask(connection, machine_root + ON_MACHINE, STAND_ASIDE)
        yield


def _has_moved(machine_root: str) -> bool:
    """A connection starts the follower, and a machine whose clock never moved needs none."""
    return os.path.exists(f"{machine_root}{FOLDER}/{SETTING}")
