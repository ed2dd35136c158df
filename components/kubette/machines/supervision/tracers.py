"""The supervisor's part in tracing: it holds a socket for each machine's tracer (`machines/tracing/`).

The first client of that socket starts the tracer, as a process of its own. So most machines have none, and one that has
crashed is replaced.
"""

import contextlib
import functools
import os
import signal
import socket

from kubette.component_base import logs
from kubette.kernel import process_title
from kubette.machines import layout
from kubette.machines.disk import clocks, lost_writes
from kubette.machines.isolation import namespaces, processes
from kubette.machines.supervision.event_loop import EventLoop, Timer
from kubette.stdx import clock, forking

log = logs.logger(__name__)

RESTART_AFTER_S = 1.0


class Activator:
    """Starts one machine's tracer by socket activation. It lasts for one boot."""

    def __init__(self, loop: EventLoop, cluster_dir: layout.Layout, machine: str) -> None:
        self.pid = 0
        self._loop = loop
        self._cluster_dir = cluster_dir
        self._machine = machine
        self._init_pid = 0
        self._restart: Timer | None = None
        self._listener = clocks.listen_as_follower(clocks.follower_socket(cluster_dir, machine))

    def open(self, init_pid: int) -> None:
        """Begin to serve, now that the machine has its PID 1."""
        self._init_pid = init_pid
        self._await_client()
        self._start_for_clock()

    def tracer_ended(self, code: int) -> None:
        if code:  # A tracer that sees its machine end exits with 0.
            log.warning("Tracer ended", machine=self._machine, status=code)
            self._restart = self._loop.call_later(RESTART_AFTER_S, self._start_for_clock)
        self.pid = 0
        # A client that is waiting would start the next tracer at once, which might fail in the same way.
        self._listener.setblocking(False)
        with contextlib.suppress(OSError):
            while True:
                self._listener.accept()[0].close()
        self._listener.setblocking(True)
        self._await_client()

    def close(self) -> None:
        if self._restart is not None:
            self._restart.cancel()
        if self.pid:
            os.kill(self.pid, signal.SIGKILL)
        with contextlib.suppress(KeyError):  # The loop watches the socket only while no tracer does.
            self._loop.forget(self._listener.fileno())
        self._listener.close()
        with contextlib.suppress(OSError):  # The disk may have become read-only.
            clocks.follower_socket(self._cluster_dir, self._machine).unlink()

    def _await_client(self) -> None:
        self._loop.on_readable(self._listener.fileno(), self._start)

    def _start_for_clock(self) -> None:
        """Start the tracer if the clock has moved, because it is then needed without any request."""
        settings = [clocks.folder(self._cluster_dir, name) / clock.SETTING for name in ("", self._machine)]
        if not self.pid and any(setting.exists() for setting in settings):
            self._start()

    def _start(self) -> None:
        self._loop.forget(self._listener.fileno())
        try:
            self.pid = forking.start(lambda: _trace(self._listener, self._cluster_dir, self._machine, self._init_pid))
        except OSError as error:
            log.error("Could not start the tracer", error, machine=self._machine)


def _trace(listener: socket.socket, cluster_dir: layout.Layout, machine: str, init_pid: int) -> int:
    from kubette.machines.tracing.tracer import Tracer

    forking.reset({listener.fileno()})
    namespaces.die_with_parent(signal.SIGKILL)
    process_title.set_command_line([f"kubette: tracer of {machine}"], os.environ, "kubette")
    read_setting = functools.partial(clocks.read_for_follower, cluster_dir, machine)
    tracer = Tracer(listener, read_setting, processes.of_machine, init_pid, lost_writes.paths(cluster_dir, machine))
    try:
        tracer.serve()
    except Exception as error:  # A forked child would otherwise exit silently.
        log.error("Tracer failed", error, machine=machine)
        return 1
    return 0
