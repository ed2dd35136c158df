"""Measures the CPU time that a write costs the API server and etcd, as the number of pods grows.

The pods are written directly to etcd, which is quick.
"""

import asyncio
import itertools
from collections.abc import Awaitable, Callable, Iterable, Sequence

import orjson
import psutil
import uvloop

from benchmarks import control_planes
from benchmarks.apiserver import CLIENTS, KINDS
from benchmarks.table import Row
from kubette import etcd_client
from kubette.client import kubeconfig, resources
from kubette.client.rest import Client
from kubette.etcd_api import rpc_pb2 as pb

PUTS_A_TRANSACTION = 100


async def _fill(etcd: str, sample: bytes, numbers: range) -> None:
    async with etcd_client.Client([etcd], timeout_s=120) as client:
        for first in range(0, len(numbers), PUTS_A_TRANSACTION):
            names = (b"filled-%d" % number for number in numbers[first : first + PUTS_A_TRANSACTION])
            puts = (
                pb.PutRequest(key=b"/registry/pods/default/" + name, value=sample.replace(b"sample", name))
                for name in names
            )
            await client.txn(pb.TxnRequest(success=[pb.RequestOp(request_put=put) for put in puts]))


async def _cost_ms(names: Sequence[str], write: Callable[[str], Awaitable[object]]) -> float:
    async def one_client(left: Iterable[str]) -> None:
        for name in left:
            await write(name)

    servers, left = psutil.Process().children(), iter(names)
    before_s = sum(map(control_planes.cpu_s, servers))
    await asyncio.gather(*(one_client(left) for _ in range(CLIENTS)))
    return 1000 * (sum(map(control_planes.cpu_s, servers)) - before_s) / len(names)


async def _figures(is_real: bool, sizes: Sequence[int], rounds: int, writes: int) -> list[tuple[Row, float]]:
    figures, pod, pods = [], KINDS[1].sample, resources.PODS
    with control_planes.running(is_real, "--disable-admission-plugins=ServiceAccount") as plane:
        async with Client(kubeconfig.from_file(str(plane.server.kubeconfig))) as api:
            sample = await api.create(pods, "default", {**pod, "metadata": {"name": "sample"}})
            del sample["metadata"]["resourceVersion"]
            verbs: dict[str, Callable[[str], Awaitable[object]]] = {
                "create": lambda name: api.create(pods, "default", {**pod, "metadata": {"name": name}}),
                "patch": lambda name: api.patch(pods, "default", name, {"metadata": {"labels": {"patched": "yes"}}}),
                "delete": lambda name: api.delete(pods, "default", name),
            }
            for had, size in itertools.pairwise((0, *sizes)):
                await api.list(pods, limit=1)  # This makes the server keep a cache of pods.
                await _fill(plane.server.etcd, orjson.dumps(sample), range(had, size))
                # These writes let the cache catch up.
                for name in (f"warm-{number}" for number in range(writes // 10)):
                    for write in verbs.values():
                        await write(name)
                for _, (verb, write) in itertools.product(range(rounds), verbs.items()):
                    figures.append(
                        (
                            Row(f"{verb} among {size:,} pods", "ms"),
                            await _cost_ms([f"new-{number}" for number in range(writes)], write),
                        )
                    )
    return figures


def measure(quick: bool) -> None:
    sizes, rounds, writes = ((100, 300), 1, 20) if quick else ((1000, 10_000, 100_000), 5, 300)
    title = f"CPU time of kube-apiserver and etcd for one write, median of {rounds}"
    control_planes.compare(title, lambda is_real: uvloop.run(_figures(is_real, sizes, rounds, writes)))
