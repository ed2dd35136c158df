"""A read does not wait for its next retry when the cluster gets a leader."""

import asyncio
import itertools
from types import SimpleNamespace

from kubette.etcd.member.linearizable_reads import LinearizableReads
from kubette.etcd.member.measures import Measures
from kubette.raft.messages import ReadState


async def test_a_waiting_read_is_asked_again_once_in_each_new_term():
    state = SimpleNamespace(applied_index=0, applied_term=0)
    clock = SimpleNamespace(monotonic=lambda: 0.0)
    asked = []
    reads = LinearizableReads(state, clock, Measures(clock.monotonic), 7.0, itertools.count().__next__, asked.append)

    async def apply(term):
        state.applied_index += 1
        state.applied_term = term
        reads.applied()
        await asyncio.sleep(0)
        return len(asked)

    assert await apply(1) == 0
    waiting = [reads.wait(), reads.wait()]
    assert [await apply(term) for term in (1, 2, 2, 3)] == [1, 2, 2, 3]
    reads.indexed([ReadState(state.applied_index, asked[-1])])
    assert all(read.done() for read in waiting)
    assert await apply(4) == 3
