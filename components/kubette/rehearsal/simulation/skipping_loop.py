"""An event loop whose clock jumps to the next timer when nothing is ready. It does no I/O."""

import asyncio
import selectors
from typing import NoReturn

_TURN_S = 1e-6  # Time must pass in every turn, or a wait that is rounded down would never end.


class Time(selectors.SelectSelector):
    """The simulated time. The loop takes it for its selector, and so tells it how long it would sleep."""

    def __init__(self, start: float) -> None:
        super().__init__()
        self._start = start
        self._elapsed_s = 0.0

    def monotonic(self) -> float:
        return self._elapsed_s

    def time(self) -> float:
        return self._start + self._elapsed_s

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        assert timeout is not None, "every task waits for something that will never happen"
        self._elapsed_s += _TURN_S + timeout
        return []


class SkippingLoop(asyncio.SelectorEventLoop):
    def __init__(self, time: Time) -> None:
        self._time = time
        super().__init__(time)

    def time(self) -> float:
        return self._time.monotonic()

    def run_in_executor(self, *_: object) -> NoReturn:
        """Refuse threads. Components use them for files and names, which would be those of the user's computer."""
        raise PermissionError("a simulation must not touch this computer")
