"""When the garbage collector begins."""

import asyncio
from typing import Any

import pytest

from kubette.kube_controller_manager.garbage_collector.controller import GarbageCollector


class Never:
    """Follows a kind that cannot be listed: the key of one of its objects is lost."""

    async def wait_synced(self) -> None:
        await asyncio.Event().wait()


class Known:
    async def wait_known(self) -> None: ...

    def on_change(self, handler: Any) -> None: ...


class Begun:
    def __init__(self) -> None:
        self.event = asyncio.Event()

    async def run(self) -> None:
        self.event.set()


class Collector(GarbageCollector):
    """Without a server."""

    def __init__(self, controller: Any) -> None:
        self._monitors, self._controller = {None: Never()}, controller  # type: ignore[dict-item]
        self._kinds = Known()

    def _sync_monitors(self, scope: Any) -> None: ...


@pytest.mark.looptime
async def test_one_kind_that_cannot_be_listed_does_not_keep_the_others_waiting() -> None:
    begun = Begun()
    task = asyncio.create_task(Collector(begun).run())
    async with asyncio.timeout(60):
        await begun.event.wait()
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
