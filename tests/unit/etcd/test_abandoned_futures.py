"""An error for a waiter that has left before it began to await is dropped, and asyncio logs nothing about it."""

import asyncio
import gc
import os
import random
from collections.abc import Callable
from types import SimpleNamespace

import pytest

from kubette.etcd.member.disk_thread import DiskThread
from kubette.etcd.member.linearizable_reads import LinearizableReads
from kubette.etcd.member.measures import Measures
from kubette.etcd.member.proposals import Proposals
from kubette.etcd_api.errors import RpcError


async def failed_disk_job() -> asyncio.Future:
    disk = DiskThread()
    future = disk.submit(os.close, -1)
    disk.shutdown()
    await asyncio.sleep(0)
    return future


async def failed_read() -> asyncio.Future:
    clock = SimpleNamespace(monotonic=lambda: 0.0)
    reads = LinearizableReads(None, clock, Measures(clock.monotonic), 1.0, lambda: 1, lambda context: None)
    future = reads.wait()
    await asyncio.sleep(0)
    clock.monotonic = lambda: 2.0
    reads.retry(has_leader=False)
    return future


async def failed_proposal() -> asyncio.Future:
    clock = SimpleNamespace(monotonic=lambda: 0.0)
    proposals = Proposals(1, None, SimpleNamespace(request_timeout_s=0.0), clock, None, lambda: False, random.Random(0))
    future = proposals._expect(1)
    proposals.expire()
    return future


@pytest.mark.parametrize("failed", [failed_disk_job, failed_read, failed_proposal])
async def test_an_error_reaches_its_waiter_and_is_not_logged_without_one(failed: Callable) -> None:
    gc.collect()
    reports = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: reports.append(context["message"]))
    assert (await failed()).done()
    gc.collect()
    assert reports == []
    with pytest.raises((OSError, RpcError)):
        await (await failed())
