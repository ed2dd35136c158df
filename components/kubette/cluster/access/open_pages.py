"""Tells every `kubette ui` of a cluster to end its actions, before a command stops the cluster or takes it back.

A drain that ran on would evict the pods that a rollback has just restored.
"""

import contextlib
import os

from kubette.machines import layout
from kubette.stdx import json_lines, unix_sockets

_TIMEOUT_S = 10.0


def interrupt(cluster_dir: layout.Layout, command: str, goes_back: bool) -> None:
    """Return when the actions have ended. A server that was suspended with Ctrl-Z is given up after a while."""
    for path in cluster_dir.page_sockets.glob("*.sock"):
        with contextlib.suppress(OSError, ValueError):
            try:
                connection = unix_sockets.connect(path, _TIMEOUT_S)
            except ConnectionRefusedError:  # Its server was killed.
                path.unlink()
                continue
            with connection:
                json_lines.send(connection, {"command": command, "goesBack": goes_back, "session": os.getsid(0)})
                json_lines.receive(connection)
