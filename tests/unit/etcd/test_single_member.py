"""A whole member over time: its start, its ports, its limits, its tokens and its data directory."""

import asyncio
import contextlib
import json
import os
import re
import shutil
import socket
import ssl
from types import SimpleNamespace

import pytest

from harness.processes.eventually import eventually_async
from harness.processes.ports import free_ports
from harness.tls.handshakes import unverified_client
from harness.tls.pki import Authority
from kubette.component_base.cli.flags import FlagError
from kubette.component_base.run import StartupError
from kubette.etcd import backup, bootstrap, offline
from kubette.etcd.member import jwt_tokens
from kubette.etcd.peers import peer_http, version_monitor
from kubette.etcd.services import timings
from kubette.etcd.state.auth import Caller
from kubette.etcd.storage import storage_version
from kubette.etcd_api.errors import RpcError

ROOT = ('Auth/UserAdd name: "root" password: "sesame"', 'Auth/UserGrantRole user: "root" role: "root"')


async def status_at(url, path, context=None):
    """Return the status of a GET, or None if the connection is refused or closed."""
    with contextlib.suppress(OSError):
        return (await peer_http.get(url, path, context))[0]
    return None


@pytest.mark.parametrize(
    ("flag", "message"),
    [
        ("--auth-token=magic", "unknown auth-token"),
        ("--cert-file=a", "KeyFile and CertFile must both be present"),
        ("--listen-peer-urls=https://127.0.0.1:{taken}", "cannot listen on TLS"),
        ("--listen-metrics-urls=http://127.0.0.1:{taken}", r"listen tcp 127.0.0.1:\d+: bind: address already in use"),
        ("--listen-metrics-urls=unix://missing/socket", "listen unix missing/socket: bind: no such file"),
        ("--client-crl-file=missing", "open missing: no such file"),
        ("--client-crl-file=file", "failed to parse certificate revocation list"),
        ("--data-dir=file/data", "not a directory"),
        ("--wal-dir=file/wal", "file"),
    ],
)
async def test_a_member_that_cannot_start_says_why(solo, tmp_path, monkeypatch, flag, message):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "file").write_text("text")
    with socket.create_server(("127.0.0.1", 0)) as taken:
        solo.launch(flag.format(taken=taken.getsockname()[1]))
        with pytest.raises(StartupError, match=message):
            await solo.wait_end()


async def test_each_port_serves_its_own_paths_until_the_member_stops(solo, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "metrics:0").touch()  # A killed member leaves its socket behind.
    http = f"http://127.0.0.1:{free_ports(1)[0]}"
    solo.launch(f"--listen-client-http-urls={http}", "--listen-metrics-urls=unix://metrics:0")
    assert await eventually_async(lambda: status_at(http, "/version")) == 200
    assert await status_at("unix://metrics:0", "/metrics") == 200
    assert await status_at("unix://metrics:0", "/version") == 404
    assert await status_at(solo.url, "/version") is None
    assert await solo.say('KV/Put key: "k"') == "@2"
    await solo.stop()
    with pytest.raises(ConnectionRefusedError):
        await peer_http.dial(http, None)


async def test_an_automatic_certificate_is_made_once_and_its_key_is_private(solo):
    url = f"https://127.0.0.1:{free_ports(1)[0]}"
    key = solo.data_dir / "fixtures/client/key.pem"
    old_client = unverified_client()
    old_client.maximum_version = ssl.TLSVersion.TLSv1_2
    await solo.start("--auto-tls", f"--listen-metrics-urls={url}")
    assert await status_at(url, "/health", old_client) == 200
    assert key.stat().st_mode & 0o077 == solo.data_dir.stat().st_mode & 0o077 == 0
    trusting = ssl.create_default_context(cafile=key.with_name("cert.pem"))
    trusting.verify_flags &= ~ssl.VERIFY_X509_STRICT
    assert await status_at(url, "/health", trusting) == 200
    made = key.read_bytes()
    await solo.stop()
    await solo.start("--auto-tls", f"--listen-metrics-urls={url}", "--tls-min-version=TLS1.3")
    assert key.read_bytes() == made
    assert await status_at(url, "/health", old_client) is None
    assert await status_at(url, "/health", unverified_client()) == 200


async def test_a_peer_needs_a_certificate_with_an_allowed_name_and_its_own_address(solo, tmp_path, monkeypatch):
    addresses = {"here.test": "127.0.0.1", "there.test": "127.0.0.9"}
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda host, *more: resolve(addresses.get(host, host), *more))
    monkeypatch.setattr(socket, "gethostbyaddr", lambda address: ("unrelated.test", [], []))
    authority = Authority(tmp_path, "ca")
    own = authority.issue("member", addresses=["127.0.0.1"])
    url = solo.peer_url.replace("http", "https")
    await solo.start(
        f"--listen-peer-urls={url}",
        f"--peer-cert-file={own.cert}",
        f"--peer-key-file={own.key}",
        f"--peer-trusted-ca-file={authority.cert}",
        "--peer-cert-allowed-cn=peer",
        "--peer-auto-tls",
    )
    assert not (solo.data_dir / "fixtures").exists()
    assert await status_at(url, "/version", authority.client_context()) is None
    for name, valid_for, status in (
        ("peer", {"addresses": ["127.0.0.1"]}, 200),
        ("other", {"addresses": ["127.0.0.1"]}, None),
        ("peer", {"addresses": ["127.0.0.9"]}, None),
        ("peer", {"names": ["there.test", "here.test"]}, 200),
        ("peer", {"names": ["there.test"]}, None),
    ):
        issued = authority.issue(name, **valid_for)
        context = authority.client_context()
        context.load_cert_chain(issued.cert, issued.key)
        assert await status_at(url, "/version", context) == status, (name, valid_for)


@pytest.mark.parametrize(
    "write", ['KV/Put key: "a"', 'KV/Txn success { request_put { key: "a" } }', "Lease/LeaseGrant TTL: 5000"]
)
async def test_a_full_member_takes_writes_again_after_the_documented_repair(solo, write):
    async def size():
        return float((await solo.say("metrics etcd_mvcc_db_total_size_in_bytes")).split()[1])

    await solo.start("--quota-backend-bytes=100000")
    await solo.say('KV/Put key: "k" value: "<x*100000>"')
    assert await solo.say(write) == "RESOURCE_EXHAUSTED: etcdserver: mvcc: database space exceeded"
    await solo.wait("Maintenance/Alarm", "memberID: $SELF alarm: NOSPACE")
    assert await solo.say('KV/DeleteRange key: "k"') == "@3 deleted: 1"
    await solo.say("KV/Compact revision: 3 physical: true")
    assert await size() > 100000
    await solo.say("Maintenance/Defragment")
    assert await size() < 100000
    await solo.say("Maintenance/Alarm action: DEACTIVATE memberID: $SELF alarm: NOSPACE")
    assert (await solo.say(write)).startswith("@")


@pytest.mark.slow
async def test_leases_v2_keys_and_old_revisions_end_by_themselves(solo):
    await solo.start("--heartbeat-interval=50", "--election-timeout=250", "--auto-compaction-retention=300ms")
    await solo.say("Lease/LeaseGrant ID: 1 TTL: 1")
    await solo.say("PUT /v2/keys/brief value=1&ttl=1")
    await solo.say('KV/Put key: "k"')
    await solo.say('KV/Put key: "k"')
    assert '"action":"expire"' in await solo.say("GET /v2/keys/brief?wait=true&waitIndex=5")
    await solo.wait("Lease/LeaseTimeToLive ID: 1", "TTL: -1")
    await solo.wait("metrics etcd_debugging_server_lease_expired_total", " 1")
    await solo.wait('KV/Range key: "k" revision: 2', "has been compacted")
    assert "version: 2" in await solo.say('KV/Range key: "k" revision: 3')


async def test_a_quiet_watch_hears_of_progress_and_ends_with_its_client(solo):
    await solo.start("--watch-progress-notify-interval=20ms")
    await solo.say("open Watch/Watch")
    await solo.say('send create_request { key: "k" watch_id: 4 }')
    await solo.say('send create_request { key: "k" watch_id: 5 progress_notify: true }')
    await solo.wait("read", "watch_id: 5 created")
    assert await solo.say("read") == "@1 watch_id: 5"
    await solo.say('POST /v3/watch {"create_request":{"key":"YQ=="}}')
    await solo.say('Election/Campaign name: "e"')
    await solo.say('Election/Observe name: "e"')
    reader, writer = await peer_http.dial(solo.url, None)
    writer.write(peer_http.head("GET", "/v2/keys/k?wait=true&stream=true", {}))
    async with asyncio.timeout(30):
        await peer_http.read_head(reader)
        for value in ("first", "second"):
            await solo.say(f"PUT /v2/keys/k value={value}")
            await reader.readuntil(value.encode())
    writer.close()
    solo.client.close()
    for gauge in ("mvcc_watcher_total", "mvcc_watch_stream_total", "store_watchers"):
        await solo.wait(f"metrics etcd_debugging_{gauge}", " 0")
    assert 'grpc_code="Canceled",grpc_method="Watch"' in await solo.say("metrics grpc_server_handled_total")


async def test_the_latest_entries_are_timed_while_somebody_asks(solo, monkeypatch):
    async def entries(after=0):
        return json.loads((await solo.say(f"GET /debug/entries?after={after}")).removeprefix("200 json"))["entries"]

    monkeypatch.setattr(timings, "ENTRIES_MAX", 4)
    await solo.start()
    await solo.say('KV/Put key: "before"')
    assert await entries() == []
    await solo.say('KV/Put key: "dropped"')
    await solo.say('KV/Put key: "a"')
    await solo.say('KV/DeleteRange key: "none"')
    await solo.say('KV/Txn success { request_put { key: "b" } }')
    await solo.say('KV/DeleteRange key: "a"')
    found = await entries()
    assert [(each.get("key"), each.get("revision")) for each in found] == [("a", 4), (None, None), ("b", 5), ("a", 6)]
    assert found[0]["leader"]
    assert found[0]["appended"] <= found[0]["synced"] <= found[0]["committed"] <= found[0]["applied"]
    monkeypatch.setattr(timings, "NOTED_FOR_S", -1.0)
    assert await entries(found[1]["index"]) == found[2:]
    await solo.say('KV/Put key: "late"')
    assert await entries() == []


async def test_a_member_describes_its_messages_its_tasks_and_its_durations(solo):
    await solo.start("--enable-pprof", "--metrics=extensive", "--snapshot-count=2", "--warning-apply-duration=1h")
    ask = "ServerReflection/ServerReflectionInfo"
    assert (await solo.say(f'{ask} file_containing_symbol: "etcdserverpb.KV"')).count("file_descriptor_proto:") == 3
    assert "error_code: 5" in await solo.say(f'{ask} file_by_filename: "none"')
    assert re.search("housekeeping.*thread", await solo.say("GET /debug/pprof/goroutine"))
    before = await solo.say("Maintenance/Hash")
    await solo.say("Lease/LeaseGrant TTL: 5000")
    assert await solo.say("Maintenance/Hash") != before
    await solo.say('KV/Range key: "k"')
    await solo.say("GET /v2/keys")
    for name in ("disk_wal_fsync", "disk_wal_write", "disk_backend_commit", "server_apply"):
        await eventually_async(
            lambda: solo.say(f"metrics etcd_{name}_duration_seconds_count"), re.compile(" [1-9]").search
        )
    seconds = (await solo.say(r"metrics \w+_seconds_sum")).split()[1::2]
    assert all(0 <= float(each) < 120 for each in seconds)
    quiet = await solo.say("metrics etcd_server_(slow_apply_total|proposals_pending|read_indexes_failed_total)")
    assert quiet.split()[1::2] == ["0", "0", "0"]


@pytest.mark.parametrize(("version", "is_logged"), [("3.5.21", False), ("3.4.23", True)])
async def test_a_password_is_in_the_log_only_for_members_that_need_it(solo, version, is_logged):
    await solo.start(version=version)
    await solo.say(ROOT[0])
    await solo.stop()
    (log,) = solo.data_dir.glob("member/wal/*.wal")
    assert (b"sesame" in log.read_bytes()) == is_logged


async def test_a_signed_token_outlives_a_restart_but_not_a_change_of_the_users(solo, tmp_path):
    (tmp_path / "secret").write_text("s" * 32)
    flag = f"--auth-token=jwt,sign-method=HS256,priv-key={tmp_path}/secret"
    await solo.start(flag)
    for line in (*ROOT, "Auth/AuthEnable", 'Auth/Authenticate name: "root" password: "sesame"'):
        await solo.say(line)
    await solo.stop()
    await solo.start(flag)
    assert await solo.say('KV/Put key: "k"') == "@2"
    await solo.say('Auth/RoleAdd name: "r"')
    assert "revision of auth store is old" in await solo.say('KV/Put key: "k"')


async def test_snapshots_add_to_the_database_and_a_restart_finds_every_key(solo):
    async def put_until_snapshots(count):
        while len(list(solo.data_dir.glob("member/snap/*.snap"))) < count:
            keys.append(f"key{len(keys)}")
            await solo.say(f'KV/Put key: "{keys[-1]}"')

    keys = []
    database = solo.data_dir / "member/snap/db"
    await solo.start("--snapshot-count=5")
    await put_until_snapshots(1)
    with database.open("rb") as before:
        await put_until_snapshots(3)
        assert os.path.samestat(os.fstat(before.fileno()), database.stat())
    everything = await solo.say('KV/Range key: "key" range_end: "kez"')
    assert all(f'"{key}"' in everything for key in keys)
    await solo.stop()
    await solo.start()
    assert await solo.say('KV/Range key: "key" range_end: "kez"') == everything


def test_a_signed_token_is_valid_for_its_ttl_and_its_key(tmp_path):
    authority = Authority(tmp_path, "ca")
    own = authority.issue("own")
    clock = SimpleNamespace(wall=lambda: 1000)
    public = f"jwt,sign-method=ES256,pub-key={own.cert}"
    token = jwt_tokens.parse(f"{public},priv-key={own.key},ttl=10s", clock).sign(Caller("u", 3))
    verifier = jwt_tokens.parse(public, clock)
    with pytest.raises(RpcError):
        verifier.sign(Caller("u", 3))
    with pytest.raises(RpcError, match="invalid auth token"):
        jwt_tokens.parse(f"jwt,sign-method=ES256,pub-key={authority.issue('other').cert}", clock).caller_of(token)
    clock.wall = lambda: 1009
    assert verifier.caller_of(token) == Caller("u", 3)
    clock.wall = lambda: 1010
    with pytest.raises(RpcError, match="invalid auth token"):
        verifier.caller_of(token)
    for flag in (f"jwt,sign-method={method},priv-key={own.key},colour=red" for method in ("ES256", "HS256")):
        alone = jwt_tokens.parse(flag, clock)
        assert alone.caller_of(alone.sign(Caller("u", 3))) == Caller("u", 3)
    for method, cause in (("RS256", "not of the type"), ("HS256", "missing key data"), ("none", "signature method")):
        with pytest.raises(FlagError, match=cause):
            jwt_tokens.parse(public.replace("ES256", method), clock)
    wrong_keys = (f"priv-key={path}" for path in (tmp_path / "none", own.cert, authority.issue("third").key))
    for mistake in ("ttl=0s", "ttl=soon", "ttl", "sign-method=ES256", *wrong_keys):
        with pytest.raises(FlagError, match="invalid auth-token options"):
            jwt_tokens.parse(f"{public},{mistake}", clock)


@pytest.mark.slow
async def test_an_older_release_starts_only_after_a_downgrade(solo, monkeypatch):
    monkeypatch.setattr(version_monitor, "INTERVAL_S", 0.02)
    enable = 'Maintenance/Downgrade action: ENABLE version: "3.5"'
    await solo.start()
    await solo.say(enable)
    await solo.wait("GET /version", '"etcdcluster":"3.5.0","storage":"3.5.0"')
    assert "downgrade job in progress" in await solo.say('Maintenance/Downgrade version: "3.4"')
    await solo.say("Maintenance/Downgrade action: CANCEL")
    await solo.wait("GET /version", '"etcdcluster":"3.6.0","storage":"3.6.0"')
    await solo.stop()
    assert storage_version.of(offline.database(solo.data_dir)[1]) == (3, 6)
    with pytest.raises(bootstrap.InvalidDowngrade):
        await solo.start(version="3.5.21")

    await solo.start()
    await solo.say(enable)
    await solo.wait("GET /version", '"etcdcluster":"3.5.0","storage":"3.5.0"')
    assert 'downgradeInfo { enabled: true targetVersion: "3.5.0" }' in await solo.say("Maintenance/Status")
    await solo.stop()
    assert storage_version.of(offline.database(solo.data_dir)[1]) == (3, 5)
    await solo.start(version="3.5.21")
    await solo.wait("peer GET /downgrade/enabled", "false")
    assert "not supported" in await solo.say('Maintenance/Downgrade action: ENABLE version: "3.4"')


def test_a_database_migrates_only_between_known_layouts():
    meta = {b"term": b"\0\2"}
    assert storage_version.marked(meta, (3, 6)) == {**meta, b"storageVersion": b"3.6.0"}
    assert storage_version.marked({**meta, b"storageVersion": b"3.6.0"}, (3, 5)) == meta
    with pytest.raises(storage_version.StorageVersionError, match="missing term"):
        storage_version.of({})
    storage_version.check((3, 5), (3, 6), (3, 6))
    for current, target, message in (((3, 6), (4, 6), "major"), ((3, 5), (3, 8), "3.7.0"), ((3, 8), (3, 5), "3.8.0")):
        with pytest.raises(storage_version.StorageVersionError, match=message):
            storage_version.check(current, target, (3, 6))


async def test_v2_keys_of_a_stopped_member_are_migrated(solo):
    await solo.start()
    await solo.say("PUT /v2/keys/d/a value=1")
    await solo.say("PUT /v2/keys/d/brief value=2&ttl=5000")
    await solo.say('KV/Put key: "k"')
    await solo.stop()
    state = offline.recover(solo.data_dir, solo.data_dir / "member/wal")
    assert [node["key"] for node in offline.v2_nodes(state, with_ttl=True)] == ["/", "/d", "/d/a", "/d/brief"]
    offline.write_pairs(solo.data_dir, state, offline.as_pairs(offline.v2_nodes(state, with_ttl=False)))
    await solo.start()
    assert await solo.say('KV/Range key: "/" range_end: "z"') == (
        '@4 kvs { key: "/d/a" create_revision: 4 mod_revision: 4 version: 1 value: "1" } '
        'kvs { key: "k" create_revision: 2 mod_revision: 2 version: 1 } count: 2'
    )


@pytest.mark.parametrize("with_v3", [False, True])
async def test_a_backup_starts_a_cluster_of_its_own(solo, tmp_path, with_v3):
    await solo.start()
    await solo.say("PUT /v2/keys/a value=1")
    await solo.say('KV/Put key: "k"')
    await solo.stop()
    before = dict(solo.client.ids)
    copy = tmp_path / "copy"
    directories = (solo.data_dir, solo.data_dir / "member/wal", copy, copy / "member/wal")
    backup.backup(*directories, with_v3)
    assert offline.has_v2_content(copy)
    with pytest.raises(offline.OfflineError, match="file already exists"):
        backup.backup(*directories, with_v3)
    await solo.start(f"--data-dir={copy}", "--force-new-cluster")
    assert '"value":"1"' in await solo.say("GET /v2/keys/a")
    assert ("count: 1" in await solo.say('KV/Range key: "k"')) == with_v3
    assert not before.items() & solo.client.ids.items()


async def test_a_directory_that_was_copied_while_in_use_goes_on_from_its_database(solo, tmp_path):
    log = solo.data_dir / "member/wal"
    await solo.start()
    shutil.copytree(log, tmp_path / "early")
    await solo.say('KV/Put key: "k"')
    await solo.stop()
    shutil.rmtree(log)
    log.mkdir()
    with pytest.raises(offline.OfflineError, match="^wal: file not found$"):
        offline.recover(solo.data_dir, log)
    (tmp_path / "early").rename(log)
    for revision in (3, 4):
        await solo.start()
        assert await solo.say('KV/Put key: "k"') == f"@{revision}"
        await solo.stop()

    (solo.data_dir / "member/snap/db").write_bytes(bytes(8192))
    with pytest.raises(StartupError, match="failed to open database"):
        await solo.start()
    (solo.data_dir / "member/snap/db").write_bytes(b"")
    with pytest.raises(StartupError, match="failed to recover v3 backend"):
        await solo.start()
    with pytest.raises(offline.OfflineError, match="failed to recover v3 backend"):
        offline.recover(solo.data_dir, log)
    with pytest.raises(offline.OfflineError, match="no such file"):
        offline.database(solo.data_dir)
