"""A wait returns what it has waited for, and otherwise fails by itself."""

import asyncio

import pytest

from harness.processes.eventually import eventually, eventually_async


async def in_a_thread(*arguments, **options):
    return await asyncio.to_thread(eventually, *arguments, **options)


both_waits = pytest.mark.parametrize("wait", [in_a_thread, eventually_async])


@both_waits
async def test_a_wait_returns_the_first_result_that_satisfies_it(wait):
    statuses = iter([{}, {"ready": 1}, {"ready": 2}, {"ready": 3}])
    assert await wait(lambda: next(statuses)["ready"], lambda count: count > 1) == 2


@both_waits
async def test_a_wait_fails_at_its_timeout_and_shows_the_last_result(wait):
    with pytest.raises(AssertionError, match="last seen: Pending"):
        await wait(lambda: "Pending", lambda phase: phase == "Running", timeout_s=0)


@both_waits
async def test_a_mistake_in_the_test_ends_the_wait_at_once(wait):
    with pytest.raises(TypeError):
        await wait(lambda: len(None))


async def test_a_look_that_hangs_fails_the_wait():
    with pytest.raises(AssertionError, match="last seen: no result"):
        await eventually_async(asyncio.Event().wait, timeout_s=0)
