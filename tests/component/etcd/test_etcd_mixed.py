"""Clusters of our members and of real ones of etcd 3.4 together: who leads, who joins and who is replaced makes no
difference to anybody.
"""

import asyncio
import contextlib
import json
import urllib.request
from pathlib import Path

import grpc
import pytest

from harness.etcd import etcd_processes as etcd
from harness.etcd.etcd_calls import CallError, Calls
from harness.etcd.etcd_clients import Clients
from harness.etcd.etcd_cluster import LOOK_S, TIMERS, WAIT_S, Cluster
from harness.etcd.etcd_processes import OURS, REAL, Member
from harness.processes.ports import free_ports
from kubette.etcd.storage import bbolt
from kubette.etcd_api import rpc_pb2 as pb

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcd", "etcdctl")]

ROOT = "--user=root:pw"
# of etcdctl, by API
PATIENT = {"2": ("--timeout=50s", "--total-timeout=50s"), "3": ("--dial-timeout=50s", "--command-timeout=50s")}
# of a database: what every member has alike
SAME = (b"alarm", b"auth", b"authRoles", b"cluster", b"lease", b"members", b"members_removed")


async def ctl(url: str, *words: str, api: str = "3") -> str:
    done = await asyncio.to_thread(etcd.run, REAL, ["--endpoints", url, *PATIENT[api], *words], api=api)
    assert done.code == 0, (words, done)
    return done.stdout


async def lead(cluster: Cluster, index: int) -> None:
    async with asyncio.timeout(WAIT_S):
        while (leader := await cluster.wait_leader()) != index:
            async with Calls(cluster.url(leader)) as calls:
                with contextlib.suppress(CallError):  # it is given up when it takes longer than an election
                    await calls.move_leader(cluster.ids[index])


async def cluster_version(cluster: Cluster, index: int, wanted: str) -> None:
    """Until a member says that the cluster works as this version."""

    def read() -> str:
        with urllib.request.urlopen(cluster.url(index) + "/version", timeout=WAIT_S) as answer:
            return str(json.load(answer)["etcdcluster"])

    async with asyncio.timeout(WAIT_S):
        while await asyncio.to_thread(read) != wanted:  # noqa: ASYNC110  # another process
            await asyncio.sleep(LOOK_S)


async def buckets(url: str) -> dict[bytes, dict[bytes, bytes]]:
    async with Calls(url) as calls:
        await calls.get(b"x")  # by then it has applied what any other member has
        database = bbolt.Database((await calls.snapshot())[:-32])
    return {name: dict(database.items(name)) for name in SAME}


async def exchange(here: str, there: str) -> None:
    """What is done at one member is known to another, whatever it is."""
    async with Calls(here) as one, Calls(there) as other:
        watch = other.watch()
        create = pb.WatchCreateRequest(key=b"watched")
        await watch.write(pb.WatchRequest(create_request=create).SerializeToString())
        assert pb.WatchResponse.FromString(await watch.read()).created
        lease = await one.grant(100)
        put = pb.RequestOp(request_put=pb.PutRequest(key=b"watched", value=b"1", lease=lease))
        answer = await one.txn([pb.Compare(key=b"watched", target=pb.Compare.VERSION, version=0)], [put])
        assert answer.succeeded
        (event,) = pb.WatchResponse.FromString(await watch.read()).events
        assert (event.kv.value, event.kv.mod_revision) == (b"1", answer.header.revision)
        assert await other.keep_alive(lease) == 100
        asked = pb.LeaseTimeToLiveRequest(ID=lease, keys=True)
        for each in (one, other):
            assert (await each.call("Lease/LeaseTimeToLive", asked, pb.LeaseTimeToLiveResponse)).keys == [b"watched"]
        await other.revoke(lease)
        assert pb.WatchResponse.FromString(await watch.read()).events[0].type == 1, "deleted"
        watch.cancel()
        assert not (await one.get(b"watched")).kvs  # a real leader renews a lease whose end it has yet to apply
        assert [await each.keep_alive(lease) for each in (one, other)] == [0, 0]
        # While there is no space: what could put something is refused, also if it would not.
        full = {"alarm": pb.NOSPACE, "memberID": 1}
        await one.put(b"deleted", b"1")
        await one.call("Maintenance/Alarm", pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, **full), pb.AlarmResponse)
        delete = pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=b"deleted"))
        for each in (one, other):
            with pytest.raises(CallError, match="database space exceeded"):
                await each.txn([], [delete], [put])
        await one.txn([], [delete])
        await other.call(
            "Maintenance/Alarm", pb.AlarmRequest(action=pb.AlarmRequest.DEACTIVATE, **full), pb.AlarmResponse
        )
        revision = (await one.put(b"after", b"1")).header.revision
        await one.compact(revision)
        with pytest.raises(CallError) as refused:
            await other.range(b"after", revision=revision - 1)
        assert refused.value.code() is grpc.StatusCode.OUT_OF_RANGE
        await one.put(b"later", b"1")  # what is compacted cannot be compared
    await ctl(here, "set", "/v2", "1", api="2")
    assert await ctl(there, "get", "--quorum", "/v2", api="2") == "1\n"


async def protect(here: str, there: str) -> None:
    """Users made at one member log in at the other; a password is changed there."""
    for words in (
        ("user", "add", "root:pw"),
        ("role", "add", "root"),
        ("user", "grant-role", "root", "root"),
        ("user", "add", "reader:pw"),
    ):
        await ctl(here, *words)
    await ctl(there, "role", "add", "r")
    await ctl(there, "role", "grant-permission", "r", "read", "after")
    await ctl(here, "user", "grant-role", "reader", "r")
    await ctl(there, "auth", "enable")
    for url in (here, there):
        async with Calls(url) as calls:
            # a linearizable read: from now on this member knows that it is on
            with pytest.raises(CallError, match="user name is empty"):
                await calls.get(b"after")
        assert await ctl(url, "--user=reader:pw", "get", "after", "--print-value-only") == "1\n"
        refused = await asyncio.to_thread(
            etcd.run, REAL, ["--endpoints", url, *PATIENT["3"], "--user=reader:pw", "put", "after", "2"]
        )
        assert "permission denied" in refused.stderr
    await ctl(here, ROOT, "auth", "disable")


async def test_members_of_both_kinds_are_one_cluster(tmp_path: Path) -> None:
    # Most calls are made once, and a real member that misses its leader for this long deposes it.
    async with Cluster(tmp_path, 3, "--enable-v2", "--election-timeout=2000", kinds=(OURS, OURS, REAL)) as cluster:
        async with Clients(cluster.urls, 6) as clients:
            for index in (2, 0):
                await lead(cluster, index)
                await asyncio.gather(*(clients.wait_acked(20, url) for url in cluster.urls))
                cluster.kill(index)
                await asyncio.gather(*(clients.wait_acked(20, cluster.url(each)) for each in cluster.alive()))
                cluster.start(index)
                await cluster.wait_serving([index])
        clients.check()
        ours, real = cluster.url(0), cluster.url(2)
        await exchange(ours, real)
        await exchange(real, ours)
        await protect(ours, real)
        await cluster.wait_equal()
        assert await buckets(ours) == await buckets(real)
        cluster.logs_are_clean()


async def test_a_cluster_changes_hands_member_by_member_and_back(tmp_path: Path) -> None:
    """The way from etcd to us, and back, without a backup.

    Among ours alone the cluster is a newer one, which real members of 3.4 could not join.
    """
    # A strict real member lets five quiet seconds pass between two changes.
    async with Cluster(tmp_path, 3, "--strict-reconfig-check=false", kinds=(REAL, REAL, REAL)) as cluster:
        async with Clients(cluster.urls, 6) as clients:
            for kind, version in ((OURS, "3.6.0"), (REAL, "3.4.0")):
                for index in range(3):
                    await cluster.replace(index, kind)
                await cluster_version(cluster, 0, version)
                await asyncio.gather(*(clients.wait_acked(5, url) for url in cluster.urls))
        clients.check()
        await cluster.wait_equal()
        cluster.logs_are_clean()


async def test_an_old_member_may_start_after_ours_have_founded_the_cluster(tmp_path: Path) -> None:
    """Ours could not know its release, and have written requests that it cannot read."""
    ports = [free_ports(2) for _ in range(3)]
    initial = ",".join(f"m{index}=http://127.0.0.1:{peer}" for index, (_, peer) in enumerate(ports))
    with contextlib.ExitStack() as stack:
        for index, kind in enumerate((OURS, OURS, REAL)):
            name = f"m{index}"
            flags = (f"--initial-cluster={initial}", *TIMERS)
            member = Member(
                kind, tmp_path / name, *ports[index], *flags, name=name, variables={"KUBETTE_ETCD_VERSION": ""}
            )
            stack.callback(member.kill)
            if index:
                member.wait_serving()
                await ctl(member.url, "put", name, "1")
        assert await ctl(member.url, "get", "m1", "--print-value-only") == "1\n"


async def test_a_real_member_sends_ours_its_snapshot(tmp_path: Path) -> None:
    client, peer, our_client, our_peer = free_ports(4)
    urls = [f"http://127.0.0.1:{port}" for port in (client, peer, our_peer)]
    # How little of the log is left can be told to 3.4 in a file alone.
    said = {
        "name": "m0",
        "data-dir": str(tmp_path / "real"),
        "listen-client-urls": urls[0],
        "advertise-client-urls": urls[0],
        "listen-peer-urls": urls[1],
        "initial-advertise-peer-urls": urls[1],
        "initial-cluster": f"m0={urls[1]}",
        "enable-v2": True,
        "snapshot-count": 10,
        "SnapshotCatchUpEntries": 5,
    }
    (tmp_path / "etcd.yaml").write_text(json.dumps(said))
    members = [Member(REAL, tmp_path / "real", client, peer, f"--config-file={tmp_path / 'etcd.yaml'}")]
    try:
        members[0].wait_serving()
        await ctl(urls[0], "set", "/v2", "1", api="2")
        async with Calls(urls[0]) as calls:
            lease = await calls.grant(100)
            for number in range(30):
                await calls.put(b"key%d" % number, b"1", lease)
            await calls.add_member(urls[2])
        flags = (f"--initial-cluster=m0={urls[1]},m1={urls[2]}", "--initial-cluster-state=existing", "--enable-v2")
        for _ in range(2):  # and it can begin with what it has kept of it
            members.append(
                Member(
                    OURS,
                    tmp_path / "ours",
                    our_client,
                    our_peer,
                    *flags,
                    name="m1",
                    variables={"KUBETTE_ETCD_VERSION": ""},
                )
            )
            members[-1].wait_serving()
            async with Calls(members[-1].url) as calls:
                # The real one alone is no majority, and may have to be elected anew before it can send anything.
                assert len((await calls.range(b"key", b"kez", timeout_s=WAIT_S)).kvs) == 30
            assert await ctl(members[-1].url, "get", "/v2", api="2") == "1\n"
            assert await buckets(urls[0]) == await buckets(members[-1].url)
            members.pop().kill()
    finally:
        for member in members:
            member.kill()
