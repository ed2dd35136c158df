"""A member's side of the peer port: whom it tells what by which way, and what it makes of others' answers."""

import asyncio
import os
import random
import socket
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import pytest

from kubette.etcd.member import departure
from kubette.etcd.member.limits import Limits
from kubette.etcd.member.raft_loop import RaftLoop
from kubette.etcd.member.server import Server
from kubette.etcd.peers import peer_http, peer_snapshots, transport
from kubette.etcd.peers.snapshot_transfer import Arrivals
from kubette.etcd.peers.transport import PIPELINE_PATH, Transport
from kubette.etcd.peers.version_monitor import VersionMonitor
from kubette.etcd.serving import tcp
from kubette.etcd.serving.http1 import ClientReader, Request
from kubette.etcd.state.apply import empty_state
from kubette.etcd.state.membership import Member
from kubette.etcd.storage import raft_codec
from kubette.etcd.storage.wal import Wal
from kubette.etcd_api.errors import RpcError
from kubette.raft.log import RaftLog
from kubette.raft.member import Options
from kubette.raft.messages import ConfState, Entry, HardState, Message, MessageType, Snapshot
from kubette.raft.node import Node
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope

CLUSTER, OWN, OTHER, STRANGER = 9, 1, 2, 3
VERSION = "3.6.0"
HEARTBEAT = Message(MessageType.HEARTBEAT, OTHER, OWN, 1)
TAKEN, NOT_FOUND, GONE = (f"HTTP/1.1 {status} x\r\nContent-Length: 0\r\n\r\n".encode() for status in (204, 404, 410))

NO_CHUNKS = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nnonsense\r\n"


class Other:
    """Another member's peer port: answers what it is told to, and keeps the messages that are posted to it."""

    def __init__(self) -> None:
        # upstream's, for one that it does not know
        self.answers: Callable[[str], bytes] = lambda path: TAKEN if path == PIPELINE_PATH else NOT_FOUND
        self.posted: asyncio.Queue[Message] = asyncio.Queue()
        self.url = ""

    async def answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            head = (await reader.readuntil(b"\r\n\r\n")).decode()
        except asyncio.IncompleteReadError:  # The test ended while the transport was connecting.
            writer.close()
            return
        path = head.split(" ")[1]
        length = int(head.partition("Content-Length: ")[2].partition("\r\n")[0] or 0)
        body = await reader.readexactly(length)
        if path == PIPELINE_PATH:
            self.posted.put_nowait(raft_codec.message_from(body))
        writer.write(self.answers(path))
        writer.close()


@pytest.fixture
async def other() -> AsyncIterator[Other]:
    member = Other()
    async with await asyncio.start_server(member.answer, "127.0.0.1", 0) as port:
        member.url = f"http://127.0.0.1:{port.sockets[0].getsockname()[1]}"
        yield member


async def nobody(member: Member) -> str:
    """Says which version it runs."""
    return ""


@pytest.fixture
async def server(tmp_path: Path) -> AsyncIterator[Server]:
    made = Server(OWN, CLUSTER, empty_state(1), tmp_path, Limits(), SYSTEM_CLOCK, election_s=1.0)
    node = Node(Options(OWN), RaftLog(), HardState(1, 0, 0), ConfState(voters=(OWN, OTHER)), random.Random(1))
    made.attach(RaftLoop(node, Wal.create(tmp_path / "wal", b""), made, lambda messages: (), 0.1))
    yield made
    made.raft.close()


@pytest.fixture
async def peers(server: Server, tmp_path: Path) -> AsyncIterator[Transport]:
    async with Scope() as scope, asyncio.timeout(30):
        arrivals = Arrivals(tmp_path, SYSTEM_CLOCK.monotonic)
        yield Transport(server, VersionMonitor(server, VERSION, nobody), ("http://127.0.0.1:1",), None, scope, arrivals)


def join(server: Server, peers: Transport, other: Other, name: str = "other") -> None:
    """The cluster has the other member, which has said its name when it started."""
    client_urls = ("http://127.0.0.1:2",) if name else ()
    server.state.membership.members[OTHER] = Member(OTHER, (other.url,), name, client_urls)
    peers.update()


def request(path: str, body: bytes = b"", reader: ClientReader | None = None, length: int = 0) -> Request:
    """The other member's."""
    headers = {
        "x-server-from": f"{OTHER:x}",
        "x-server-version": VERSION,
        "x-min-cluster-version": "3.0.0",
        "x-etcd-cluster-id": f"{CLUSTER:x}",
    }
    return Request("POST", path, "", headers, reader or ClientReader(), length, body)


async def test_a_probe_measures_the_round_trip(server: Server, peers: Transport, other: Other, monkeypatch) -> None:
    measured: asyncio.Queue[str] = asyncio.Queue()
    monkeypatch.setattr(transport, "PROBE_S", 0)
    monkeypatch.setattr(peers.round_trip, "observe", lambda _, member: measured.put_nowait(member))
    other.answers = lambda path: TAKEN if path == transport.PROBING_PATH else NOT_FOUND
    join(server, peers, other)
    async with Scope() as scope:
        scope.start(peers.probe())
        assert await measured.get() == f"{OTHER:x}"


# Messages without a stream


async def test_a_member_that_opens_no_stream_is_posted_to(server: Server, peers: Transport, other: Other) -> None:
    """One of upstream's that is behind, and does not know this member yet."""
    join(server, peers, other)
    append = Message(MessageType.APP, OTHER, OWN, 1, entries=(Entry(1, 1, b"x"),))
    assert peers.send([HEARTBEAT, append]) == []
    assert [await other.posted.get(), await other.posted.get()] == [HEARTBEAT, append]


async def test_a_proposal_is_posted_to_a_leader_that_cannot_call(
    server: Server, peers: Transport, other: Other
) -> None:
    join(server, peers, other)
    proposal = Message(MessageType.PROP, OTHER, OWN, entries=(Entry(0, 0, b"x"),))
    with peers._peers[OTHER].heard(server.clock.monotonic() - 60):
        assert peers.send([proposal]) == []
    assert await other.posted.get() == proposal


async def test_a_proposal_waits_for_a_stream(server: Server, peers: Transport, other: Other) -> None:
    join(server, peers, other)
    proposal = Message(MessageType.PROP, OTHER, OWN, entries=(Entry(0, 0, b"x"),))
    assert peers.send([proposal]) == [proposal]


async def test_a_newcomer_is_told_nothing_before_it_is_let_in(server: Server, peers: Transport, other: Other) -> None:
    join(server, peers, other, name="")
    assert peers.send([HEARTBEAT]) == [HEARTBEAT]


async def test_a_member_that_joins_answers_a_leader_that_its_log_does_not_know(peers: Transport, other: Other) -> None:
    peers.add_seed(Member(OTHER, (other.url,)))
    response = Message(MessageType.APP_RESP, OTHER, OWN, 1)
    assert peers.send([response]) == []
    assert await other.posted.get() == response
    heartbeat = raft_codec.message_bytes(Message(MessageType.HEARTBEAT, OWN, OTHER, 1))
    assert (await peers.handle(request(PIPELINE_PATH, heartbeat))).status == 204


@pytest.mark.looptime
@pytest.mark.parametrize(("theirs", "is_v3"), [("3.6.0", True), ("3.4.23", False), ("", None)])
async def test_a_newcomer_without_its_snapshot_asks_the_members_how_to_publish_itself(
    theirs: str, is_v3: bool | None, server: Server
) -> None:
    async def ask(member: Member) -> str:
        return theirs

    server.lead = OTHER
    seeds = [Member(OWN, ()), Member(OTHER, (), "other", ("http://127.0.0.1:2",))]
    asking = VersionMonitor(server, VERSION, ask, seeds).may_use_v3()
    if is_v3 is None:
        with pytest.raises(RpcError, match="timed out"):
            await asking
    else:
        assert await asking is is_v3


async def test_posts_are_bounded_and_fail_together(server: Server, peers: Transport, other: Other) -> None:
    other.answers = lambda path: b""
    join(server, peers, other)
    dropped = peers.send([HEARTBEAT] * 100)
    assert len(dropped) == 36
    await other.posted.get()
    while peers.counts("send_failures")[(f"{OTHER:x}",)] < 100:  # noqa: ASYNC110  # the transport counts, and tells nobody
        await asyncio.sleep(0.001)
    assert other.posted.empty()


async def test_a_message_for_another_member_is_refused(server: Server, peers: Transport, other: Other) -> None:
    join(server, peers, other)
    for to, status in ((OWN, 204), (STRANGER, 403)):
        message = Message(MessageType.HEARTBEAT, to, OTHER, 1)
        assert (await peers.handle(request(PIPELINE_PATH, raft_codec.message_bytes(message)))).status == status


# Answers


@pytest.mark.parametrize(
    "answer", [b"", b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf", b"nonsense\r\n\r\n", NO_CHUNKS]
)
async def test_a_leader_that_ends_while_it_is_asked_is_a_broken_connection(
    answer: bytes, server: Server, peers: Transport, other: Other
) -> None:
    other.answers = lambda path: answer
    join(server, peers, other)
    server.lead = OTHER
    with pytest.raises(ConnectionError):
        await peers.ask_leader("/leases", b"")


async def test_a_member_that_vanishes_while_it_is_asked_is_noticed(other: Other) -> None:
    """It has lost its power, and sends nothing more: also not that the connection is over."""
    _, writer = await peer_http.dial(other.url, None)
    connection = writer.get_extra_info("socket")
    assert connection.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
    assert connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE) == tcp.KEEPALIVE_S
    writer.close()


async def test_who_is_removed_before_its_first_entry_hears_of_it(
    server: Server, peers: Transport, other: Other
) -> None:
    other.answers = lambda path: GONE
    peers.add(Member(OTHER, (other.url,)))
    await server.departure.removed.wait()


async def test_who_is_removed_stays_until_the_last_of_two_knows(
    server: Server, peers: Transport, other: Other, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Without the vote of this member the other could not lead again, should it have to start before it hears of the
    removal.
    """
    monkeypatch.setattr(departure, "REMOVED_DELAY_S", 0.0)
    answers = [NOT_FOUND, NOT_FOUND, NOT_FOUND, GONE]
    other.answers = lambda path: answers.pop(0) if len(answers) > 1 else GONE
    join(server, peers, other)
    server.departure.removed.set()
    await server.departure.wait()
    assert answers == [GONE]


async def test_a_learner_s_word_is_no_leave_to_go(server: Server) -> None:
    """It may know what the last voter does not know yet."""
    server.state.membership.members = {OTHER: Member(OTHER, ("http://127.0.0.1:1",), is_learner=True)}
    server.departure.refused_by(STRANGER)
    assert not server.departure.removed.is_set()
    server.departure.refused_by(OTHER)
    assert server.departure.removed.is_set()
    assert not server.departure.dismissed.is_set()


async def test_who_is_removed_from_a_larger_cluster_does_not_wait(
    server: Server, peers: Transport, other: Other, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(departure, "REMOVED_DELAY_S", 0.0)
    server.state.membership.members[STRANGER] = Member(STRANGER, ("http://127.0.0.1:1",), name="third")
    join(server, peers, other)
    server.departure.removed.set()
    await server.departure.wait()
    assert not server.departure.dismissed.is_set()


# Snapshots


async def test_nonsense_after_a_snapshot_is_a_failure_to_send_it(
    server: Server, peers: Transport, other: Other
) -> None:
    other.answers = lambda path: NO_CHUNKS
    join(server, peers, other)
    await peers.snapshots.send(peers._peers[OTHER], Message(MessageType.SNAP, OTHER, OWN, 1))
    assert peers.counts("snapshots_failed") == {(f"{OTHER:x}",): 1.0}


async def test_a_snapshot_that_the_log_still_wants_is_kept(server: Server, peers: Transport, tmp_path: Path) -> None:
    """After a crash between taking over a database and noting that in the log."""
    server.state.applied_index = 50
    arrived = server.snapshots.received_path(50)
    arrived.touch()
    peers.snapshots.tidy()
    assert arrived.exists()


async def test_a_snapshot_may_bring_much_of_the_v2_store(server: Server, peers: Transport, other: Other) -> None:
    join(server, peers, other)
    snapshot = Snapshot(5, 1, ConfState(voters=(OWN, OTHER)), bytes(65 << 20))
    message = raft_codec.message_bytes(Message(MessageType.SNAP, OWN, OTHER, 1, snapshot=snapshot))
    reader = ClientReader()
    reader.feed_data(len(message).to_bytes(8) + message + b"database")
    response = await peers.handle(request(peer_snapshots.PATH, reader=reader, length=8 + len(message) + 8))
    assert (response.status, server.snapshots.received_path(5).read_bytes()) == (204, b"database")


async def test_a_database_on_its_way_lies_beside_the_others(
    server: Server, peers: Transport, other: Other, tmp_path: Path
) -> None:
    """And not in /tmp, which may be small."""
    join(server, peers, other)
    outgoing, _ = await peers.snapshots._prepare(peers._peers[OTHER])
    assert Path(os.readlink(f"/proc/self/fd/{outgoing.file.fileno()}")).parent == tmp_path
