"""Lets the program of a `Type=notify` unit report that it is ready (sd_notify(3))."""

import contextlib
import os
import socket


def ready() -> None:
    """Tell init that this program is ready, if its unit has asked for that."""
    path = os.environ.get("NOTIFY_SOCKET", "")
    if path:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify, contextlib.suppress(OSError):
            notify.connect("\0" + path[1:] if path.startswith("@") else path)
            notify.send(b"READY=1")
