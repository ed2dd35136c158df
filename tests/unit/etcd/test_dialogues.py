"""A whole member responds as the files in `dialogues` say.

tests/component/etcd/test_etcd_dialogues.py holds the real etcd 3.4 to the files in `common`. Those in `newer` are about
what came later, and about what only our etcd has.
"""

import asyncio

import pytest

from harness.etcd import dialogue


@pytest.mark.slow
@pytest.mark.parametrize("name", dialogue.names())
async def test_a_member_responds_as_in_the_dialogue(solo, name):
    for run in dialogue.read(name):
        await solo.start(*run.flags)
        await asyncio.to_thread(solo.client.play, run)
        await solo.stop()
