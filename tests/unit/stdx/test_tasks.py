"""No failure of a task goes unseen."""

import asyncio

import pytest

from kubette.stdx.tasks import Scope, shielded, together


async def fail():
    raise ValueError("broken")


async def beside_a_failure(scope, body):
    async with scope:
        scope.start(fail())
        await body()


@pytest.mark.parametrize("waits", [True, False])
async def test_a_failure_ends_the_block_and_the_other_tasks_whether_somebody_waits_or_not(waits):
    scope = Scope()
    other = scope.start(asyncio.Event().wait())
    with pytest.raises(ValueError, match="broken"):
        await beside_a_failure(scope, scope.wait if waits else asyncio.Event().wait)
    assert other.cancelled()
    assert not asyncio.current_task().cancelling()


async def test_a_failure_passes_through_inner_scopes_and_timeouts():
    async def inner():
        async with asyncio.timeout(600), Scope() as scope:
            await scope.wait()

    with pytest.raises(ValueError, match="broken"):
        await beside_a_failure(Scope(), inner)


async def test_who_is_cancelled_at_the_moment_of_a_failure_stays_cancelled():
    async def both():
        owner.cancel()
        await fail()

    async def body():
        async with Scope() as scope:
            scope.start(both())
            await asyncio.Event().wait()

    owner = asyncio.create_task(body())
    await asyncio.wait([owner])
    assert owner.cancelled()


async def test_independent_tasks_are_reported_one_by_one():
    seen = []
    async with Scope(seen.append) as scope:
        await asyncio.wait([scope.start(fail()), scope.start(fail())])
    assert [str(error) for error in seen] == ["broken", "broken"]


async def test_together_lets_all_end_and_raises_the_first_failure_as_itself():
    failed, ended = asyncio.Event(), []

    async def fail():
        failed.set()
        raise KeyError("first")

    async def outlast():
        await failed.wait()
        await asyncio.sleep(0)
        ended.append(True)

    with pytest.raises(KeyError, match="first"):
        await together([outlast(), fail()])
    assert ended


async def test_a_shielded_task_outlives_its_waiter_and_only_its_owner_learns_of_its_failure():
    logged = []
    reported = []
    asyncio.get_running_loop().set_exception_handler(lambda loop, context: logged.append(context))
    released = asyncio.Event()

    async def fail_later():
        await released.wait()
        await fail()

    async with Scope(reported.append) as scope:
        task = scope.start(fail_later())
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0):
                await shielded(task)
        released.set()
        with pytest.raises(ValueError, match="broken"):
            await shielded(task)
    assert reported == [task.exception()]
    assert logged == []
