"""What the daemon knows of every kind of fault."""

import abc
import threading
from typing import Any

from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.tools.chaos.request import Request
from kubette.tools.chaos.targets import Site


class Fault(abc.ABC):
    """One fault. All that `undo` needs is in `machines` and `memo`, which go into the journal: a later daemon can heal
    what a killed one left.
    """

    def __init__(self, site: Site, request: Request) -> None:
        self.site = site
        self.request = request
        self.machines: tuple[str, ...] = ()
        self.peers: tuple[str, ...] = ()
        self.component = ""
        self.memo: dict[str, Any] = {}
        self.time = 0.0
        self.over = threading.Event()  # set before `undo`: the fault's threads end

    @abc.abstractmethod
    def aim(self) -> None:
        """Find what is meant, and change nothing. Raises ChaosError."""

    @abc.abstractmethod
    def hit(self) -> str:
        """Returns the proof. Raises ChaosError when there is none; `undo` follows then."""

    @abc.abstractmethod
    def undo(self) -> str:
        """Take the cause away, without waiting for the cluster to recover. Returns what was done."""

    def ended(self) -> str:
        """How it came to an end by itself; empty while it lasts."""
        return ""

    def mark_time(self) -> None:
        """The instant of the hit, which measurements begin with: aiming comes before it, the proof after it."""
        self.time = SYSTEM_CLOCK.wall()
