"""A process from `spawn`, whose Go programs follow the cluster's clock.

Its tracer is a thread of the process that called `spawn`. Many hosts let only an ancestor trace a process.
"""

import contextlib
import secrets
import socket
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from kubette.library.process_tree import ProcessTree
from kubette.machines import layout
from kubette.machines.disk import clocks
from kubette.machines.tracing.tracer import Tracer
from kubette.stdx import tracer_client, unix_sockets
from kubette.stdx.clock_setting import UNSET
from kubette.tools.chaos.targets import with_descendants


def start(cluster_dir: layout.Layout, command: Sequence[str], **options: Any) -> ProcessTree:
    """Start a process with the options of `Popen`, and a tracer that lasts as long as it does. Raises OSError."""
    path = clocks.follower_socket(cluster_dir, f"program.{secrets.token_hex(4)}")
    listener = clocks.listen_as_follower(path)
    tracer = Tracer(listener, lambda: clocks.read_for_follower(cluster_dir), lambda root: with_descendants([root]))
    threading.Thread(target=_serve, args=(tracer, listener, path), name="kubette-clock", daemon=True).start()

    def follow(pid: int) -> None:
        tracer.root = pid
        if clocks.read_for_follower(cluster_dir) is not UNSET:
            _begin_tracing(path)

    try:
        # The lock keeps a first step from falling between the look at the clock and the start.
        with clocks.locked(cluster_dir):
            process = ProcessTree(command, before_exec=follow, **options)
    except BaseException:
        _stop_serving(listener)
        raise
    threading.Thread(target=_end_with, args=(process, listener), name="kubette-clock-end", daemon=True).start()
    return process


def _begin_tracing(path: Path) -> None:
    with (
        contextlib.suppress(OSError),
        unix_sockets.in_directory_of(path) as name,
        tracer_client.connect(name) as connection,
    ):
        tracer_client.ask(connection, tracer_client.MOVED, 0)


def _serve(tracer: Tracer, listener: socket.socket, path: Path) -> None:
    try:
        tracer.serve()
    finally:
        listener.close()
        with contextlib.suppress(OSError):
            path.unlink()


def _end_with(process: ProcessTree, listener: socket.socket) -> None:
    process.wait_ended(None)
    _stop_serving(listener)


def _stop_serving(listener: socket.socket) -> None:
    with contextlib.suppress(OSError):  # A tracer that has seen the process end has closed it already.
        listener.shutdown(socket.SHUT_RDWR)
