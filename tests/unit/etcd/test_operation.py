"""What an operator relies on: restored snapshots, no stale reads without a quorum, and upstream's log lines."""

import asyncio
import dataclasses
import json
import socket
from types import SimpleNamespace

import pytest

from harness.etcd.etcd_calls import Calls
from harness.processes.eventually import eventually_async
from kubette.component_base import logs
from kubette.etcd import app
from kubette.etcd.member import lease_expiry
from kubette.etcd.peers import peer_http, prober
from kubette.etcd.storage import snapshot_files
from kubette.etcd.storage.snapshot_files import SnapshotFileError


@pytest.fixture
def logged():
    """The fields of the last line with each message."""
    lines = {}
    logs.set_sink(SimpleNamespace(write=lambda severity, name, message, pairs, depth: lines.update({message: pairs})))
    yield lines
    logs.set_sink(None)


@pytest.mark.parametrize(("bump", "history"), [(0, "count: 1"), (100, "has been compacted")])
async def test_a_saved_snapshot_becomes_a_new_cluster(solo, tmp_path, bump, history):
    file = tmp_path / "saved"
    await solo.start()
    await solo.say("Lease/LeaseGrant ID: 1 TTL: 5000")
    await solo.say('KV/Put key: "gone"')
    await solo.say('KV/Put key: "k" lease: 1')
    await solo.say('KV/DeleteRange key: "gone"')
    await solo.say("KV/Compact revision: 2")
    async with Calls(solo.url) as calls:
        file.write_bytes(await calls.snapshot())
    status = snapshot_files.status(file, only_live=True)
    assert (status.revision, status.total_keys, status.version) == (4, 1, "3.6.0")
    assert snapshot_files.status(file).total_keys > 3
    hashed = snapshot_files.hash_kv(file, 0)
    assert await solo.say("Maintenance/HashKV") == f"@{hashed.revision} hash: {hashed.hash} compact_revision: 2"
    for revision, message in ((1, "has been compacted"), (5, "is a future revision")):
        with pytest.raises(SnapshotFileError, match=message):
            snapshot_files.hash_kv(file, revision)
    with pytest.raises(BlockingIOError):
        snapshot_files.defragment(solo.data_dir)
    await solo.stop()
    assert [path.name for path in solo.data_dir.iterdir()] == ["member"]

    data_dir = tmp_path / "new"
    data_dir.mkdir(mode=0o755)
    wal_dir = tmp_path / "other/disk/wal"
    if bump:
        wal_dir.mkdir(parents=True)
    target = snapshot_files.Target("m0", data_dir, wal_dir, [solo.peer_url], f"m0={solo.peer_url}", "new")
    with pytest.raises(SnapshotFileError, match="stranger"):
        snapshot_files.restore(file, dataclasses.replace(target, name="stranger"))
    added = []
    snapshot_files.restore(file, target, bump_revision=bump, added=lambda *ids: added.append(ids))
    with pytest.raises(SnapshotFileError, match="exists"):
        snapshot_files.restore(file, target)
    assert data_dir.stat().st_mode & 0o077 == (data_dir / "member/snap/db").stat().st_mode & 0o077 == 0
    await solo.start(f"--data-dir={data_dir}", f"--wal-dir={wal_dir}")
    assert history in await solo.say('KV/Range key: "gone" revision: 2')
    assert await solo.say("Lease/LeaseRevoke ID: 1") == f"@{5 + bump}"
    assert added == [(solo.client.ids["CLUSTER"], solo.client.ids["SELF"])]


@pytest.mark.slow
async def test_a_leader_without_a_quorum_lets_reads_and_writes_time_out(solo, monkeypatch):
    pace = SimpleNamespace(skipped_s=0, step_s=0)

    def monotonic(real=app.SYSTEM_CLOCK.monotonic):
        pace.skipped_s += pace.step_s
        return real() + pace.skipped_s

    monkeypatch.setattr(app, "SYSTEM_CLOCK", SimpleNamespace(monotonic=monotonic, wall=app.SYSTEM_CLOCK.wall))
    await solo.start("--election-timeout=50000")
    assert '"etcdcluster":"3.6.0"' in await solo.say("peer GET /version")
    await solo.say('Cluster/MemberAdd peerURLs: "http://$VACANT1"')
    assert '"etcdcluster":"3.4.0"' in await solo.say("peer GET /version")  # The new member may be that old.
    pace.step_s = 200  # From now on, every timeout is over at the next look.
    lines = (
        'KV/Put key: "k"',
        'KV/Range key: "k"',
        'KV/Txn compare { key: "k" }',
        'KV/Txn success { request_range { key: "k" } }',
        "Lease/LeaseLeases",
        "Lease/LeaseTimeToLive",
        "Lease/LeaseKeepAlive",
        "Auth/AuthStatus",
        "Auth/Authenticate",
        "Cluster/MemberList linearizable: true",
        "Maintenance/Downgrade",
        "GET /health",
        "GET /readyz",
        "GET /v2/keys?quorum=true",
        "peer GET /downgrade/enabled",
        "peer POST /leases/internal",
    )
    responses = {line: await solo.say(line) for line in lines}
    assert {line: said for line, said in responses.items() if "timed out" not in said} == {}
    assert (await solo.say("metrics etcd_server_proposals_(failed_total|pending)")).split()[1::2] == ["2", "0"]


async def test_time_that_the_cluster_skips_shortens_only_the_leases_from_before(solo, monkeypatch):
    time = SimpleNamespace(lead_s=lambda: 500, SILENCE_S_MIN=0)
    monkeypatch.setattr(lease_expiry, "cluster_time", time)
    await solo.start()
    await solo.say("Lease/LeaseGrant ID: 1 TTL: 6000")
    time.lead_s = lambda: 1500
    await solo.say("Lease/LeaseGrant ID: 2 TTL: 5000")
    for lease in (1, 2):
        assert " TTL: 5000 " in await solo.say(f"Lease/LeaseTimeToLive ID: {lease}")
    time.lead_s = lambda: 9000
    await eventually_async(lambda: solo.say("Lease/LeaseLeases"), "@1".__eq__)


async def test_a_watch_through_the_gateway_takes_its_requests_in_chunks(solo):
    await solo.start()
    reader, writer = await peer_http.dial(solo.url, None)
    writer.write(peer_http.head("POST", "/v3/watch", {"Transfer-Encoding": "chunked"}))
    for part in (b'{"create_request":', b'{"key":"aw=="}}', b""):
        writer.write(b"%x\r\n%b\r\n" % (len(part), part))
    async with asyncio.timeout(30):
        await reader.readuntil(b'"created":true')
        await solo.say('KV/Put key: "k"')
        await reader.readuntil(b'"events":[{"kv":{"key":"aw=="')
    writer.close()


async def test_the_log_tells_the_life_of_a_member_in_upstreams_words(solo, logged):
    await solo.start("--warning-apply-duration=1h", "--warning-unary-request-duration=1h")
    await solo.say('Cluster/MemberAdd peerURLs: "http://$VACANT1" isLearner: true')
    assert logged["added member"]["added_peer_is_learner"]
    await solo.say("Cluster/MemberRemove ID: $ADDED")
    await solo.say("KV/Compact revision: 1")
    await solo.stop()
    assert logged.keys() >= {
        "starting local member",
        "serving peer traffic",
        "set initial cluster version",
        "removed member",
        "finished scheduled compaction",
        "closed etcd server",
    }
    assert "request stats" not in logged
    assert logged["serving client traffic insecurely; this is strongly discouraged!"]["traffic"] == "grpc+http"
    assert logged["starting an etcd server"]["initial_cluster"] == f"m0={solo.peer_url}"
    assert logged["starting an etcd server"]["initial_cluster_state"] == "new"

    solo.data_dir.chmod(0o755)
    (solo.data_dir / "junk").touch()
    await solo.start("--warning-apply-duration=1ns", "--warning-unary-request-duration=1ns")
    await solo.say('KV/Range key: "k" sort_order: ASCEND keys_only: true')
    assert logged.keys() >= {"restarting local member", "check file permission"}
    assert logged["found invalid file under data directory"]["filename"] == "junk"
    assert logged["request stats"]["response_type"] == "/etcdserverpb.KV/Range"
    assert logged["apply request took too long"]["request"] == 'key:"k" sort_order:ASCEND keys_only:true '
    assert logged["apply request took too long"]["response"].startswith("range_response_count:0 ")


@pytest.mark.parametrize(("now", "drift"), [(5, None), (11, None), (12, "2s")])
async def test_a_member_warns_if_its_clock_is_more_than_a_second_ahead(logged, now, drift):
    async def ask(*_, connected):
        return 200, {}, json.dumps({"Now": "1970-01-01T00:00:10Z"}).encode()

    clock = SimpleNamespace(wall=lambda: now, monotonic=iter([4, 7]).__next__)
    assert await prober.probe(SimpleNamespace(id=1, url="", round_trip_s=0), SimpleNamespace(ask=ask), clock) == 3
    assert logged.get("prober found high clock drift", {}).get("clock_drift") == drift


def test_a_failure_to_reach_a_peer_is_told_in_gos_words():
    for error, text in (
        (socket.gaierror(socket.EAI_NONAME, ""), "dial tcp: lookup a: no such host"),
        (TimeoutError(), "dial tcp a:1: i/o timeout"),
        (ConnectionRefusedError(111, "Connection refused"), "dial tcp a:1: connect: connection refused"),
    ):
        assert peer_http.failure("http://a:1", error) == text
