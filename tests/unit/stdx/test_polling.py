"""The one helper for loops that try again."""

import asyncio

import pytest

from kubette.stdx import polling
from kubette.stdx.backoff import Backoff


@pytest.mark.looptime
@pytest.mark.parametrize(
    ("limits", "times"),
    [
        ({"timeout_s": 0}, [0]),
        ({"timeout_s": 5, "pause": 2}, [0, 2, 4, 6]),
        ({"pause": Backoff(1, 3), "count_max": 4}, [0, 1, 3, 6]),
    ],
)
async def test_turns_end_at_their_limit_without_a_last_pause(limits, times):
    now = asyncio.get_running_loop().time
    began = now()
    assert [round(now() - began) async for _ in polling.Attempts(**limits)] == times
    assert round(now() - began) == times[-1]


def test_a_wait_returns_the_first_true_result_or_the_last_false_one():
    assert polling.wait_for(iter([None, "", "there", "later"]).__next__, 60) == "there"
    assert polling.wait_for(list, 0.01) == []
