"""The loop that drives Raft: what reaches the leader, and what waits for the disk and what does not."""

import asyncio
import contextlib
import random
import threading
from collections.abc import AsyncIterator, Sequence
from pathlib import Path
from types import SimpleNamespace

import pytest

from kubette.etcd.member import linearizable_reads
from kubette.etcd.member.callers import Credentials
from kubette.etcd.member.limits import Limits
from kubette.etcd.member.proposals import MAX_GAP, MAX_QUEUED_BYTES
from kubette.etcd.member.raft_loop import RaftLoop
from kubette.etcd.member.server import Server
from kubette.etcd.state.apply import empty_state
from kubette.etcd.storage.disk import SystemDisk
from kubette.etcd.storage.wal import Wal
from kubette.etcd_api.errors import Code, RpcError
from kubette.etcd_api.raft_internal_pb2 import InternalRaftRequest
from kubette.raft.log import RaftLog
from kubette.raft.member import Options, Role
from kubette.raft.messages import ConfState, Entry, EntryType, HardState, Message, MessageType, ReadState, Snapshot
from kubette.raft.node import Node
from kubette.stdx.clock import SYSTEM_CLOCK

LEADER = 2


class Machine:
    """Waits for everything; remembers what was handed to a leader."""

    def __init__(self) -> None:
        self.handed: list[int] = []
        self.applied: asyncio.Queue[bytes] = asyncio.Queue()

    def apply(self, entries: Sequence[Entry]) -> None:
        for entry in entries:
            if entry.data:
                self.applied.put_nowait(entry.data)

    async def install_snapshot(self, snapshot: Snapshot) -> None: ...

    def leader_changed(self, lead: int, is_leader: bool) -> None: ...

    def read_states(self, states: Sequence[ReadState]) -> None: ...

    def is_waiting(self, request_id: int) -> bool:
        return True

    def proposed(self, request_ids: Sequence[int], term: int) -> None:
        self.handed += request_ids


async def test_a_proposal_waits_until_there_is_a_way_to_the_leader(tmp_path: Path) -> None:
    """The name of a joining member would else be lost, and the member be "unstarted" until a timeout."""
    node = Node(Options(1), RaftLog(), HardState(1, 0, 0), ConfState(voters=(1, LEADER)), random.Random(1))
    node.step(Message(MessageType.HEARTBEAT, to=1, from_=LEADER, term=1))
    node.take_immediate()
    machine, is_connected, sent = Machine(), False, list[Message]()

    def send(messages: Sequence[Message]) -> Sequence[Message]:
        if not is_connected:
            return messages
        sent.extend(messages)
        return ()

    loop = RaftLoop(node, Wal.create(tmp_path / "wal", b""), machine, send, 0.1)
    loop.propose(7, b"name")
    loop._propose_batch()
    assert (machine.handed, loop.queued) == ([], 1)
    is_connected, loop._held = True, False  # as a tick does
    loop._propose_batch()
    assert (machine.handed, loop.queued) == ([7], 0)
    proposals = [message for message in sent if message.type is MessageType.PROP]
    assert [[entry.data for entry in message.entries] for message in proposals] == [[b"name"]]
    loop.close()


async def test_a_deposed_leader_revokes_no_lease_by_way_of_its_successor(tmp_path: Path) -> None:
    """The successor has extended the lease, and may have renewed it; it alone can tell when it is over."""
    state, now = empty_state(min_ttl=1), SYSTEM_CLOCK.monotonic()
    server = Server(1, 1, state, tmp_path, Limits(), SYSTEM_CLOCK, election_s=1.0)
    node = Node(Options(1), RaftLog(), HardState(1, 0, 0), ConfState(voters=(1, LEADER)), random.Random(1))
    sent: list[Message] = []

    def send(messages: Sequence[Message]) -> Sequence[Message]:
        sent.extend(messages)
        return ()

    loop = RaftLoop(node, Wal.create(tmp_path / "wal", b""), server, send, 0.1)
    server.attach(loop)
    node.campaign()
    for kind in (MessageType.PRE_VOTE_RESP, MessageType.VOTE_RESP):
        await loop._carry_out()
        node.step(Message(kind, to=1, from_=LEADER, term=2))
    await loop._carry_out()
    assert server.is_leader
    state.lessor.grant(7, 5, now - 60)
    revoking = asyncio.create_task(server.leases.revoke_expired())
    await asyncio.sleep(0)
    assert loop.queued == 1
    # Before the loop comes to it, another one leads.
    node.step(Message(MessageType.HEARTBEAT, to=1, from_=LEADER, term=3))
    loop._propose_batch()
    revoking.cancel()
    assert loop.queued == 0
    proposed = [
        InternalRaftRequest.FromString(entry.data)
        for message in sent
        if message.type is MessageType.PROP
        for entry in message.entries
    ]
    assert proposed == []
    # What a client has asked for is passed on.
    loop._held = False
    server.proposals.propose(9, b"\x08\x07")
    loop._propose_batch()
    (forwarded,) = [
        InternalRaftRequest.FromString(message.entries[0].data) for message in sent if message.type is MessageType.PROP
    ]
    assert forwarded.lease_revoke.ID == 7
    loop.close()


class HeldDisk(SystemDisk):
    """A sync waits until it is let go."""

    def __init__(self) -> None:
        # the first belongs to the log's creation
        self.waiting, self.let_go = threading.Semaphore(0), threading.Semaphore(1)

    def sync_data(self, fd: int) -> None:
        self.waiting.release()
        assert self.let_go.acquire(timeout=30)
        super().sync_data(fd)

    async def syncing(self) -> None:
        assert await asyncio.to_thread(self.waiting.acquire, timeout=30)


@contextlib.asynccontextmanager
async def leading_alone(tmp_path: Path) -> AsyncIterator[tuple[HeldDisk, Machine, RaftLoop]]:
    """A loop that has just become the leader, with nothing on its way to the disk."""
    disk, machine = HeldDisk(), Machine()
    node = Node(Options(1), RaftLog(), HardState(1, 0, 0), ConfState(voters=(1,)), random.Random(1))
    loop = RaftLoop(node, Wal.create(tmp_path / "wal", b"", disk=disk), machine, lambda messages: (), 0.1)
    await disk.syncing()
    running = asyncio.create_task(loop.run())
    loop.begin(0)
    for _ in range(2):  # the vote for itself, and the first entry of the term
        await disk.syncing()
        disk.let_go.release()
    try:
        yield disk, machine, loop
    finally:
        running.cancel()
        disk.let_go.release()
        await asyncio.gather(running, return_exceptions=True)
        loop.close()


async def test_a_sync_is_timed_although_the_event_loops_clock_stands_still(tmp_path: Path, monkeypatch) -> None:
    """uvloop's clock does so while the loop waits."""
    node = Node(Options(1), RaftLog(), HardState(1, 0, 0), ConfState(voters=(1,)), random.Random(1))
    loop = RaftLoop(node, Wal.create(tmp_path / "wal", b""), Machine(), lambda messages: (), 0.1)
    with contextlib.closing(loop):
        with monkeypatch.context() as patch:
            patch.setattr(asyncio.get_running_loop(), "time", lambda: 0.0)
            syncing = loop._sync()
        _, sync_s = await syncing
    assert sync_s > 0


async def test_what_is_durable_is_applied_while_the_next_batch_is_being_synced(tmp_path: Path) -> None:
    async with leading_alone(tmp_path) as (disk, machine, loop):
        loop.propose(1, b"first")
        await disk.syncing()
        loop.propose(2, b"second")
        assert machine.applied.empty()
        disk.let_go.release()
        await disk.syncing()  # the second one's
        assert await asyncio.wait_for(machine.applied.get(), 30) == b"first"
        await asyncio.sleep(0)
        assert machine.applied.empty()
        disk.let_go.release()
        assert await asyncio.wait_for(machine.applied.get(), 30) == b"second"


async def test_a_change_of_the_configuration_is_told_when_the_next_one_can_be_made(tmp_path: Path) -> None:
    async with leading_alone(tmp_path) as (disk, machine, loop):
        loop.propose(1, b"before")
        await disk.syncing()
        loop.node.propose_conf_change(b"change", EntryType.CONF_CHANGE)
        loop.propose(2, b"after")
        disk.let_go.release()
        await disk.syncing()  # the change's, and what came after it
        loop.propose(3, b"last")
        disk.let_go.release()
        await disk.syncing()
        assert await asyncio.wait_for(machine.applied.get(), 30) == b"before"
        await asyncio.sleep(0)
        assert machine.applied.empty(), "the change is durable, but the next one would be refused"
        disk.let_go.release()
        assert await asyncio.wait_for(machine.applied.get(), 30) == b"change"
        loop.node.propose_conf_change(b"next", EntryType.CONF_CHANGE)
        last = loop.node.raft.log.last_index
        assert loop.node.raft.log.slice(last, last + 1)[0].type is EntryType.CONF_CHANGE


async def test_snapshots_and_a_failed_disk_are_looked_at_under_load(tmp_path: Path) -> None:
    class Busy(Machine):
        """There is always something more to propose."""

        def apply(self, entries: Sequence[Entry]) -> None:
            super().apply(entries)
            loop.propose(1, b"more")

    machine, voters = Busy(), ConfState(voters=(1,))
    node = Node(Options(1), RaftLog(), HardState(1, 0, 0), voters, random.Random(1))
    loop = RaftLoop(node, Wal.create(tmp_path / "wal", b""), machine, lambda messages: (), 0.1)
    running = asyncio.create_task(loop.run())
    loop.begin(0)
    for _ in range(3):
        await asyncio.wait_for(machine.applied.get(), 30)
    purged = asyncio.Event()
    here = asyncio.get_running_loop()
    loop.snapshot_saved(Snapshot(2, 2, voters), 2, lambda: here.call_soon_threadsafe(purged.set) and None)
    await asyncio.wait_for(purged.wait(), 30)
    assert node.raft.log.offset == 2
    loop.fail(OSError("the disk"))
    with pytest.raises(OSError, match="the disk"):
        await asyncio.wait_for(running, 30)
    loop.close()


async def test_a_leader_whose_disk_hangs_makes_room_for_another(tmp_path: Path) -> None:
    disk = HeldDisk()
    options = Options(1, check_quorum=False)
    node = Node(options, RaftLog(), HardState(1, 0, 0), ConfState(voters=(1, LEADER)), random.Random(1))
    loop = RaftLoop(node, Wal.create(tmp_path / "wal", b"", disk=disk), Machine(), lambda messages: (), 0.1)
    disk.let_go.release(2)
    node.campaign()
    for kind in (MessageType.PRE_VOTE_RESP, MessageType.VOTE_RESP):
        await loop._carry_out()
        node.step(Message(kind, to=1, from_=LEADER, term=2))
    await loop._carry_out()
    for _ in range(3 * options.election_ticks):
        loop._watch_disk()
    assert node.raft.role is Role.LEADER, "nothing is being written"
    node.propose([b"x"])
    writing = asyncio.create_task(loop._carry_out())
    await asyncio.sleep(0)
    for _ in range(2 * options.election_ticks):
        loop._watch_disk()
    assert node.raft.role is Role.LEADER
    loop._watch_disk()
    assert (node.raft.role, node.raft.lead, node.raft.term) == (Role.FOLLOWER, 0, 2)
    disk.let_go.release()
    await writing
    loop.close()


async def test_requests_that_have_timed_out_wait_for_no_leader(tmp_path: Path) -> None:
    server = Server(1, 1, empty_state(min_ttl=1), tmp_path, Limits(request_timeout_s=0.0), SYSTEM_CLOCK, election_s=1.0)
    node = Node(Options(1), RaftLog(), HardState(1, 0, 0), ConfState(voters=(1, LEADER)), random.Random(1))
    loop = RaftLoop(node, Wal.create(tmp_path / "wal", b""), server, lambda messages: (), 0.1)
    server.attach(loop)
    late = server.proposals.propose(4, b"")
    server.proposals.expire()
    assert late.exception() is not None
    server.proposals.propose(4, b"")
    loop._propose_batch()
    assert loop.queued == 1
    server.proposals.expire()
    loop._propose_batch()
    assert (loop.queued, loop.queued_bytes) == (0, 0)
    loop.close()


async def test_requests_that_wait_for_a_leader_are_bounded_by_their_bytes(tmp_path: Path) -> None:
    state = empty_state(min_ttl=1)
    server = Server(1, 1, state, tmp_path, Limits(), SYSTEM_CLOCK, election_s=1.0)
    node = Node(Options(1), RaftLog(), HardState(1, 0, 0), ConfState(voters=(1, LEADER)), random.Random(1))
    loop = RaftLoop(node, Wal.create(tmp_path / "wal", b""), server, lambda messages: (), 0.1)
    server.attach(loop)
    body = bytes(1 << 20)

    def fill() -> None:
        while loop.queued_bytes <= 2 * MAX_QUEUED_BYTES:
            server.proposals.propose(4, body)

    with pytest.raises(RpcError, match="too many requests"):
        fill()
    assert MAX_QUEUED_BYTES < loop.queued_bytes < MAX_QUEUED_BYTES + 2 * len(body)
    # There is one: they leave, and others are taken.
    node.step(Message(MessageType.HEARTBEAT, to=1, from_=LEADER, term=2))
    while loop.queued:
        loop._propose_batch()
    assert loop.queued_bytes == 0
    server.proposals.propose(4, body)
    loop.close()


async def test_requests_are_refused_while_too_many_wait_to_be_applied(tmp_path: Path) -> None:
    """5000, whether they are committed or still to be proposed."""
    server = Server(1, 1, empty_state(min_ttl=1), tmp_path, Limits(), SYSTEM_CLOCK, election_s=1.0)
    node = Node(Options(1), RaftLog(), HardState(1, 0, 0), ConfState(voters=(1, LEADER)), random.Random(1))
    loop = RaftLoop(node, Wal.create(tmp_path / "wal", b""), server, lambda messages: (), 0.1)
    server.attach(loop)
    for _ in range(MAX_GAP + 1):
        server.proposals.propose(4, b"")
    with pytest.raises(RpcError, match="etcdserver: too many requests") as caught:
        server.proposals.propose(4, b"")
    assert caught.value.code is Code.RESOURCE_EXHAUSTED
    loop._proposals.clear()
    server.proposals.propose(4, b"")
    node.raft.log.committed = MAX_GAP + 1
    with pytest.raises(RpcError, match="etcdserver: too many requests"):
        server.proposals.propose(4, b"")
    server.state.applied_index = 1
    server.proposals.propose(4, b"")
    loop.close()


async def test_the_answer_to_where_a_read_may_begin_may_take_longer_than_the_next_question(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As between continents. Who has come after the first question needs another answer."""
    monkeypatch.setattr(linearizable_reads, "RETRY_S", -1.0)
    server = Server(1, 1, empty_state(min_ttl=1), tmp_path, Limits(), SYSTEM_CLOCK, election_s=1.0)
    node = Node(Options(1), RaftLog(), HardState(1, 0, 0), ConfState(voters=(1, LEADER)), random.Random(1))
    sent: list[Message] = []
    loop = RaftLoop(node, Wal.create(tmp_path / "wal", b""), server, lambda messages: sent.extend(messages) or (), 0.1)  # type: ignore[func-returns-value]
    server.attach(loop)
    loop.step([Message(MessageType.HEARTBEAT, to=1, from_=LEADER, term=2)])
    first = server.linearizable()
    await asyncio.sleep(0)
    asked = [message.context for message in sent if message.type is MessageType.READ_INDEX]
    second = server.linearizable()
    server.reads.retry(has_leader=True)
    loop.step([Message(MessageType.READ_INDEX_RESP, to=1, from_=LEADER, term=2, context=context) for context in asked])
    assert (first.done(), second.done()) == (True, False)
    await asyncio.sleep(0)
    loop.step([Message(MessageType.READ_INDEX_RESP, to=1, from_=LEADER, term=2, context=sent[-1].context)])
    assert second.done()
    loop.close()


async def test_reads_that_share_an_index_keep_their_own_callers_and_errors(tmp_path: Path) -> None:
    server = Server(1, 1, empty_state(min_ttl=1), tmp_path, Limits(), SYSTEM_CLOCK, election_s=1.0)
    server.state.auth.enabled = True
    asked: list[bytes] = []
    server.attach(SimpleNamespace(node=None, read_index=asked.append))
    served = []

    def read() -> str:
        served.append(server.callers.current().name)
        return served[-1]

    reads = []
    for credentials in (Credentials("", "a"), Credentials("forged"), Credentials("", "left"), Credentials("", "b")):
        server.callers._credentials.set(credentials)
        reads.append(server.reads.run(read))
    await asyncio.sleep(0)
    reads[2].cancel()
    server.read_states([ReadState(0, *asked)])
    assert (reads[0].result(), reads[3].result()) == ("a", "b")
    assert "invalid auth token" in reads[1].exception().message
    assert served == ["a", "b"]
