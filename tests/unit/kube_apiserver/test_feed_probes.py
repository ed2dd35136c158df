"""Concurrent reads of etcd's revision share their requests, and leave no exception for asyncio to log."""

import asyncio
import gc
from typing import Any

from kubette.kube_apiserver.storage.feed import Feed


class FailingEtcd:
    async def range(self, *_: Any, **__: Any) -> None:
        await asyncio.sleep(0)
        raise ConnectionError


async def probe_and_cancel(cancelled: int, turns: int) -> None:
    feed = Feed(FailingEtcd(), "/registry")
    probes = [asyncio.create_task(feed.probe()) for _ in range(3)]
    for _ in range(turns):
        await asyncio.sleep(0)
    probes[cancelled].cancel()
    await asyncio.wait(probes)
    assert all(probe.cancelled() or isinstance(probe.exception(), ConnectionError) for probe in probes)


async def test_failed_and_cancelled_probes_leave_no_exception_unretrieved() -> None:
    logged = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: logged.append(context["message"]))
    for cancelled in range(3):
        for turns in range(10):
            await probe_and_cancel(cancelled, turns)
    await asyncio.sleep(0)
    gc.collect()  # asyncio logs when the future is destroyed.
    assert logged == []
