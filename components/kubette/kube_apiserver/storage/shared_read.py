"""Lets concurrent callers share a read, although each needs a result from after its own call.

A read that is under way may have been served before a caller came, so that caller waits for the next one. The first of
the waiting callers makes that read for all of them. Upstream sends a request to etcd for each caller.
"""

import asyncio
from collections.abc import Awaitable, Callable


class SharedRead:
    """A read of a revision. At most one is under way, in the task of one of its callers."""

    def __init__(self, read: Callable[[], Awaitable[int]]) -> None:
        self._read = read
        self._is_taken = False  # A caller is reading, or has been told to.
        # Each waiting caller gets a revision, or None if it is its turn to read.
        self._waiting: list[asyncio.Future[int | None]] = []

    async def result(self) -> int:
        """Return the result of a read that began after this call, or raise its error."""
        if self._is_taken and (shared := await self._wait()) is not None:
            return shared
        self._is_taken = True
        sharers = self._waiting
        self._waiting = []
        try:
            revision = await self._read()
        except asyncio.CancelledError:
            self._waiting[:0] = sharers
            raise
        except Exception as error:
            for sharer in sharers:
                if not sharer.done():
                    sharer.set_exception(error)
                    sharer.exception()  # Otherwise asyncio logs the error of a caller that is cancelled now.
            raise
        finally:
            self._pass_turn()
        for sharer in sharers:
            if not sharer.done():
                sharer.set_result(revision)
        return revision

    async def _wait(self) -> int | None:
        outcome: asyncio.Future[int | None] = asyncio.get_running_loop().create_future()
        self._waiting.append(outcome)
        try:
            return await outcome
        except asyncio.CancelledError:
            has_turn = not outcome.cancelled() and outcome.exception() is None and outcome.result() is None
            if has_turn:
                self._pass_turn()
            raise

    def _pass_turn(self) -> None:
        while self._waiting:
            caller = self._waiting.pop(0)
            if not caller.done():
                caller.set_result(None)
                return
        self._is_taken = False
