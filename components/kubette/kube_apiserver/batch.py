"""Takes the writes that begin together through their stages side by side, so that each stage runs many times in a row.

A write calls about a thousand functions, most of them once. That is more code than the processor's caches and branch
predictors hold, so writes that run one after the other each find it cold. One stage fits. If a dozen writes are all
decoded, then all admitted and then all validated, only the first one pays for loading each stage.

Each write keeps its own task, and a pause only yields to the event loop, which resumes the tasks in the same order. So
nothing waits for a write that calls a webhook or has failed. A pause is an `await` like any other: the request may be
cancelled there, and other writes may come in between.

Priority and fairness forms the batches (`flow_control/gate.py`). Upstream has no counterpart.
"""

import asyncio


class Batch:
    """The requests that have got their seats in one turn of priority and fairness."""

    def __init__(self, *, has_ended: bool = False) -> None:
        self._has_ended = has_ended
        self._paused = 0

    @property
    def is_at_work(self) -> bool:
        """Return whether a request is between two stages."""
        return self._paused > 0

    async def pause(self) -> None:
        """Let the other requests finish the stage that the caller has just finished."""
        if self._has_ended:
            return
        self._paused += 1
        try:
            await asyncio.sleep(0)
        finally:
            self._paused -= 1

    def end(self) -> None:
        """Let each request run its remaining stages without a pause."""
        self._has_ended = True


ALONE = Batch(has_ended=True)  # for a request that is in no batch
