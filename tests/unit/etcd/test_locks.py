"""Locks and elections: whose turn it is, whose lease ends meanwhile, and what an observer is told."""

import asyncio
import random
from collections.abc import AsyncIterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from kubette.etcd.member.limits import Limits
from kubette.etcd.member.raft_loop import RaftLoop
from kubette.etcd.member.server import Server
from kubette.etcd.services.election import Election
from kubette.etcd.services.kv import KV
from kubette.etcd.services.lease import GRANT, Lease
from kubette.etcd.services.lock import Lock
from kubette.etcd.services.session import Sessions
from kubette.etcd.state.apply import empty_state
from kubette.etcd.storage.wal import Wal
from kubette.etcd_api import errors, rpc_pb2, v3election_pb2, v3lock_pb2
from kubette.etcd_api.errors import RpcError
from kubette.raft.log import RaftLog
from kubette.raft.member import Options
from kubette.raft.messages import ConfState, HardState, Snapshot
from kubette.raft.node import Node
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

HOLDER, WAITER = 1, 2  # leases


class Member:
    """A cluster of one, and its services."""

    def __init__(self, directory: Path, scope: Scope) -> None:
        alone = ConfState(voters=(1,))
        node = Node(Options(1), RaftLog(Snapshot(0, 0, alone)), HardState(), alone, random.Random(1))
        self.clock = SimpleNamespace(monotonic=SYSTEM_CLOCK.monotonic, wall=SYSTEM_CLOCK.wall)
        self.server = server = Server(1, 1, empty_state(min_ttl=1), directory, Limits(), self.clock, 0.0)
        self.loop = RaftLoop(node, Wal.create(directory / "wal", b""), server, lambda messages: (), 0.1)
        server.attach(self.loop)
        self.kv, lease = KV(server), Lease(server, self._forward)
        sessions = Sessions(server, self.kv, lease)
        self.lock, self.election = Lock(sessions), Election(server, sessions)
        for part in (self.loop.run(), server.leases.revoke_expired(), server.feed_watchers()):
            scope.start(part)
        self.loop.begin(0)

    @staticmethod
    async def _forward(path: str, body: bytes) -> bytes:
        raise AssertionError("this member leads")

    async def grant(self, lease: int, ttl: int) -> None:
        await self.server.proposals.propose(GRANT, rpc_pb2.LeaseGrantRequest(ID=lease, TTL=ttl).SerializeToString())

    async def take(self, lease: int) -> v3lock_pb2.LockResponse:
        return v3lock_pb2.LockResponse.FromString(
            await self.lock.lock(v3lock_pb2.LockRequest(name=b"n", lease=lease).SerializeToString())
        )

    async def wait(self, lease: int, ttl: int = 600) -> "asyncio.Task[v3lock_pb2.LockResponse]":
        """Behind the holder."""
        await self.grant(lease, ttl)
        waiting = asyncio.ensure_future(self.take(lease))
        while not self.server.state.hub:  # noqa: ASYNC110  # it watches, and tells nobody
            await asyncio.sleep(0)
        return waiting


@pytest.fixture
async def member(tmp_path: Path) -> AsyncIterator[Member]:
    async with Scope() as scope:
        made = Member(tmp_path, scope)
        await made.grant(HOLDER, 600)
        yield made
    made.loop.close()


async def test_who_waits_for_a_lock_keeps_the_own_lease_alive(member: Member) -> None:
    """Or loses it, and the place with it: the server renews it for nobody."""
    key = (await member.take(HOLDER)).key
    # The clock stands still meanwhile, or on a busy computer the lease could end before its owner waits.
    now = member.clock.monotonic()
    member.clock.monotonic = lambda: now
    waiting = await member.wait(WAITER, ttl=1)
    member.clock.monotonic = SYSTEM_CLOCK.monotonic
    async with asyncio.timeout(30):
        while WAITER in member.server.state.lessor.leases:  # noqa: ASYNC110
            await asyncio.sleep(0.05)
    assert not waiting.done()
    await member.lock.unlock(v3lock_pb2.UnlockRequest(key=key).SerializeToString())
    with pytest.raises(RpcError, match="session is expired"):
        await waiting


async def test_who_asks_again_for_a_lock_does_not_lose_it(member: Member, monkeypatch: pytest.MonkeyPatch) -> None:
    """Neither where it is held, nor where it is waited for by another call."""
    await member.take(HOLDER)
    waiting = await member.wait(WAITER)

    def no_leader(body: bytes) -> bytes:
        raise errors.error(errors.TIMEOUT_LEADER_FAIL)

    with monkeypatch.context() as patch:
        patch.setattr(member.kv, "range", no_leader)
        await member.take(HOLDER)
        with pytest.raises(RpcError, match="previous leader failure"):
            await member.take(WAITER)
    await member.server.proposals.propose(9, rpc_pb2.LeaseRevokeRequest(ID=HOLDER).SerializeToString())
    assert (await waiting).key == b"n/%x" % WAITER


async def test_who_stops_waiting_leaves_the_line(member: Member) -> None:
    await member.take(HOLDER)
    (await member.wait(WAITER)).cancel()
    async with asyncio.timeout(30):
        while member.server.state.store.live_record(b"n/%x" % WAITER) is not None:  # noqa: ASYNC110
            await asyncio.sleep(0.01)


async def test_who_leaves_while_still_joining_leaves_the_line(member: Member) -> None:
    """The log has the key already: nobody behind it may wait for one that is not there."""
    await member.take(HOLDER)
    await member.grant(WAITER, 600)
    joining = asyncio.ensure_future(member.take(WAITER))
    await asyncio.sleep(0)
    joining.cancel()
    await member.grant(3, 600)  # behind the key
    async with asyncio.timeout(30):
        while member.server.state.store.live_record(b"n/%x" % WAITER) is not None:  # noqa: ASYNC110
            await asyncio.sleep(0.01)


async def two_places(
    member: Member,
) -> "tuple[asyncio.Future[v3lock_pb2.LockResponse], asyncio.Future[v3lock_pb2.LockResponse]]":
    """Two calls of one client that wait: the key of the first went, and the second has put it again."""
    first = await member.wait(WAITER)
    await member.lock.unlock(v3lock_pb2.UnlockRequest(key=b"n/%x" % WAITER).SerializeToString())
    second = asyncio.ensure_future(member.take(WAITER))
    while member.server.state.store.live_record(b"n/%x" % WAITER) is None:  # noqa: ASYNC110
        await asyncio.sleep(0)
    return first, second


async def test_who_lost_the_place_leaves_the_new_one_alone(member: Member) -> None:
    held = (await member.take(HOLDER)).key
    first, second = await two_places(member)
    await member.lock.unlock(v3lock_pb2.UnlockRequest(key=held).SerializeToString())
    with pytest.raises(RpcError, match="session is expired"):
        await first
    key = (await second).key
    await member.grant(3, 600)  # behind whatever was done with the key
    assert member.server.state.store.live_record(key) is not None


async def test_who_stops_waiting_leaves_a_new_place_alone(member: Member) -> None:
    held = (await member.take(HOLDER)).key
    first, second = await two_places(member)
    first.cancel()
    await member.grant(3, 600)  # behind whatever is done with the key
    await member.lock.unlock(v3lock_pb2.UnlockRequest(key=held).SerializeToString())
    assert (await second).key == b"n/%x" % WAITER


async def test_refused_reads_have_no_code_either(member: Member, monkeypatch: pytest.MonkeyPatch) -> None:
    """As with upstream, whose services are clients of their own."""

    def refused(body: bytes) -> bytes:
        raise errors.error(errors.USER_EMPTY)

    monkeypatch.setattr(member.kv, "range", refused)
    with pytest.raises(RpcError, match="user name is empty") as raised:
        await member.election.leader(v3election_pb2.LeaderRequest(name=b"n").SerializeToString())
    assert raised.value.code is errors.Code.UNKNOWN


async def test_an_observer_hears_of_leaders_also_after_a_snapshot_that_leaves_some_out(member: Member) -> None:
    heard: asyncio.Queue[bytes] = asyncio.Queue()

    async def answer(result: Any = None) -> Any:
        return result

    call: Any = SimpleNamespace(
        receive=lambda: answer(v3election_pb2.LeaderRequest(name=b"n").SerializeToString()),
        send=lambda body: heard.put_nowait(v3election_pb2.LeaderResponse.FromString(body).kv.value),
        wait_drained=answer,
    )
    observing = asyncio.ensure_future(member.election.observe(call))

    def campaign(value: bytes) -> Any:
        return member.election.campaign(
            v3election_pb2.CampaignRequest(name=b"n", lease=HOLDER, value=value).SerializeToString()
        )

    async with asyncio.timeout(30):
        await campaign(b"first")
        assert await heard.get() == b"first"
        # The leader's state, which this member is sent, is ahead and compacted.
        state = member.server.state
        store = empty_state(min_ttl=1).store
        for value in range(20):
            transaction = store.begin()
            transaction.put(b"n/1", b"%d" % value, HOLDER)
            transaction.end()
        store.compact(15)
        state.store = store
        state.hub.replace_store(store)
        member.server.sync_watchers.set()
        assert await heard.get() == b"19"
        await campaign(b"last")
        assert await heard.get() == b"last"
    observing.cancel()
