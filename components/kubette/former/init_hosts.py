"""What init's services and sockets used to ask of their manager. `arguments.py` still accepts such a host."""

from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from typing import Protocol

from kubette.init.output.journal import Journal
from kubette.init.units.service_runner import ServiceRunner
from kubette.stdx import control_groups
from kubette.stdx.clock import Clock


class SocketHost(Protocol):
    """Declares what a socket unit needs from the manager."""

    clock: Clock
    journal: Journal
    going_down: str

    def is_up(self, name: str) -> bool: ...

    def activate(self, name: str, finished: Callable[[], None]) -> None:
        """Start a unit, and call `finished` at the end of its job. Raises MethodError."""
        ...

    def changed(self, name: str) -> None: ...


class ServiceHost(Protocol):
    """Declares what a runner needs from the manager."""

    clock: Clock
    journal: Journal
    cgroup_root: Path | None
    controlled: control_groups.Tree
    known_programs: Mapping[str, str]
    base_environment: dict[str, str]

    def adopt(self, pid: int, runner: "ServiceRunner") -> None:
        """Report the exit of this process to `runner`."""
        ...

    def take_exit(self, pid: int) -> tuple[str, int] | None:
        """Return the exit of a child that was reaped before any unit claimed it."""
        ...

    def foreign_pids(self, runner: "ServiceRunner") -> Collection[int]:
        """Processes forked for other units."""
        ...

    def stop_time_left_s(self) -> float:
        """Return how long a stop may still take. Only a shutdown sets a limit."""
        ...

    def will_start_again(self, name: str) -> bool:
        """Return whether the unit's stop is the first half of a restart."""
        ...

    def changed(self, name: str) -> None:
        """Announce that the unit's state or properties have changed."""
        ...

    def restart_due(self, name: str) -> None: ...

    def sockets_of(self, name: str) -> list[tuple[int, str]]:
        """Return the descriptors that socket units hold for a service, each with its name."""
        ...
