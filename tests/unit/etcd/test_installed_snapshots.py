"""A member that is sent the leader's state, or begins with it: who waits for it, and what the member may pass on
meanwhile.
"""

import asyncio
import random
import threading
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from kubette.etcd.member.callers import Credentials
from kubette.etcd.member.limits import Limits
from kubette.etcd.member.raft_loop import RaftLoop
from kubette.etcd.member.server import Server
from kubette.etcd.member.snapshots import ReplayingError
from kubette.etcd.services.lease import Lease
from kubette.etcd.state import v2_apply
from kubette.etcd.state.apply import MIN_DB_BYTES, empty_state
from kubette.etcd.state.auth import NEVER_OLD
from kubette.etcd.state.membership import Member
from kubette.etcd.storage import snapshotter
from kubette.etcd.storage.wal import Wal
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import RpcError
from kubette.etcd_api.metadata_pb2 import Request as V2Request
from kubette.etcd_api.raft_internal_pb2 import InternalRaftRequest
from kubette.raft.log import RaftLog
from kubette.raft.member import Options
from kubette.raft.messages import ConfState, Entry, HardState, ReadState, Snapshot
from kubette.raft.node import Node
from kubette.stdx.clock import SYSTEM_CLOCK

VOTERS = ConfState(voters=(1, 2))
THEIRS_AT = 9
WAIT_S = 30.0


def logged_in(server: Server, *names: str) -> None:
    """Give a server users who have logged in, each with his name for a password and a token."""
    for name in names:
        server.state.auth.apply("auth_user_add", pb.AuthUserAddRequest(name=name, hashedPassword="aaaa"))
    server.state.auth.enabled = True
    for name in names:
        server.state.auth.authenticate(name, name, 1, server.clock.monotonic())


@pytest.fixture
async def server(tmp_path: Path) -> AsyncIterator[Server]:
    """With a log of five entries, none of which is applied."""
    (tmp_path / "snap").mkdir()
    node = Node(
        Options(1),
        RaftLog(Snapshot(0, 0, VOTERS), [Entry(1, index) for index in range(1, 6)]),
        HardState(1, 0, 5),
        VOTERS,
        random.Random(1),
    )
    made = Server(1, 1, empty_state(min_ttl=1), tmp_path / "snap", Limits(), SYSTEM_CLOCK, 1.0)
    loop = RaftLoop(node, Wal.create(tmp_path / "wal", b""), made, lambda messages: (), 0.1)
    made.attach(loop)
    yield made
    loop.close()


def received(server: Server, prepare: Callable[[Server], None] = lambda theirs: None) -> Snapshot:
    """A snapshot of the leader's, whose database has arrived."""
    theirs = Server(2, 1, empty_state(min_ttl=1), server.snapshots.received_path(1).parent, Limits(), SYSTEM_CLOCK, 1.0)
    prepare(theirs)
    theirs.state.applied_index, theirs.state.applied_term = THEIRS_AT, 1
    image = snapshotter.capture(theirs.state, VOTERS)
    snapshotter.write_database(server.snapshots.received_path(THEIRS_AT), image)
    return image.snapshot


async def test_reads_that_wait_for_what_a_snapshot_brings_are_answered_with_it(server: Server) -> None:
    read = server.linearizable()
    await asyncio.sleep(0)
    assert server.reads._flight is not None
    server.read_states([ReadState(THEIRS_AT, server.reads._flight[0])])
    assert not read.done()
    await server.install_snapshot(received(server))
    assert read.done()


async def test_a_snapshot_takes_its_own_room(server: Server) -> None:
    server.state.high_water = 3 << 30
    await server.install_snapshot(received(server))
    assert server.state.size == server.state.size_in_use


async def test_the_members_of_the_cluster_that_a_leader_was_restored_from_are_none(server: Server) -> None:
    """A database restored by etcdctl 3.4 lists them too."""
    member = Member(1, ("http://one:2380",), "one")

    def restored(theirs: Server) -> None:
        theirs.state.membership.members = {1: member, 7: replace(member, id=7)}
        v2_apply.seed(theirs.state.v2, [member], [], "")

    await server.install_snapshot(received(server, restored))
    assert server.state.membership.members == {1: member}


async def test_tokens_outlive_a_snapshot_unless_the_password_is_another(server: Server) -> None:
    logged_in(server, "ann", "bob", "eve")

    def later(theirs: Server) -> None:
        logged_in(theirs, "ann", "bob")
        theirs.state.auth.apply(
            "auth_user_change_password", pb.AuthUserChangePasswordRequest(name="bob", hashedPassword="bbbb")
        )

    await server.install_snapshot(received(server, later))
    assert server.state.auth.caller_of("ann.1", server.clock.monotonic()).name == "ann"
    for name in ("bob", "eve"):
        with pytest.raises(RpcError, match="invalid auth token"):
            server.state.auth.caller_of(f"{name}.1", server.clock.monotonic())


async def test_no_snapshot_is_begun_while_one_is_installed(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """It would be older, and end as the database."""
    server.apply(server.node.raft.log.slice(1, 6))
    is_loading = threading.Event()
    may_load = threading.Event()
    load_database = snapshotter.load_database

    def load_when_allowed(*args: Any) -> None:
        is_loading.set()
        assert may_load.wait(WAIT_S)
        load_database(*args)

    monkeypatch.setattr(snapshotter, "load_database", load_when_allowed)
    installing = asyncio.ensure_future(server.install_snapshot(received(server)))
    assert await asyncio.to_thread(is_loading.wait, WAIT_S)
    server.snapshots.forget_log()
    may_load.set()
    assert server.snapshots._running is None
    await installing
    server.snapshots.forget_log()
    assert server.snapshots._running is not None
    await server.snapshots._running


async def test_a_member_passes_nothing_on_until_its_log_is_where_its_database_is(server: Server) -> None:
    """The configuration and the v2 store of entry 2 do not belong to a database of entry 4."""
    server.state.applied_index = 4
    entries = server.node.raft.log.slice(1, 6)
    for done in ((), entries[:2]):
        if done:
            server.apply(done)
        server.snapshots.forget_log()
        assert server.snapshots._running is None
        with pytest.raises(ReplayingError):
            server.snapshots.capture()
        assert server.snapshots.backup().snapshot.index == 4, "who wants the data alone gets it"
    server.apply(entries[2:4])
    assert server.snapshots.capture().snapshot.index == 4


async def test_a_call_waits_for_the_entry_that_made_its_token(server: Server) -> None:
    """It was made at another member, which is ahead: this one may not even have heard of the entry."""
    server.state.auth.enabled = True
    server.apply(server.node.raft.log.slice(1, 3))

    async def read(applied: int) -> None:
        await asyncio.sleep(0)
        assert server.reads._flight is not None
        server.read_states([ReadState(applied, server.reads._flight[0])])
        server.apply(server.node.raft.log.slice(server.applied_index + 1, applied + 1))
        await asyncio.sleep(0)

    credentials = Credentials("Bearer new.9")
    for applied in (3, 4):
        waits = server.callers.identify(credentials)
        assert waits is not None
        await read(applied)
        assert waits.done()
        assert server.callers.identify(credentials) is None, "whoever is up to date and does not know it never will"
        assert server.callers.identify(Credentials("old.2")) is None
        credentials = Credentials("new.3")  # the entry behind that one is meant by members of etcd 3.5


async def test_without_credentials_a_call_is_nobodys(server: Server) -> None:
    logged_in(server, "ann")
    server.callers.identify(Credentials("ann.1"))
    server.callers.check_authenticated()
    server.callers.identify(Credentials())
    assert server.callers.current() is None
    with pytest.raises(RpcError, match="user name is empty"):
        server.callers.check_authenticated()


async def test_what_a_member_asks_for_itself_is_of_no_auth_revision_that_gets_old(server: Server) -> None:
    """Users may change on its way through the log, and releases differ in whether it is refused then."""
    server.state.auth.enabled = True
    server.proposals.propose(9, b"", as_root=True)
    header = InternalRaftRequest.FromString(server.raft._proposals[0][1]).header
    assert (header.username, header.auth_revision) == ("root", NEVER_OLD)


async def test_leases_need_room_too(server: Server) -> None:
    """Or leases without a key could fill the memory of all members."""
    server.proposals._limits = replace(server.limits, quota_bytes=MIN_DB_BYTES)
    for lease in range(1, 1 + MIN_DB_BYTES // 64):
        server.state.lessor.grant(lease, 60, 0.0)

    async def forward(path: str, body: bytes) -> bytes:
        return b""

    grant = pb.LeaseGrantRequest(TTL=60).SerializeToString()
    Lease(server, forward).grant(grant)
    server.state.lessor.grant(MIN_DB_BYTES, 60, 0.0)
    with pytest.raises(RpcError, match="database space exceeded"):
        Lease(server, forward).grant(grant)


async def test_times_to_live_are_told_right_of_what_is_replayed(server: Server) -> None:
    server.state.applied_index = 1
    expiration = int((server.clock.wall() + 100) * 1e9)
    request = InternalRaftRequest(v2=V2Request(Method="PUT", Path="/1/a", Val="1", Expiration=expiration))
    server.apply([Entry(1, 1, request.SerializeToString())])
    assert server.state.v2._history[-1].node["ttl"] in (99, 100, 101)
