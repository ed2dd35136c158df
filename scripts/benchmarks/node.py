"""Benchmarks one worker in two setups: our kubelet on the embedded runtime, and upstream's kubelet on containerd and
runc.

The control plane is ours both times.
"""

import asyncio
import shutil
import tempfile
import time
from collections.abc import Callable
from typing import Any

import psutil
import uvloop

from benchmarks import control_planes
from benchmarks.apiserver import TIMEOUT_S
from benchmarks.table import Row
from harness.kube_api import apiserver
from harness.session import judges
from kubette import Cluster, ClusterConfig
from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig, resources
from kubette.client.rest import Client

NODE = "node01"
COMMAND = ["sh", "-c", "trap exit TERM; sleep 1000 & wait"]
# With a pull for each pod, many at once would measure registryPullQPS and its back-off.
SPEC = {
    "nodeName": NODE,
    "containers": [{"name": "main", "image": "busybox", "imagePullPolicy": "IfNotPresent", "command": COMMAND}],
}
NODE_PROGRAMS = ("kubelet", "containerd")  # its shims too


async def _until(
    api: Client, names: set[str], act: Callable[[str], Any], is_done: Callable[[str, Object], bool]
) -> float:
    """Call `act` on each pod, and return the seconds until a watch shows that all are done."""
    version = (await api.list(resources.PODS, limit=1))["metadata"]["resourceVersion"]
    changes, left = api.watch(resources.PODS, "default", resource_version=version, bookmarks=False), set(names)
    async with asyncio.timeout(TIMEOUT_S), changes:
        began = time.monotonic()
        await asyncio.gather(*map(act, names))
        async for kind, pod in changes:
            left -= {pod["metadata"]["name"]} if is_done(kind, pod) else set()
            if not left:
                return time.monotonic() - began
    raise SystemExit(f"the watch ended before that of {', '.join(left)}")


async def _start(api: Client, *names: str) -> float:
    def create(name: str) -> Any:
        return api.create(resources.PODS, "default", {"metadata": {"name": name}, "spec": SPEC})

    return await _until(api, set(names), create, lambda _, pod: pod["status"].get("phase") == "Running")


async def _remove(api: Client, name: str) -> float:
    return await _until(
        api, {name}, lambda name: api.delete(resources.PODS, "default", name), lambda kind, _: kind == "DELETED"
    )


async def _figures(cluster: Cluster, rounds: int, many: int, idle_s: float) -> list[tuple[Row, float]]:
    figures = []
    async with Client(kubeconfig.from_file(str(cluster.kubeconfig))) as api:
        await _start(api, "pulls-the-image")
        for _ in range(rounds):
            figures.append((Row("one pod, from creation to Running", "s"), await _start(api, "single")))
            figures.append((Row("one pod, from deletion until it is gone", "s"), await _remove(api, "single")))
        figures.append(
            (
                Row(f"{many} pods at once, all Running", "s"),
                await _start(api, *(f"many-{number}" for number in range(many))),
            )
        )
    init = psutil.Process(next(machine["pid"] for machine in cluster.status()["machines"] if machine["name"] == NODE))
    await asyncio.sleep(idle_s / 2)
    parts = [each for each in init.children() if each.name().startswith(NODE_PROGRAMS)]
    before_s = sum(map(control_planes.cpu_s, parts))
    await asyncio.sleep(idle_s)
    return [
        *figures,
        (
            Row(f"kubelet and runtime with {many} pods, % of a core", "%"),
            100 * (sum(map(control_planes.cpu_s, parts)) - before_s) / idle_s,
        ),
        (
            Row(f"kubelet and runtime with {many} pods, memory (PSS)", "MB"),
            sum(part.memory_full_info().pss for part in parts) / 2**20,
        ),
    ]


def _measured(is_real: bool, quick: bool) -> list[tuple[Row, float]]:
    runtime = "containerd" if is_real else "embedded"
    config = ClusterConfig(workers=1, kubernetes_version=apiserver.REAL_RELEASE, runtime=runtime)
    with tempfile.TemporaryDirectory(prefix="kubette-bench-") as home, Cluster.create(config, home=home) as cluster:
        if is_real:
            node = cluster.machines[NODE]
            shutil.copy(str(judges.find("kubelet")), node.root / "opt")
            node.run("systemctl stop kubelet && mount --bind /opt/kubelet /usr/bin/kubelet && systemctl start kubelet")
        return uvloop.run(_figures(cluster, *((1, 3, 1.0) if quick else (5, 30, 20.0))))


def measure(quick: bool) -> None:
    title = "A worker; single pods are the median of five"
    control_planes.compare(
        title, lambda is_real: _measured(is_real, quick), needs=("kubelet", "ctr", "runc", "/usr/lib/cni/ptp")
    )
