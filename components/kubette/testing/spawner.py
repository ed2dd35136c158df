"""The process that stands in for a Python test, so that commands can do what the fixtures do.

A `Cluster` object owns its programs from `spawn`. It is their parent, which the clock and a restart after a fault need,
and it knows which of them belong to a checkpoint. A command ends too soon for that. So each cluster has at most one
*spawner*, which keeps such an object, and `kubette spawn`, `checkpoint`, `rollback` and `report` call its methods.

`kubette temporary` is the spawner of its own cluster. For any other cluster, the first `kubette spawn` starts one
(`ps` shows `kubette: spawner NAME`), and it ends when the cluster stops.

A request is one line of JSON with a `method` and its `params`. Lines with `output` follow, and then one with the
`result` or the `error`.
"""

import contextlib
import io
import itertools
import os
import re
import select
import socket
import sys
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, TextIO, cast

import setproctitle

from kubette.cluster import failure, lifecycle
from kubette.cluster.errors import ClusterError, CommandError
from kubette.kernel import descriptors
from kubette.library.cluster import Cluster
from kubette.library.keeper.orders import Orders
from kubette.library.programs import GRACE_S
from kubette.machines import layout
from kubette.stdx import json_lines
from kubette.stdx.printable import multiline, printable
from kubette.testing import report
from kubette.tools import host_view
from kubette.tools.chaos import names, targets

REQUEST_BYTES_MAX = 8 << 20  # It has the caller's environment.
CLIENT_TIMEOUT_S = 60.0
LOOK_S = 0.5  # how often a stopped cluster is looked at


class Served(Cluster):
    """The spawner's cluster. A temporary one has the `orders` of its keeper."""

    def __init__(self, cluster_dir: layout.Layout, orders: Orders | None = None) -> None:
        super().__init__(cluster_dir)
        self.orders = orders

    def _roll_back(self, name: str, programs: list[int], reboot: bool) -> str:
        """Roll back through the keeper if there is one. Unlike a new worker process, it has imported everything."""
        if self.orders is None:
            return super()._roll_back(name, programs, reboot)
        reason = self.orders.roll_back(self.cluster_dir, name, programs, reboot).reason()
        if reason and self._output:
            self._output.write(f"The checkpoint's disks were booted, because {printable(reason)}.\n")
        return reason

    @contextlib.contextmanager
    def reporting_to(self, output: TextIO) -> Iterator[None]:
        """Write the progress of operations to `output` during the block."""
        self._output = output
        try:
            yield
        finally:
            self._output = None

    def inherit(self, environment: Mapping[str, str]) -> None:
        """Give the next programs the environment of the command that asks for them, instead of the spawner's."""
        self._inherited = environment

    def stop_all(self, grace_s: float = GRACE_S) -> None:
        """Stop all programs, and forget them, so that no rollback starts one again."""
        for started in self.started:
            started.stop(grace_s)
        self.close()
        self.started.clear()
        self._at_checkpoints.clear()
        self._forget_clients()


class _Client(io.TextIOBase):
    """The connection to one command. Text that is written to it appears on the command's standard error."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection

    def write(self, text: str) -> int:
        # After Ctrl-C the command is gone, but its request is still finished.
        json_lines.maybe_send(self._connection, {"output": text})
        return len(text)


class Spawner:
    """Serves one request at a time."""

    def __init__(self, cluster: Served, listener: socket.socket) -> None:
        self._cluster = cluster
        self._listener = listener
        self._names: set[str] = set()  # of all programs so far, of which a rollback may have ended some
        self._methods: dict[str, Callable[..., object]] = {
            "Spawn": self._spawn,
            "Stop": self._stop,
            "StopAll": cluster.stop_all,
            "Checkpoint": lambda name: cluster.checkpoint(name).name,
            "Rollback": lambda name, reboot: cluster.rollback(name, reboot=reboot),
            "Report": lambda since: report.sections_since(cluster, since, since),
        }

    def serve(self, until: Collection[int] = ()) -> None:
        """Serve until one of these descriptors is readable, or until the cluster is gone.

        Programs end when their cluster stops. Only a temporary cluster's spawner then waits for the next start.
        """
        while self._cluster.cluster_dir.exists():
            supervisor = self._open_supervisor()
            if self._cluster.orders is None and not self._cluster.is_running:
                return
            watched = [self._listener.fileno(), *until]
            if supervisor is None:
                ready = select.select(watched, [], [], LOOK_S)[0]
            else:
                ready = select.select([*watched, supervisor], [], [])[0]
                os.close(supervisor)
            if set(ready) & set(until):
                return
            if supervisor in ready:
                self._cluster.stop_all(grace_s=0)
                if self._cluster.orders is None:
                    return
            elif ready:
                self._answer(self._listener.accept()[0])

    def _open_supervisor(self) -> int | None:
        try:
            return descriptors.pidfd_open(host_view.status(self._cluster.cluster_dir)["pid"])
        except (ClusterError, ProcessLookupError):  # The cluster is not running, or is just starting.
            return None

    def _answer(self, connection: socket.socket) -> None:
        connection.settimeout(CLIENT_TIMEOUT_S)
        undo = {"Spawn": lambda result: self._stop(result["name"])}
        with connection, self._cluster.reporting_to(cast(TextIO, _Client(connection))):
            json_lines.serve_call(connection, REQUEST_BYTES_MAX, self._methods, self._explain, undo)

    def _explain(self, error: Exception) -> str:
        explained = failure.explained(error, self._cluster.name)
        return printable(str(explained), *map(multiline, getattr(explained, "__notes__", ())))

    def _spawn(
        self, command: Sequence[str], name: str, environment: dict[str, str], **options: Any
    ) -> dict[str, object]:
        name = name or self._free_name(command[0])
        self._cluster.inherit(environment)
        started = self._cluster.spawn(*command, name=name, **options)
        self._names.add(name)
        return {"name": name, "target": started.target, "pid": started.process.pid, "log": str(started.log)}

    def _free_name(self, program: str) -> str:
        """Name a program after its file. A second copy gets a number."""
        stem = re.sub(r"[^\w.-]", "-", Path(program).name, flags=re.ASCII).lstrip(".-") or "program"
        taken = {*targets.Site(self._cluster.cluster_dir).program_entries(), names.EMBEDDED}
        candidates = itertools.chain([stem], (f"{stem}-{number}" for number in itertools.count(2)))
        return next(name for name in candidates if names.PROGRAM + name not in taken)

    def _stop(self, name: str) -> None:
        if name not in self._names:
            known = f"; its programs are {', '.join(sorted(self._names))}" if self._names else ""
            raise CommandError(f'cluster "{self._cluster.name}" has no program "{name}" from kubette spawn{known}')
        for started in self._cluster.started:
            if started.target == names.PROGRAM + name:
                started.stop()


def main(root: str, listener_fd: str) -> None:
    cluster_dir = layout.Layout(Path(root))
    setproctitle.setproctitle(f"kubette: spawner {cluster_dir.root.name}")
    lifecycle.interrupt_on_signals()
    # The listener is closed first, so that a new request starts a new spawner.
    with (
        contextlib.suppress(KeyboardInterrupt),
        Served(cluster_dir) as cluster,
        socket.socket(fileno=int(listener_fd)) as listener,
    ):
        Spawner(cluster, listener).serve()


if __name__ == "__main__":
    main(*sys.argv[1:])
