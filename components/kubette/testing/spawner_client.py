"""The commands' side of a cluster's `spawner`. It imports little, because a test calls it after every case."""

import os
import socket
import subprocess
import sys
from pathlib import Path
from typing import Any

from kubette.cluster import fault_journal
from kubette.cluster.errors import CommandError
from kubette.machines import layout, stopped_processes
from kubette.machines.isolation import apparmor
from kubette.stdx import json_lines, unix_sockets
from kubette.stdx.printable import multiline

_MODULE = "kubette.testing.spawner"


class Connection:
    """A connection that carries one request."""

    def __init__(self, cluster_dir: layout.Layout, connected: socket.socket) -> None:
        self._cluster_dir = cluster_dir
        self._socket = connected

    def call(self, method: str, **params: object) -> Any:
        """Return the result, and print the progress. Each of the spawner's steps has a time limit, so this has none."""
        with self._socket:
            try:
                json_lines.send(self._socket, {"method": method, "params": params})
                while True:
                    stopped_processes.wait_for_response(self._socket, self._cluster_dir)
                    message = json_lines.receive(self._socket)
                    if "error" in message:
                        raise CommandError(multiline(message["error"]))  # The spawner has made it printable.
                    if "result" in message:
                        return message["result"]
                    sys.stderr.write(message["output"])
            except ConnectionError:
                raise CommandError(
                    f'the process that holds the programs of cluster "{self._cluster_dir.root.name}" has ended: '
                    "the cluster went down, or the process was killed"
                ) from None


def connect(cluster_dir: layout.Layout) -> Connection | None:
    """Connect to the cluster's spawner, if it has one."""
    try:
        connection = unix_sockets.connect(_socket_path(cluster_dir))
    except (FileNotFoundError, NotADirectoryError, ConnectionRefusedError):
        return None
    return Connection(cluster_dir, connection)


def connect_or_start(cluster_dir: layout.Layout) -> Connection:
    from kubette.library.keeper import runs

    with runs.locked(fault_journal.folder(cluster_dir)):  # Two commands at once must get the same spawner.
        if connection := connect(cluster_dir):
            return connection
        with listen(cluster_dir) as listener, open(cluster_dir.root / "logs" / "spawner.log", "ab") as log:
            command = [sys.executable, "-P", "-m", _MODULE, str(cluster_dir.root), str(listener.fileno())]
            subprocess.Popen(
                apparmor.under_profile(command),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd="/",
                env={**os.environ, "KUBETTE_HOME": str(cluster_dir.root.parent)},
                pass_fds=[listener.fileno()],
                start_new_session=True,
            )
            connection = connect(cluster_dir)
    assert connection is not None, cluster_dir
    return connection


def listen(cluster_dir: layout.Layout) -> socket.socket:
    """Return the socket for a new spawner. The cluster must have none."""
    path = _socket_path(cluster_dir)
    path.parent.mkdir(mode=0o700, exist_ok=True)
    return unix_sockets.listen(path)


def _socket_path(cluster_dir: layout.Layout) -> Path:
    return fault_journal.folder(cluster_dir) / "spawner.sock"
