"""sd_notify(3): how a program of a `Type=notify` unit says that it serves."""

import contextlib
import os
import socket


def ready() -> None:
    """Tell init that this program serves, if its unit has asked for that."""
    path = os.environ.get("NOTIFY_SOCKET", "")
    if path:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify, contextlib.suppress(OSError):
            notify.connect("\0" + path[1:] if path.startswith("@") else path)
            notify.send(b"READY=1")
