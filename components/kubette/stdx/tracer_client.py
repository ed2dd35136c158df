"""The client of a tracer, which `machines/tracing/` describes.

A request is one message on a Unix socket: a verb, and an argument in JSON. The response is a JSON object.
"""

import contextlib
import errno
import json
import os
import socket
from collections.abc import Sequence
from typing import Any

from kubette.stdx.clock import FOLDER, SETTING

ON_MACHINE = "/run/kubette/tracer.sock"
DISK_MARKER = "/run/kubette/bad-disk"  # This file exists while the machine has a disk fault.
TIMEOUT_S = 10.0
MESSAGE_BYTES_MAX = 128 << 10
PROGRAMS_MAX = 500  # in the reasons or the hits of one response

MOVED = "moved"  # The clock's setting has changed. The argument is the length of the step in seconds, or 0.
TRACE_ME = "trace-me"
STAND_ASIDE = "stand-aside"  # The client may trace, as a debugger would, until it closes the connection.
SWITCH_USER = "switch-user"  # It comes with a pidfd of the process.
BREAK_DISK = "break-disk"  # The fault lasts until HEAL_DISK, or until the client closes the connection.
CHECK_DISK = "check-disk"
HEAL_DISK = "heal-disk"


def new_socket() -> socket.socket:
    return socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)


def connect(path: str) -> socket.socket:
    """Connect to a tracer, which starts it if need be. Raises OSError."""
    with contextlib.ExitStack() as on_failure:
        connection = on_failure.enter_context(new_socket())
        connection.settimeout(TIMEOUT_S)
        connection.connect(path)
        on_failure.pop_all()
    return connection


def ask(connection: socket.socket, verb: str, argument: object = None, fds: Sequence[int] = ()) -> dict[str, Any]:
    """Send a request, and wait until it has had its effect. Raises OSError with the tracer's reason."""
    message = verb if argument is None else f"{verb} {json.dumps(argument)}"
    socket.send_fds(connection, [message.encode()], fds, socket.MSG_NOSIGNAL)
    received = connection.recv(MESSAGE_BYTES_MAX)
    if not received:
        raise OSError(errno.ECONNRESET, "the machine's tracer has ended")
    response = json.loads(received)
    if "error" in response:
        raise OSError(errno.EPERM, response["error"])
    return dict(response)


def join_machine() -> None:
    """Have this process traced, since it has entered the machine from outside."""
    # A connection starts the tracer, which most machines never need.
    if os.path.exists(f"{FOLDER}/{SETTING}") or os.path.exists(DISK_MARKER):
        # A login must work even where tracing does not. `kubette clock` and `chaos list` report that.
        with contextlib.suppress(OSError), connect(ON_MACHINE) as connection:
            ask(connection, TRACE_ME)
