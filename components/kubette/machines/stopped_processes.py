"""Finds those of a cluster's processes on the host that a chaos test or Ctrl-Z has stopped.

A stopped daemon responds to nothing, and a stopped command keeps the cluster's lock. A machine cannot even end while
its tracer or a `kubette ssh` is stopped, because they must reap its processes.
"""

import contextlib
import math
import os
import select
import signal
import socket
import sys
import time
from pathlib import Path

from kubette.machines import layout
from kubette.machines.isolation import processes

_LOOK_S = 3.0


def resume(cluster_dir: layout.Layout) -> None:
    """Let them go on, so that the cluster can be shut down."""
    for pid in find(cluster_dir):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)


def wait_for_response(connection: socket.socket, cluster_dir: layout.Layout) -> None:
    """Wait until a daemon responds, and meanwhile name each stopped process. Raises TimeoutError."""
    deadline = time.monotonic() + (connection.gettimeout() or math.inf)
    poller = select.poll()
    poller.register(connection, select.POLLIN)
    named: set[int] = set()
    while not poller.poll(_LOOK_S * 1000):
        if time.monotonic() >= deadline:
            raise TimeoutError
        for pid in sorted(find(cluster_dir) - named):
            named.add(pid)
            sys.stderr.write(
                f'Waiting for process {pid} of cluster "{cluster_dir.root.name}", which a signal has stopped. '
                f"To let it go on, run: kill -CONT {pid}\n"
            )


def find(cluster_dir: layout.Layout) -> set[int]:
    found = set()
    for pid in processes.stopped_by_signal():
        with contextlib.suppress(OSError):  # The process has ended, or belongs to another user.
            if _is_python_on_host(pid) and _works_on(pid, cluster_dir):
                found.add(pid)
    return found


def _is_python_on_host(pid: int) -> bool:
    """Return whether the process may be ours. A pager that shows one of the cluster's logs is not."""
    if os.readlink(f"/proc/{pid}/ns/pid") != os.readlink("/proc/self/ns/pid"):
        return False
    return Path(f"/proc/{pid}/exe").readlink().name.startswith("python")


def _works_on(pid: int, cluster_dir: layout.Layout) -> bool:
    """Return whether the process holds a lock or a log of the cluster, or has entered one of its machines."""
    root = cluster_dir.root.resolve()
    if any(link.readlink().is_relative_to(root) for link in Path(f"/proc/{pid}/fd").iterdir()):
        return True
    return any(disk.samefile(f"/proc/{pid}/root") for disk in root.glob("machines/*"))
