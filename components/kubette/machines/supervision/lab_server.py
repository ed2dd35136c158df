"""Serves `kubette lab` on a machine, by handing the connection to the program that knows the exercises."""

import os
import socket
import sys

from kubette.machines import layout
from kubette.stdx import forking

_PROGRAM = "kubette.tools.lab.from_machine"


def answer(connection: socket.socket, cluster_dir: layout.Layout) -> None:
    """Execute the program that serves exercises. The client has no say in its arguments or its environment."""
    forking.set_streams(connection.fileno())
    environment = {**os.environ, "KUBETTE_HOME": str(cluster_dir.root.parent)}
    os.execve(sys.executable, [sys.executable, "-P", "-m", _PROGRAM, cluster_dir.root.name], environment)
