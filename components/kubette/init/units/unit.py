"""A unit in init's memory, with its loaded settings, its state and its timestamps."""

from dataclasses import dataclass, field

from kubette.init.unit_files.loader import LoadedUnit
from kubette.init.units import unit_state
from kubette.init.units.service_runner import ServiceRunner
from kubette.init.units.sockets import Socket
from kubette.init.units.timers import Timer


@dataclass(slots=True)
class Timestamps:
    """The times of a unit's state changes, in Unix seconds. 0 means never."""

    state_change: float = 0.0
    active_enter: float = 0.0
    active_exit: float = 0.0
    inactive_enter: float = 0.0
    inactive_exit: float = 0.0
    condition: float = 0.0


@dataclass(slots=True)
class Unit:
    """A unit has a runner, a timer or a socket, by its type. A target or slice is only active or inactive."""

    name: str
    loaded: LoadedUnit
    runner: ServiceRunner | None = None
    timer: Timer | None = None
    reached: bool = False
    transient: bool = False
    condition_result: bool = True
    times: Timestamps = field(default_factory=Timestamps)
    shown_active_state: str = "inactive"
    socket: Socket | None = None

    @property
    def active_state(self) -> str:
        if self.runner is not None:
            return self.runner.machine.active_state
        if self.socket is not None:
            return self.socket.active_state
        return "active" if self.reached else "inactive"

    @property
    def sub_state(self) -> str:
        if self.runner is not None:
            return self.runner.machine.state.value
        if self.socket is not None:
            return self.socket.sub_state
        if self.reached and self.timer is not None:
            return self.timer.sub_state
        return "active" if self.reached else "dead"

    @property
    def is_up(self) -> bool:
        """Return whether the unit is active or starting, so that a start job has nothing to do."""
        return self.active_state in ("active", "reloading", "activating")

    def note_change(self, now: float) -> bool:
        """Update the timestamps of ActiveState, and return whether that state has changed."""
        before = self.shown_active_state
        after = self.active_state
        if before == after:
            return False
        self.shown_active_state = after
        times = self.times
        times.state_change = now
        down = ("inactive", "failed")
        if before in down and after not in down:
            times.inactive_exit = now
        if before not in down and after in down:
            times.inactive_enter = now
        if after in ("active", "reloading") and before not in ("active", "reloading"):
            times.active_enter = now
        if before in ("active", "reloading") and after not in ("active", "reloading"):
            times.active_exit = now
        return True

    def job_outcome(self, job: str) -> str:
        """Return `done` or `failed` for a running job, or an empty string while its outcome is open."""
        state = self.active_state
        if self.runner is None:
            return "done"
        machine = self.runner.machine
        if job == "stop":
            return "done" if state in ("inactive", "failed") else ""
        if job == "reload":
            return "" if state == "reloading" else "done" if machine.reload_result == "success" else "failed"
        if state in ("active", "reloading"):
            return "done"
        if machine.state is unit_state.SubState.AUTO_RESTART or state in ("inactive", "failed"):
            return (
                "done"
                if (machine.started and machine.result == "success") or machine.result == unit_state.SKIPPED
                else "failed"
            )
        return ""
