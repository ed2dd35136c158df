"""The follower of the clock, which today's tracer has replaced."""

from collections.abc import Callable

from kubette.machines.go_clock import following
from kubette.machines.go_clock.following import NS_PER_S
from kubette.machines.tracing.tracer import DEBUGGERS, SEARCH_EVERY_S, SECOND_WAKE_AFTER_S, TICK_S, Tracer

__all__ = ["DEBUGGERS", "LEFT_ALONE", "NS_PER_S", "SEARCH_EVERY_S", "SECOND_WAKE_AFTER_S", "TICK_S", "Follower"]

LEFT_ALONE = tuple(following.LEFT_ALONE)


class Follower(Tracer):
    """A tracer that can also be the observer of an `ExecTracer`."""

    def executed(self, pid: int) -> Callable[[], bool] | None:
        """Register a new program. For one in Go, return what to call at its system calls until that returns True."""

        def is_ready() -> bool:
            self._clocks.made_call(pid)
            return not self._clocks.is_starting(pid)

        self._clocks.forget(pid)
        self._clocks.executed(pid)
        return is_ready if self._clocks.is_starting(pid) else None
