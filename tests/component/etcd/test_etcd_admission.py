"""What a member serves that has no vote yet, or no leader: the same as the real one."""

import asyncio
from pathlib import Path

import grpc.aio
import pytest

from harness.etcd import etcd_processes as etcd
from harness.etcd.etcd_calls import Calls
from harness.etcd.etcd_cluster import LOOK_S, WAIT_S, Cluster
from harness.etcd.etcd_processes import OURS, REAL
from harness.processes.ports import free_ports
from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_client.client import Client

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcd")]

SERIALIZABLE = pb.RangeRequest(key=b"k", serializable=True).SerializeToString()
LINEARIZABLE = pb.RangeRequest(key=b"k").SerializeToString()
UNARY = {
    "KV": "Put DeleteRange Txn Compact",
    "Lease": "LeaseGrant LeaseRevoke LeaseTimeToLive LeaseLeases",
    "Cluster": "MemberAdd MemberRemove MemberUpdate MemberList MemberPromote",
    "Maintenance": "Alarm Status Defragment Hash HashKV MoveLeader",
    "Auth": "AuthEnable AuthDisable Authenticate UserAdd UserGet UserList RoleAdd RoleGet RoleList",
}
STREAMS = ("Watch/Watch", "Lease/LeaseKeepAlive")  # and a snapshot, which 3.6 lets a learner give, and 3.4 does not
REFUSED = "etcdserver: rpc not supported for learner"

Metadata = tuple[tuple[str, str], ...]


async def unary(channel: grpc.aio.Channel, method: str, body: bytes, metadata: Metadata = ()) -> str:
    """How a call ends."""
    call = channel.unary_unary(f"/etcdserverpb.{method}")(body, metadata=metadata, timeout=20)
    return f"{(await call.code()).name} {await call.details()}"


async def stream(channel: grpc.aio.Channel, method: str, metadata: Metadata = ()) -> str:
    """How a stream ends on which nothing is said."""
    call = channel.stream_stream(f"/etcdserverpb.{method}")(metadata=metadata, timeout=20)
    return f"{(await call.code()).name} {await call.details()}"


def connected(url: str) -> grpc.aio.Channel:
    return grpc.aio.insecure_channel(url.removeprefix("http://"))


async def test_a_learner_serves_what_the_real_one_does(tmp_path: Path) -> None:
    seen = {}
    for kind in (OURS, REAL):
        ports = free_ports(4)
        with etcd.serving(kind, tmp_path / f"{kind}0", ports[:2]) as voter:
            async with Calls(voter.url) as calls:
                peer_url = f"http://127.0.0.1:{ports[3]}"
                await calls.get(b"k", timeout_s=WAIT_S)  # the real one lets clients in before it has a leader
                await calls.add_learner(peer_url)
            cluster = f"--initial-cluster=m0={voter.peer_url},m1={peer_url}"
            with etcd.serving(
                kind, tmp_path / f"{kind}1", ports[2:], cluster, "--initial-cluster-state=existing", name="m1"
            ) as learner:
                async with connected(learner.url) as channel:
                    requests = [
                        (f"{service}/{name}", b"") for service, names in UNARY.items() for name in names.split()
                    ]
                    requests += [("KV/Range", SERIALIZABLE), ("KV/Range", LINEARIZABLE)]
                    seen[kind] = [(method, await unary(channel, method, body)) for method, body in requests]
                    seen[kind] += [(method, await stream(channel, method)) for method in STREAMS]
                # Ours goes on to the next one: kubeadm and the API servers may meet a machine that is just joining.
                async with Client([learner.url, voter.url]) as client:
                    assert len((await client.member_list()).members) == 2
                    await client.put(b"k", b"v")
                async with Client([learner.url, voter.url]) as client, client.watch(b"k", start_revision=1) as watcher:
                    assert (await anext(watcher)).events[0].kv.value == b"v"
    # The code has changed since 3.4.
    assert seen[OURS] == [
        (method, ended.replace(f"UNAVAILABLE {REFUSED}", f"FAILED_PRECONDITION {REFUSED}"))
        for method, ended in seen[REAL]
    ]


async def test_who_wants_a_leader_is_told_at_once_that_there_is_none(tmp_path: Path) -> None:
    """By unary calls and by streams; the others wait for one."""
    wanted = (("hasleader", "true"),)
    for kind in (OURS, REAL):
        directory = tmp_path / kind
        directory.mkdir()
        async with Cluster(directory, 2, kinds=[kind] * 2) as cluster, connected(cluster.url(0)) as channel:
            cluster.kill(1)
            async with asyncio.timeout(WAIT_S):
                while True:
                    status = await cluster.status(0)
                    if status is not None and not status.leader:
                        break
                    await asyncio.sleep(LOOK_S)
            assert await unary(channel, "KV/Range", SERIALIZABLE) == "OK "
            told = [
                await unary(channel, "KV/Range", SERIALIZABLE, wanted),
                *[await stream(channel, method, wanted) for method in STREAMS],
            ]
            assert told == ["UNAVAILABLE etcdserver: no leader"] * 3, kind
