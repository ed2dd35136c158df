"""Each scheduler over its own API server and etcd. Nodes are plain objects in three zones; the pods belong to a
Service, so they are spread.

A rate is from the first pod's creation, by 32 clients, to the last one's binding. A decision's time is what the
scheduler's own metric says of pods that come singly.
"""

import asyncio
import re
import time
from collections.abc import Iterator

import uvloop

from benchmarks import control_planes
from benchmarks.apiserver import CLIENTS, TIMEOUT_S
from benchmarks.table import Row
from harness.processes.ports import free_port
from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig, resources
from kubette.client.rest import Client

POD = {
    "metadata": {"generateName": "web-", "labels": {"app": "web"}},
    "spec": {
        "containers": [
            {"name": "main", "image": "nginx", "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}}}
        ]
    },
}


def _node(number: int) -> Object:
    labels = {"kubernetes.io/hostname": f"n{number}", "topology.kubernetes.io/zone": f"z{number % 3}"}
    return {
        "metadata": {"name": f"n{number}", "labels": labels},
        "status": {"capacity": {"cpu": "32", "memory": "128Gi", "pods": "110"}},
    }


async def _create(api: Client, resource: resources.Resource, bodies: Iterator[Object]) -> None:
    async def one_client() -> None:
        for body in bodies:
            await api.create(resource, "default", body)

    await asyncio.gather(*(one_client() for _ in range(CLIENTS)))


async def _schedule(api: Client, pods: int) -> float:
    """Return the seconds until all pods are bound."""
    version = (await api.list(resources.PODS, limit=1))["metadata"]["resourceVersion"]
    async with asyncio.timeout(TIMEOUT_S), asyncio.TaskGroup() as group:
        began = time.monotonic()
        group.create_task(_create(api, resources.PODS, iter([POD] * pods)))
        while True:  # the real server ends a watch that falls behind for a moment
            async with api.watch(
                resources.PODS, resource_version=version, field_selector="spec.nodeName!=", bookmarks=False
            ) as bound:
                async for kind, pod in bound:
                    pods, version = pods - (kind == "ADDED"), pod["metadata"]["resourceVersion"]
                    if not pods:
                        return time.monotonic() - began


async def _deciding_s(scheduler: Client) -> float:
    text = (await scheduler.request_bytes("GET", "/metrics", accept="text/plain")).decode()
    return float(re.findall(r"^scheduler_scheduling_algorithm_duration_seconds_sum (\S+)", text, re.MULTILINE)[0])


async def _figures(is_real: bool, pods_by_nodes: dict[int, int], rounds: int, singles: int) -> list[tuple[Row, float]]:
    figures, port, had = [], free_port(), 0
    with control_planes.running(is_real, "--disable-admission-plugins=ServiceAccount,TaintNodesByCondition") as plane:
        process = plane.start("kube-scheduler", f"--secure-port={port}", "--authorization-always-allow-paths=/metrics")
        metrics = Client(kubeconfig.ClientConfig(f"https://127.0.0.1:{port}", insecure_skip_tls_verify=True))
        async with Client(kubeconfig.from_file(str(plane.server.kubeconfig))) as api, metrics:
            await api.create(
                resources.SERVICES,
                "default",
                {"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}},
            )
            for nodes, pods in pods_by_nodes.items():
                await _create(api, resources.NODES, map(_node, range(had, nodes)))
                had = nodes
                await _schedule(api, singles)
                for _ in range(rounds):
                    before_s = await _deciding_s(metrics)
                    for _ in range(singles):
                        await _schedule(api, 1)
                    row = Row(f"one decision, {nodes:,} nodes", "ms")
                    figures.append((row, 1000 * (await _deciding_s(metrics) - before_s) / singles))
                for _ in range(rounds if pods else 0):
                    before_s = control_planes.cpu_s(process)
                    figures.append((Row(f"pods bound, {nodes:,} nodes", "/s"), pods / await _schedule(api, pods)))
                    figures.append(
                        (
                            Row(f"scheduler's CPU time a pod, {nodes:,} nodes", "ms"),
                            1000 * (control_planes.cpu_s(process) - before_s) / pods,
                        )
                    )
    return figures


def measure(quick: bool) -> None:
    sizes, rounds, singles = ({30: 30}, 1, 3) if quick else ({100: 500, 1000: 500, 5000: 0}, 5, 10)
    control_planes.compare(
        f"kube-scheduler, median of {rounds}", lambda is_real: uvloop.run(_figures(is_real, sizes, rounds, singles))
    )
