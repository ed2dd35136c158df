"""A checkpoint need not wait for silence if etcd's history shows that there has just been some."""

import json

import pytest

from harness.etcd import etcd_processes
from harness.processes.ports import free_ports
from kubette.apimachinery import timestamps
from kubette.tools.check.etcd_server import Access
from kubette.tools.key_space import mirror
from kubette.tools.key_space.keys import KeySpace

pytestmark = pytest.mark.slow

SPACE = KeySpace("/registry")
SERVICE = b"/registry/services/specs/default/web"
NOW = 1_800_000_000.0


@pytest.fixture
def access(tmp_path):
    ports = free_ports(2)
    with etcd_processes.serving("ours", tmp_path / "data", ports):
        yield Access((f"http://127.0.0.1:{ports[0]}",))


async def renew(client, name, moment):
    spec = {"holderIdentity": name, "renewTime": timestamps.format_micro_time(moment)}
    lease = {"kind": "Lease", "metadata": {"name": name}, "spec": spec}
    put = await client.put(f"/registry/leases/kube-node-lease/{name}".encode(), json.dumps(lease).encode())
    return put.header.revision


async def was_silent(access, since):
    async with mirror.following(access, SPACE, since) as etcd:
        assert b"/registry/leases/kube-node-lease/node02" in etcd.entries
        return etcd.has_past and not etcd.changes


async def test_silence_counts_only_from_a_heartbeat_just_before_it(access):
    async with access.client() as client:
        await renew(client, "node02", NOW - 5)
        await client.put(SERVICE, b"{}")
        await renew(client, "node01", NOW - 3)
        last = await renew(client, "node02", NOW)
        assert await was_silent(access, NOW - 1)
        assert not await was_silent(access, NOW - 4), "no heartbeat is that old"
        assert not await was_silent(access, NOW + 60), "the heartbeats have stopped"
        await client.compact(last)
        assert not await was_silent(access, NOW - 1), "the history is gone"


async def test_an_object_that_has_come_and_gone_breaks_the_silence(access):
    async with access.client() as client:
        await renew(client, "node02", NOW - 3)
        await client.put(SERVICE, b"{}")
        await client.delete(SERVICE)
        assert not await was_silent(access, NOW - 1)
