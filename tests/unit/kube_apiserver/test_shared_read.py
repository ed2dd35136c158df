"""Callers share a read of etcd's revision, but never one that began before their call."""

import asyncio

import pytest

from kubette.kube_apiserver.storage.shared_read import SharedRead


class Etcd:
    """Keeps each read waiting until the test responds to it."""

    def __init__(self):
        self.reads = asyncio.Queue()
        self.shared = SharedRead(self._read)

    async def _read(self):
        response = asyncio.get_running_loop().create_future()
        self.reads.put_nowait(response)
        return await response

    async def callers(self, count):
        tasks = [asyncio.create_task(self.shared.result()) for _ in range(count)]
        await asyncio.sleep(0)
        return tasks

    async def next_read(self):
        return await asyncio.wait_for(self.reads.get(), 10)


async def test_callers_that_come_during_a_read_share_the_next_one():
    etcd = Etcd()
    early = await etcd.callers(4)
    (await etcd.next_read()).set_result(1)
    second = await etcd.next_read()
    late = await etcd.callers(2)
    second.set_result(2)
    (await etcd.next_read()).set_result(3)
    assert await asyncio.gather(*early, *late) == [1, 2, 2, 2, 3, 3]
    assert etcd.reads.empty()


async def test_an_error_reaches_only_the_callers_of_that_read():
    etcd = Etcd()
    first, *failing = await etcd.callers(3)
    (await etcd.next_read()).set_result(1)
    second = await etcd.next_read()
    (late,) = await etcd.callers(1)
    error = OSError("no leader")
    second.set_exception(error)
    (await etcd.next_read()).set_result(3)
    assert await asyncio.gather(first, *failing, late, return_exceptions=True) == [1, error, error, 3]


@pytest.mark.parametrize("iterations", range(4))
@pytest.mark.parametrize("cancelled", [(0,), (1,), (0, 1)])
async def test_the_others_get_a_result_whenever_a_caller_is_cancelled(cancelled, iterations):
    etcd = Etcd()
    first, *waiting = await etcd.callers(5)
    (await etcd.next_read()).set_result(1)
    for _ in range(iterations):  # The next reader is first waiting, then has been told to read, and then reads.
        await asyncio.sleep(0)
    for index in cancelled:
        waiting[index].cancel()
    while (read := await etcd.next_read()).cancelled():
        pass
    read.set_result(2)
    assert await asyncio.gather(first, *waiting[2:]) == [1, 2, 2]
    (later,) = await etcd.callers(1)
    (await etcd.next_read()).set_result(3)
    assert await later == 3
