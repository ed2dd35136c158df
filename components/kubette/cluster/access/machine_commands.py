"""Programs run on machines for `kubette up`: several at once, their output in a log on the host, ended on Ctrl-C."""

import selectors
import signal
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from kubette.cluster import causes
from kubette.cluster.access import on_machines
from kubette.cluster.access.calls import Programs
from kubette.cluster.access.log_tail import tail
from kubette.cluster.errors import PhaseError
from kubette.machines.isolation import enter
from kubette.machines.supervision import machine


@dataclass(slots=True)
class Running:
    """One program on one machine."""

    machine: str
    title: str
    log: Path
    started: on_machines.Started


class Batch:
    """Programs that run at the same time. As a context manager it leaves none behind."""

    def __init__(self) -> None:
        self._running: list[Running] = []
        self._selector = selectors.DefaultSelector()
        self._programs = Programs()

    def __enter__(self) -> "Batch":
        return self

    def __exit__(self, *_: object) -> None:
        for one in self._running:
            on_machines.finish(one.started, 0.0)
        self._selector.close()

    def start(self, machine_name: str, init_pid: int, title: str, command: Sequence[str], log: Path) -> None:
        with open(machine.open_log(log), "ab") as out:
            started = on_machines.start(init_pid, self._programs.command(command), None, out.fileno(), out.fileno())
        one = Running(machine_name, title, log, started)
        self._running.append(one)
        self._selector.register(started.pidfd, selectors.EVENT_READ, one)

    def wait_any(self) -> Running | None:
        """Return the next program that succeeds, or None if none is left. A failure raises PhaseError."""
        if not self._running:
            return None
        while not (ended := self._selector.select(causes.DISK_CHECK_PERIOD_S)):
            # kubeadm would wait for minutes for a control plane that cannot write.
            causes.check_disk(self._running[0].log.parent)
        one: Running = ended[0][0].data
        self._selector.unregister(one.started.pidfd)
        self._running.remove(one)
        code = on_machines.finish(one.started, 0.0).code
        if code != 0:
            killed = code in (-signal.SIGKILL, 128 + signal.SIGKILL, enter.NOT_ENTERED)
            raise PhaseError(
                f"{one.title} on {one.machine}",
                f"{one.title} on {one.machine} failed with exit code {code}",
                tail(one.log),
                killed,
            )
        return one

    def wait_all(self) -> None:
        while self.wait_any() is not None:
            pass
