"""Tasks that live in scopes: the sole user of `create_task`.

`Scope` is for parts that run for ever. The standard library's TaskGroup is for work that ends: it waits for its tasks
when its block is left, and wraps what they raise in a group, which no `except StartupError` would see.
`guard` keeps an eternal activity alive: what it raises is reported and it is started again after a pause.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from typing import TypeVar

T = TypeVar("T")


class Scope:
    """Owns tasks. Leaving the scope cancels all of them and waits until they are gone.

    A task that fails ends the scope, so that a process never runs on half of its parts: its exception comes out of
    `wait`, and where nobody waits, the block is interrupted and it comes out of that. Tasks that have nothing to do
    with each other, as connections have, get a scope with a `report`. It is called for each failure, and the other
    tasks keep running.
    """

    def __init__(self, report: Callable[[BaseException], None] | None = None) -> None:
        self._report = report
        self._tasks: set[asyncio.Task[object]] = set()
        self._owner: asyncio.Task[object] | None = None  # the task that is inside the block
        self._failure: BaseException | None = None
        self._failed = asyncio.Event()
        self._waiters = 0
        self._has_interrupted = False

    async def __aenter__(self) -> "Scope":
        self._owner = asyncio.current_task()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        owner = self._owner
        self._owner = None
        # If somebody else has also cancelled the owner, that cancellation wins.
        is_ours = owner is not None and self._has_interrupted and owner.uncancel() == 0
        await self.cancel()
        if self._failure is not None and is_ours and kind in (None, asyncio.CancelledError):
            raise self._failure

    def start(self, work: Coroutine[object, None, T], name: str = "") -> asyncio.Task[T]:
        """Start `work` as a task of this scope; the scope keeps the only strong reference that is needed."""
        task = asyncio.get_running_loop().create_task(work, name=name or None)
        self._tasks.add(task)
        task.add_done_callback(self._done)
        return task

    def _done(self, task: asyncio.Task[object]) -> None:
        self._tasks.discard(task)
        error = None if task.cancelled() else task.exception()
        if error is None or self._failure is not None:
            return
        if self._report is not None:
            self._report(error)
            return
        self._failure = error
        self._failed.set()
        if self._owner is not None and not self._waiters and not task.cancelling():
            self._has_interrupted = self._owner.cancel()

    async def cancel(self) -> None:
        """Cancel every task and wait for all of them."""
        tasks = [t for t in self._tasks if t is not asyncio.current_task()]
        for task in tasks:
            task.cancel()
        if tasks:
            await asyncio.gather(*tasks, return_exceptions=True)

    async def wait(self) -> None:
        """Block until a task of the scope fails, and raise what it raised."""
        self._waiters += 1
        try:
            await self._failed.wait()
        finally:
            self._waiters -= 1
        assert self._failure is not None, "failed without a failure"
        raise self._failure


async def together(works: Iterable[Awaitable[object]]) -> None:
    """Run all awaitables concurrently. None is cancelled because another fails.

    When all have ended, the first failure is raised unwrapped.
    """
    for outcome in await asyncio.gather(*works, return_exceptions=True):
        if isinstance(outcome, BaseException):
            raise outcome


async def shielded(future: asyncio.Future[T]) -> T:
    """Wait for a future that goes on if the caller is cancelled. Its owner must then see to its failure.

    From Python 3.14, asyncio's `shield` logs such a failure with a traceback, even if the owner has handled it.
    """
    if not future.done():
        await asyncio.wait([future])
    return future.result()


async def uninterrupted(work: Coroutine[object, None, object]) -> None:
    """Run `work` to its end. If the caller is cancelled meanwhile, the cancellation is raised afterwards."""
    task = asyncio.get_running_loop().create_task(work)
    try:
        await shielded(task)
    except asyncio.CancelledError:
        await asyncio.gather(task, return_exceptions=True)
        raise


async def guard(
    work: Callable[[], Awaitable[None]], report: Callable[[BaseException], None], pause_s: float = 1.0
) -> None:
    """Run `work` for ever: report what it raises, pause, start it again."""
    while True:
        try:
            await work()
        except Exception as error:
            report(error)
        await asyncio.sleep(pause_s)
