"""The connection over which a disk fault uses a machine's tracer (`machines/tracing/`)."""

import platform
import select
import socket
import threading

from kubette.machines.disk import clocks
from kubette.machines.tracing import disk_calls
from kubette.stdx import tracer_client, unix_sockets
from kubette.tools.chaos import names
from kubette.tools.chaos.targets import Process, Site, started_at


class TracerLink:
    """One fault on one machine's disk. It ends with its connection, and so with the daemon or the machine."""

    def __init__(self, site: Site, machine: str) -> None:
        if platform.machine() not in disk_calls.ARCHITECTURES:
            raise names.ChaosError(
                f"the system calls of {platform.machine()} are not known, only those of "
                f"{', '.join(disk_calls.ARCHITECTURES)}"
            )
        pid = site.init_pid(machine)
        self.init = Process(machine, "init", pid, started_at(pid), 1)
        self._path = clocks.follower_socket(site.cluster_dir, machine)
        self._connection: socket.socket | None = None
        self._asking = threading.Lock()  # A listing and a healing may come at the same time.

    def begin(self, mode: str, folder: str, delay_s: float = 0.0) -> None:
        """Start the fault. Raises OSError with the tracer's reason."""
        with self._asking:
            self._connection = self._connect()
            fault = {"mode": mode, "folder": folder, "delay_s": delay_s}
            tracer_client.ask(self._connection, tracer_client.BREAK_DISK, fault)

    def end(self) -> dict[str, int] | None:
        """End the fault. Return how many calls of each program it has affected, if the tracer can still tell."""
        with self._asking:
            if self._connection is None:
                return None
            try:
                return dict(tracer_client.ask(self._connection, tracer_client.HEAL_DISK)["hits"])
            except OSError:  # The tracer has ended or has refused the fault. If it only hangs, it will see us hang up.
                return None
            finally:
                self._connection.close()
                self._connection = None

    def is_machine_off(self) -> bool:
        """Return whether the boot in which the fault began is over."""
        return self._is_tracer_gone() and not self.init.state

    def lapse(self, without_tracer: str) -> str:
        """Return why the fault does not hold. `without_tracer` says what the death of the tracer means."""
        if self._is_tracer_gone():
            return f"the tracer of {self.init.machine} has died, so {without_tracer}"
        with self._connect() as tracer:
            refusals = tracer_client.ask(tracer, tracer_client.CHECK_DISK)["refusals"]
        return f"a process on {self.init.machine} escapes the fault: {refusals[0]}" if refusals else ""

    def _connect(self) -> socket.socket:
        with unix_sockets.in_directory_of(self._path) as name:
            return tracer_client.connect(name)

    def _is_tracer_gone(self) -> bool:
        with self._asking:
            if self._connection is None:
                return False
            hung_up = select.poll()
            hung_up.register(self._connection, select.POLLHUP)
            return bool(hung_up.poll(0))
