"""Servers that take turns at compacting, over an etcd that has one key."""

import pytest

from kubette.etcd_api import kv_pb2
from kubette.etcd_api import rpc_pb2 as pb
from kubette.kube_apiserver.compactor import Compactor


class Etcd:
    def __init__(self):
        self.revision, self.version, self.compacted = 100, 0, []

    async def range(self, key):
        return pb.RangeResponse(
            header={"revision": self.revision}, kvs=[kv_pb2.KeyValue(version=self.version)] if self.version else []
        )

    async def txn(self, request):
        if request.compare[0].version != self.version:
            return pb.TxnResponse(
                header={"revision": self.revision}, responses=[{"response_range": await self.range(b"")}]
            )
        self.version += 1
        return pb.TxnResponse(header={"revision": self.revision}, succeeded=True)

    async def compact(self, revision):
        self.compacted.append(revision)


async def started(etcd):
    compactor = Compactor(etcd, 300)
    await compactor.begin()
    return compactor


async def test_servers_that_live_for_one_interval_each_keep_the_history_short():
    etcd = Etcd()
    for _ in range(3):
        compactor = await started(etcd)
        etcd.revision += 100
        await compactor.tick()
    assert etcd.compacted == [100, 200, 300]


async def test_of_several_servers_one_compacts_and_another_takes_over():
    etcd = Etcd()
    servers = [await started(etcd), await started(etcd)]
    for alive in (servers, servers, servers[1:]):
        etcd.revision += 100
        for server in alive:
            await server.tick()
    assert etcd.compacted == [100, 200, 300]


async def test_the_first_round_of_a_running_server_compacts():
    class Stopped(Exception):
        pass

    class Once(Etcd):
        async def compact(self, revision):
            raise Stopped

    etcd = Once()
    with pytest.raises(Stopped):
        await Compactor(etcd, 0).run()
    assert etcd.version == 1
