"""Whole members that join, catch up, pass requests to their leader, compare their data and leave."""

import asyncio
import fcntl
import json
import re
import shutil
import socket
import threading
from urllib.parse import urlsplit

import pytest

from harness.etcd import inner_member
from harness.processes.eventually import eventually_async
from kubette.component_base.run import StartupError
from kubette.etcd import app, offline
from kubette.etcd.member import departure, linearizable_reads
from kubette.etcd.member.limits import Limits
from kubette.etcd.member.raft_loop import RaftLoop
from kubette.etcd.member.server import Server
from kubette.etcd.peers import corruption, transport, version_monitor
from kubette.etcd.peers.peer_snapshots import PeerSnapshots
from kubette.etcd.peers.snapshot_transfer import OFFSET_HEADER, TRANSFER_HEADER, Outgoing
from kubette.etcd.state import reconfiguration
from kubette.etcd.storage import snapshot_files, wal
from kubette.etcd.storage.log_requests import request_of
from kubette.raft.messages import EntryType, MessageType

pytestmark = pytest.mark.slow

# No election happens by itself, however busy the computer is.
STEADY = ("--heartbeat-interval=50", "--election-timeout=50000", "--initial-election-tick-advance=false")
NOT_FOR_LEARNERS = "rpc not supported for learner"


@pytest.fixture
async def pair(tmp_path, monkeypatch):
    publish = Server.publish

    async def publish_impatiently(server, *attributes):
        """A proposal that ends up inside a snapshot gets no response, and STEADY makes its timeout very long."""
        await eventually_async(lambda: asyncio.wait_for(publish(server, *attributes), 0.5), lambda _: True)

    monkeypatch.setattr(Server, "publish", publish_impatiently)
    monkeypatch.setattr(reconfiguration, "HEALTH_INTERVAL_S", 0.0)
    monkeypatch.setattr(departure, "REMOVED_DELAY_S", 0.01)
    monkeypatch.setattr(transport, "PROBE_S", 0.2)
    monkeypatch.setattr(version_monitor, "INTERVAL_S", 0.2)
    async with inner_member.members(tmp_path, 2) as members:
        yield members


async def join(leader, learner, *flags, **version):
    assert (await leader.say(f'Cluster/MemberAdd peerURLs: "{learner.peer_url}" isLearner: true')).startswith("OK")
    initial = f"--initial-cluster=m0={leader.peer_url},m1={learner.peer_url}"
    await learner.start(*STEADY, initial, "--initial-cluster-state=existing", *flags, **version)


async def repeat_until_compacted(leader, request):
    """Write until the second snapshot, by which time the beginning of the log is gone."""
    for earlier in leader.data_dir.glob("member/snap/*.snap"):
        earlier.unlink()

    async def write():
        await leader.say(request)
        return list(leader.data_dir.glob("member/snap/*.snap"))

    await eventually_async(write, lambda snapshots: len(snapshots) > 1)


async def test_a_learner_catches_up_by_snapshot_and_serves_only_stale_reads(pair):
    leader, learner = pair
    await leader.start(*STEADY, "--snapshot-count=5", "--snapshot-catchup-entries=1")
    await leader.say("PUT /v2/keys/old value=kept")
    await leader.say("Lease/LeaseGrant ID: 1 TTL: 5000")
    await repeat_until_compacted(leader, 'KV/Put key: "k" value: "v" lease: 1')
    await join(leader, learner)
    stored = await leader.say('KV/Range key: "k"')
    assert await learner.say('KV/Range key: "k" serializable: true') == stored
    assert '"value":"kept"' in await learner.say("GET /v2/keys/old")
    for call in ("KV/Range", "KV/Put", "KV/DeleteRange", "KV/Txn", "KV/Compact", "Watch/Watch", "Cluster/MemberList"):
        assert NOT_FOR_LEARNERS in await learner.say(call), call
    assert "isLearner: true" in await learner.say("Maintenance/Status")
    assert (await learner.say("GET /readyz/non_learner")).startswith("503 ")
    for member, direction in ((leader, "send"), (learner, "receive")):
        await member.wait(f"metrics etcd_network_snapshot_{direction}_success", "} ")
        await member.wait(f"metrics etcd_network_snapshot_{direction}_total_duration_seconds_count", "} ")
    await leader.wait("metrics etcd_network_peer_round_trip_time_seconds_count", '{To="$added"}')
    await leader.wait("metrics etcd_network_active_peers", '{Local="$self",Remote="$added"} 1')

    await learner.stop()
    await leader.wait("metrics etcd_network_active_peers", '{Local="$self",Remote="$added"} 0')
    assert "$added" in await leader.say("metrics etcd_network_disconnected_peers_total")
    await learner.start(*STEADY)
    assert await learner.say('KV/Range key: "k" serializable: true') == stored

    await leader.say("Cluster/MemberRemove ID: $ADDED")
    with pytest.raises(app.MemberFailure, match="permanently removed"):
        await learner.wait_end()
    assert await leader.say("metrics etcd_network_known_peers") == ""


@pytest.mark.parametrize(
    ("version", "expected"), [("3.6.5", {"cluster_member_attr_set", "cluster_version_set"}), ("3.5.21", {"v2"})]
)
async def test_members_publish_themselves_with_the_requests_of_their_release(pair, version, expected):
    leader, learner = pair
    await leader.start(*STEADY, version=version)
    await join(leader, learner, version=version)
    await leader.stop()
    written = set()
    for entry in wal.read(leader.data_dir / "member/wal", 0).entries:
        if entry.type is EntryType.NORMAL:
            written.update(field.name for field, _ in request_of(entry.data).ListFields())
    assert written == {"header", *expected}


async def test_a_snapshot_that_was_cut_off_is_resumed(pair, monkeypatch):
    leader, learner = pair
    chunks = Outgoing.chunks
    attempts = []

    def cut_once(outgoing, offset):
        attempts.append(outgoing)
        if len(attempts) == 1:
            yield next(iter(chunks(outgoing, offset)))[:5000]
            raise ConnectionResetError
        yield from chunks(outgoing, offset)

    monkeypatch.setattr(Outgoing, "chunks", cut_once)
    await leader.start(*STEADY, "--snapshot-count=12", "--snapshot-catchup-entries=1")
    await repeat_until_compacted(leader, 'KV/Put key: "k" value: "<x*9000>"')
    await join(leader, learner)
    assert "<x*9000>" in await learner.say('KV/Range key: "k" serializable: true')
    assert attempts[1] is attempts[0]
    assert await leader.say("metrics etcd_network_snapshot_send_failures")
    await eventually_async(lambda: attempts[0].file.closed)


async def test_a_member_touches_nothing_in_a_directory_that_is_restored_in_its_place(pair, tmp_path, monkeypatch):
    """It waits for a tool's lock meanwhile. Then it gets a snapshot, takes its own, cuts its log and purges both."""
    leader, learner = pair
    monkeypatch.setattr("kubette.etcd.member.snapshots._CATCH_UP_S", 0)
    flags = (*STEADY, "--snapshot-count=5", "--snapshot-catchup-entries=1")
    write = 'KV/Put key: "k" value: "<x*90000>"'
    await leader.start(*flags)
    await join(leader, learner)
    await learner.stop()
    await repeat_until_compacted(leader, write)
    old = tmp_path / "old"

    def contents():
        return {path: hash(path.read_bytes()) for path in learner.data_dir.glob("member/*/*")}

    with (learner.data_dir / "member/snap/db").open("rb") as tool:
        fcntl.flock(tool, fcntl.LOCK_SH)
        learner.launch(*flags, "--max-wals=1", "--max-snapshots=1")
        await asyncio.sleep(0)  # Its first wait is for the lock.
        learner.data_dir.rename(old)
        shutil.copytree(old, learner.data_dir)
        restored = contents()
    await learner.wait("metrics etcd_network_snapshot_receive_success", "} ")
    first_segment = old / "member/wal" / wal.segment_name(0, 0)
    await eventually_async(lambda: leader.say(write), lambda _: not first_segment.exists())
    await learner.stop()
    assert contents() == restored


async def test_a_slow_member_needs_only_one_snapshot(pair, monkeypatch):
    leader, learner = pair
    receive = PeerSnapshots.receive
    transfers = []

    async def receive_slowly(*arguments):
        transfers.append(arguments)
        if len(transfers) == 1:
            await repeat_until_compacted(leader, 'KV/Put key: "k"')
        return await receive(*arguments)

    monkeypatch.setattr(PeerSnapshots, "receive", receive_slowly)
    await leader.start(*STEADY, "--snapshot-count=5", "--snapshot-catchup-entries=1")
    await repeat_until_compacted(leader, 'KV/Put key: "k"')
    await join(leader, learner)
    # The leader also keeps its log for a while after the transfer.
    await learner.stop()
    await repeat_until_compacted(leader, 'KV/Put key: "k"')
    await learner.start(*STEADY)
    assert len(transfers) == 1


async def test_a_follower_passes_requests_on_and_takes_over_from_a_leader_that_stops(pair):
    leader, follower = pair
    await leader.start(*STEADY)
    await join(leader, follower)
    await leader.wait("Cluster/MemberPromote ID: $ADDED", "OK")
    await follower.wait("GET /readyz", "200")
    assert (await leader.say("metrics etcd_server_learner_promote_successes")).endswith(" 1")
    responses = {
        "Lease/LeaseGrant ID: 1 TTL: 5000": "@1 ID: 1 TTL: 5000",
        'KV/Put key: "k" lease: 1': "@2",
        "Lease/LeaseKeepAlive ID: 1": "@2 ID: 1 TTL: 5000",
        "Lease/LeaseKeepAlive ID: 2": "@2 ID: 2",
        "Lease/LeaseTimeToLive ID: 1 keys: true": '@2 ID: 1 TTL: 5000 grantedTTL: 5000 keys: "k"',
        "Lease/LeaseTimeToLive ID: 2": "@2 ID: 2 TTL: -1",
        "Cluster/MemberPromote ID: 9": "NOT_FOUND: etcdserver: member not found",
        "Cluster/MemberPromote ID: $SELF": "FAILED_PRECONDITION: etcdserver: can only promote a learner member",
        "Maintenance/MoveLeader targetID: $SELF": "FAILED_PRECONDITION: etcdserver: not leader",
        "peer POST /members/promote/9": "503 etcdserver: not leader",
        "POST /v3/maintenance/defragment {}": "200 json {}",
        "metrics etcd_disk_defrag_inflight": "etcd_disk_defrag_inflight 0",
        "GET /v2/stats/leader": '403 json {"message":"not current leader"}',
    }
    assert {line: await follower.say(line) for line in responses} == responses
    assert await follower.say("Maintenance/Hash") == await leader.say("Maintenance/Hash")
    assert re.search('StateFollower.*"recvAppendRequestCnt":[1-9]', await follower.say("GET /v2/stats/self"))
    assert re.search('StateLeader.*"sendAppendRequestCnt":[1-9]', await leader.say("GET /v2/stats/self"))
    assert re.search('"raftState":"StateLeader".*"state":"StateReplicate"', await leader.say("GET /debug/vars"))
    followers = json.loads((await leader.say("GET /v2/stats/leader")).removeprefix("200 json"))["followers"]
    assert list(followers) == ["$added"]
    assert followers["$added"]["counts"]["success"] > 0
    assert 0 <= followers["$added"]["latency"]["maximum"] < 60

    await leader.stop()
    assert "leader: $SELF" in await follower.say("Maintenance/Status")
    # Without a quorum, stale reads still work.
    assert (await follower.say("GET /health?serializable=true")).startswith("200")
    assert "count: 1" in await follower.say('KV/Txn success { request_range { key: "k" serializable: true } }')
    assert "m0" in await follower.say("Cluster/MemberList")


async def test_a_write_that_reaches_the_leader_while_it_hands_over_is_passed_on(pair, monkeypatch):
    leader, follower = pair
    await leader.start(*STEADY)
    await join(leader, follower)
    await leader.wait("Cluster/MemberPromote ID: $ADDED", "OK")
    await follower.wait("GET /readyz", "200")
    step = RaftLoop.step
    delayed = []

    def take_over_late(raft, messages):
        for message in messages:
            if message.type is MessageType.TIMEOUT_NOW:
                delayed.append((raft, [message]))
                continue
            step(raft, [message])
            if message.type is MessageType.PROP and delayed:
                monkeypatch.setattr(RaftLoop, "step", step)
                step(*delayed.pop())

    monkeypatch.setattr(RaftLoop, "step", take_over_late)
    moving = asyncio.create_task(leader.say("Maintenance/MoveLeader targetID: $ADDED"))
    await eventually_async(lambda: delayed)
    assert await follower.say('KV/Put key: "k"') == "@2"
    assert await moving == "OK"


@pytest.mark.parametrize(("write", "response"), [('KV/Put key: "k"', "@2"), ('POST /v3/kv/put {"key":"aw=="}', "200")])
async def test_a_member_that_stops_finishes_a_write_but_waits_for_no_watch(pair, monkeypatch, write, response):
    member, _ = pair
    await member.start(*STEADY)
    await member.say("open Watch/Watch")
    await member.say('send create_request { key: "k" }')
    await member.say("read")
    is_syncing = threading.Event()
    may_finish = threading.Event()

    def sync(_):
        is_syncing.set()
        may_finish.wait(30)

    def is_refused():
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", urlsplit(member.url).port))

    monkeypatch.setattr(wal.Wal, "sync", sync)
    writing = asyncio.create_task(member.say(write))
    await asyncio.to_thread(is_syncing.wait, 30)
    for _ in range(2):  # The second signal changes nothing.
        member.task.cancel()
        await eventually_async(is_refused)
    may_finish.set()
    assert (await writing).startswith(response)
    with pytest.raises(asyncio.CancelledError):
        await member.wait_end()  # It gives up before the member's request timeout.
    await member.wait("read", "UNAVAILABLE")


async def test_a_member_without_a_quorum_stops_without_waiting_for_its_writes(pair):
    member, _ = pair
    await member.start(*STEADY)
    await member.say('Cluster/MemberAdd peerURLs: "http://$VACANT1"')
    writing = asyncio.create_task(member.say('KV/Put key: "k"'))
    await member.wait("metrics etcd_server_proposals_pending", " 1")
    member.task.cancel()
    assert (await writing).startswith("UNAVAILABLE")


async def test_a_single_member_is_not_ready_while_its_disk_hangs(pair, monkeypatch):
    member, _ = pair
    monkeypatch.setattr(app, "Limits", lambda **limits: Limits(**limits | {"request_timeout_s": 0.3}))
    monkeypatch.setattr(linearizable_reads, "RETRY_S", 0.05)
    await member.start(*STEADY)
    responds = threading.Event()
    monkeypatch.setattr(wal.Wal, "sync", lambda _: responds.wait())
    try:
        assert "timed out" in await member.say('KV/Put key: "k"')
        await member.wait("GET /readyz", "[-]linearizable_read failed")
        assert (await member.say("GET /health")).startswith("503")
        assert (await member.say("GET /livez")).startswith("200")
    finally:
        responds.set()
    await member.wait("GET /readyz", "200")


async def test_a_member_that_has_lost_its_quorum_says_so(pair):
    member, _ = pair
    await member.start("--heartbeat-interval=10", "--election-timeout=50")
    await member.say("header hasleader: true")
    await member.say("open Watch/Watch")
    await member.say('send create_request { key: "k" }')
    assert await member.say("read") == "@1 created: true"
    await member.say('Cluster/MemberAdd peerURLs: "http://$VACANT1"')
    no_leader = "UNAVAILABLE: etcdserver: no leader"
    assert await member.say("read") == no_leader
    responses = {
        "header hasleader: true": "",
        'KV/Range key: "a" serializable: true': no_leader,
        'KV/Range key: "b" serializable: true': "@1",
        "Cluster/MemberPromote ID: 9": no_leader,
        "GET /health": r'503 {"health":"false","reason":"RAFT NO LEADER"}\n',
        "GET /v2/members/leader": '503 json {"message":"During election"}',
        "metrics etcd_server_has_leader": "etcd_server_has_leader 0",
        "metrics etcd_debugging_mvcc_watcher_total": "etcd_debugging_mvcc_watcher_total 0",
    }
    assert {line: await member.say(line) for line in responses} == responses
    assert 'errors: "etcdserver: no leader"' in await member.say("Maintenance/Status")
    assert "not enough started members" in await member.say('Cluster/MemberAdd peerURLs: "http://$VACANT2"')
    assert "not enough started members" in await member.say("Cluster/MemberRemove ID: $SELF")


async def test_an_older_member_lowers_the_version_and_gets_a_snapshot_instead_of_newer_entries(pair):
    leader, older = pair
    await leader.start(*STEADY)
    await join(leader, older, version="3.5.21")
    await older.wait("GET /version", '{"etcdserver":"3.5.21","etcdcluster":"3.5.0"}')
    assert await older.say("metrics etcd_network_snapshot_receive_success")
    await older.stop()
    await older.start(*STEADY)
    await leader.wait("GET /version", '"etcdcluster":"3.6.0"')


@pytest.mark.parametrize(
    ("check", "alarm"),
    [
        ("--corrupt-check-time=50ms", "OK alarms { memberID: $ADDED alarm: CORRUPT }"),
        ("--feature-gates=CompactHashCheck=true", "OK alarms { alarm: CORRUPT }"),  # Neither of two is a majority.
    ],
)
async def test_a_member_with_other_data_is_found_out(pair, check, alarm):
    leader, damaged = pair
    await leader.start(*STEADY, check, "--compact-hash-check-time=50ms")
    await leader.say('KV/Put key: "k" value: "right"')
    await join(leader, damaged)
    await damaged.stop()
    await damaged.start(*STEADY, "--feature-gates=InitialCorruptCheck=true")
    await damaged.stop()
    assert await leader.say("Maintenance/Alarm") == "OK"

    buckets, _ = offline.database(damaged.data_dir)
    buckets[b"key"] = [(revision, record.replace(b"right", b"wrong")) for revision, record in buckets[b"key"]]
    await asyncio.to_thread(snapshot_files.write_database, damaged.data_dir / "member/snap/db", buckets)
    with pytest.raises(StartupError, match="found data inconsistency with peers"):
        await damaged.start(*STEADY, "--feature-gates=InitialCorruptCheck=true")
    await leader.say("KV/Compact revision: 2")
    await damaged.start(*STEADY)
    await leader.wait("Maintenance/Alarm", alarm)


@pytest.mark.parametrize(
    ("hashes", "member_count", "wrong"),
    [([7, 7, 7], 3, []), ([7], 3, []), ([7, 7, 8], 3, [3]), ([8, 7, 7], 3, [1]), ([7, 7, 8], 4, [0])],
)
def test_the_majority_decides_whose_hash_is_wrong(hashes, member_count, wrong):
    own, *others = [corruption.KeysHash(member, value, 5, 5, 5) for member, value in enumerate(hashes, 1)]
    not_compacted_yet = corruption.KeysHash(9, 99, 5, 4, 5)
    assert corruption.outvoted(own, [*others, not_compacted_yet], member_count) == wrong


async def test_the_peer_port_refuses_who_does_not_belong_to_the_cluster(solo):
    await solo.start()
    await solo.say('Cluster/MemberAdd peerURLs: "http://$VACANT1" isLearner: true')
    await solo.say("Cluster/MemberRemove ID: $ADDED")
    right = {"X-Server-Version": "3.6.5", "X-Etcd-Cluster-ID": "$cluster", "X-Raft-To": "$self", "X-Server-From": "7"}
    stream = "GET /raft/stream/message/7"
    for line, headers, response in (
        (stream, {"X-Server-Version": "2.3.0"}, "412 incompatible version"),
        (stream, {"X-Min-Cluster-Version": "3.7.0"}, "412 incompatible version"),
        (stream, {"X-Etcd-Cluster-ID": "1"}, "412 cluster ID mismatch"),
        (stream, {"X-Raft-To": "1"}, "412 to field mismatch"),
        (stream, {"X-Server-From": "z"}, "400 invalid sender"),
        (stream, {"X-Server-From": "$added"}, "410 the member has been permanently removed"),
        (stream, {"X-Server-From": "8"}, "404 invalid from"),
        (stream, {}, "404 error sender not found"),
        ("GET /raft/stream/other/7", {}, "404 invalid path"),
        ("POST /raft garbage", {}, "400 error unmarshalling raft message"),
        ("POST /raft/snapshot", {}, "400 failed to decode raft message"),
        ("POST /raft/snapshot", {OFFSET_HEADER: "x"}, "400 invalid snapshot offset"),
        ("POST /raft/snapshot \0\0\0\0\0\0\0\1", {}, "400 invalid snapshot message length"),
        ("POST /raft/snapshot \0\0\0\0\0\0\0\0", {}, "400 not a snapshot message"),
        ("GET /raft/snapshot", {TRANSFER_HEADER: "abcd"}, "200 cluster-id 0"),
        ("GET /members/hashkv", {"X-Etcd-Cluster-ID": "1"}, "412 "),
        ("GET /raft/probing", {}, '200 cluster-id {"OK":true,"Now":"2'),
        ("POST /members", {}, "405 Allow=GET"),
    ):
        for name, value in (right | headers).items():
            solo.client.say(f"header {name}: {value}")
        assert (await solo.say(f"peer {line}")).startswith(response), (line, headers)

    # An unknown sender may be a member that was just added, so it is called back.
    calls = asyncio.Queue()

    async def called(reader, writer):
        calls.put_nowait(await reader.readline())
        writer.close()

    async with await asyncio.start_server(called, "127.0.0.1", 0) as stranger, asyncio.timeout(30):
        for name, value in {**right, "X-PeerURLs": f"http://127.0.0.1:{stranger.sockets[0].getsockname()[1]}"}.items():
            solo.client.say(f"header {name}: {value}")
        assert (await solo.say(f"peer {stream}")).startswith("404")
        assert (await calls.get()).startswith(b"GET /raft/stream/")
        await eventually_async(lambda: solo.say("metrics etcd_network_known_peers"), lambda said: not said)
