"""Defines the interface between the daemon and every kind of fault."""

import abc
import threading
from typing import Any

from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos.request import Request
from kubette.tools.chaos.targets import Site


class Fault(abc.ABC):
    """A fault. `undo` needs only `machines` and `memo`, which are journaled so that a later daemon can heal it."""

    def __init__(self, site: Site, request: Request) -> None:
        self.site = site
        self.request = request
        self.machines: tuple[str, ...] = ()
        self.peers: tuple[str, ...] = ()
        self.component = ""
        self.memo: dict[str, Any] = {}
        self.time = 0.0
        self.proof = ""  # A fault that is armed first sets it when it hits.
        self.power_cuts: dict[str, int] = {}  # the machines that its proof reports on, each with its former PID 1
        self.over = threading.Event()  # It is set before `undo`, to stop the fault's threads.

    @abc.abstractmethod
    def aim(self) -> None:
        """Resolve the target without changing anything. Raises ChaosError."""

    @abc.abstractmethod
    def hit(self) -> str:
        """Inject the fault and return the proof. Raises ChaosError if there is none, and `undo` is then called."""

    @abc.abstractmethod
    def undo(self) -> str:
        """Take the cause away, without waiting for the cluster to recover. Returns what was done."""

    def ended(self) -> str:
        """Return how the fault ended by itself, or an empty string while it lasts."""
        return ""

    def lapse(self) -> str:
        """Return why a fault that has not ended fails to hold at the moment, or an empty string if it holds.

        `kubette chaos list` shows this sentence in place of the proof.
        """
        return ""

    def mark_time(self) -> None:
        """Record when the fault hits, which is after aiming and before the proof. Measurements start from this time."""
        self.time = SYSTEM_CLOCK.wall()


class Abandoned(Fault):
    """A fault whose daemon was killed. It has been undone, and stays listed so that the user learns of that."""

    REASON = "its daemon was killed"

    def aim(self) -> None:
        raise AssertionError("an abandoned fault is never injected")

    def hit(self) -> str:
        raise AssertionError("an abandoned fault is never injected")

    def undo(self) -> str:
        return self.REASON

    def ended(self) -> str:
        return self.REASON
