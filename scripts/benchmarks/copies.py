"""A copy of a generated cluster with 200 nodes and 5,000 pods, and of one that is five times as large.

A start counts until `kubette up` returns, and is compared with the default cluster's. Then a zone is lost, which is a
third of the nodes. That counts from the first node that the controller manager gives up, until every Deployment is
whole again. The rate at which nodes are tainted is not limited, and the pods tolerate the loss for one second, so the
time is all work.

Upstream's control plane gets the same data and the same hollow nodes, without its clients' rate limits.
"""

import asyncio
import contextlib
import dataclasses
import json
import shutil
import statistics
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import psutil
import uvloop
import yaml

from benchmarks import checkouts, control_planes, generated_cluster, table
from benchmarks.startup import Kubette, new_home
from benchmarks.table import Row
from harness.kube_api import apiserver, current_etcd
from harness.session import judges
from kubette.api import hollow_nodes
from kubette.apimachinery import k8s, meta
from kubette.client import kubeconfig, resources
from kubette.client.informer import Handler, Informer
from kubette.client.rest import Client
from kubette.cluster.provision import hard_way_files
from kubette.cluster.upstream import inspection
from kubette.etcd.storage import snapshot_files
from kubette.machines import layout
from kubette.stdx.tasks import Scope

ROUNDS = 3
IDLE_CORES = 0.3  # A copy has settled when its processes use less than this.
LOSS_S_MAX = 1800.0
_CONTROLLERS = {"node-eviction-rate": "1000", "kube-api-qps": "10000", "kube-api-burst": "10000"}

UP = Row("kubette up", "s")
FIRST = Row("from then until a deleted pod's replacement has a node", "s")
MEMORY = Row("memory (PSS), before the loss", "MB")
LOSS = Row("the loss of a zone settles", "s")
LOSS_CPU = Row("CPU time for each evicted pod", "ms")
MEMORY_AFTER = Row("memory (PSS), after the loss", "MB")


def _timed(kubette: Kubette, *words: str) -> float:
    began = time.monotonic()
    kubette(*words)
    return time.monotonic() - began


def _start_s(programs: Path, rounds: int, *flags: str) -> float:
    times = []
    for _ in range(rounds):
        with new_home(programs) as kubette:
            times.append(_timed(kubette, "up", "--api-port=0", *flags))
    return statistics.median(times)


def _cpu_s(processes: list[psutil.Process]) -> float:
    return sum(control_planes.cpu_s(process) for process in processes if process.is_running())


def _memory_mb(processes: list[psutil.Process]) -> float:
    return sum(process.memory_full_info().pss for process in processes if process.is_running()) / 2**20


def _wait_idle(processes: list[psutil.Process]) -> None:
    period_s = 3.0
    for _ in range(20):
        before = _cpu_s(processes)
        time.sleep(period_s)
        if _cpu_s(processes) - before < IDLE_CORES * period_s:
            return


async def _replace_one(client: Client) -> float:
    """Delete a pod, and return how long the controllers and the scheduler need to place another."""
    began = time.monotonic()
    pods, _ = await client.list_all(resources.PODS, "team-0", label_selector="app=app-0")
    await client.delete(resources.PODS, "team-0", meta.name(pods[0]))
    known = set(map(meta.uid, pods))
    async with client.watch(resources.PODS, "team-0", label_selector="app=app-0") as events:
        async for _, pod in events:
            if meta.uid(pod) not in known and pod["spec"].get("nodeName"):
                break
    return time.monotonic() - began


async def _lose_zone(client: Client, processes: list[psutil.Process]) -> dict[Row, float]:
    selector = f"{generated_cluster.ZONE_LABEL}={generated_cluster.ZONES[0]}"
    nodes = Informer(client, resources.NODES, label_selector=selector)
    deployments = Informer(client, resources.DEPLOYMENTS)
    given_up = asyncio.Event()
    changed = asyncio.Event()
    hit: set[str] = set()
    short: set[str] = set()

    def node_updated(_: k8s.Node, node: k8s.Node) -> None:
        if not meta.is_condition_true(node, "Ready"):
            given_up.set()

    def deployment_updated(_: k8s.Deployment, deployment: k8s.Deployment) -> None:
        if deployment["status"].get("readyReplicas", 0) < generated_cluster.REPLICAS:
            hit.add(meta.key(deployment))
            short.add(meta.key(deployment))
        else:
            short.discard(meta.key(deployment))
        changed.set()

    nodes.add_handler(Handler(on_update=node_updated))
    deployments.add_handler(Handler(on_update=deployment_updated))
    async with Scope() as scope, asyncio.timeout(LOSS_S_MAX):
        for informer in (nodes, deployments):
            scope.start(informer.run())
            await informer.wait_synced()
        lost = {"metadata": {"annotations": {hollow_nodes.STATE_ANNOTATION: hollow_nodes.UNREACHABLE}}}
        for node in nodes.list():
            await client.patch(resources.NODES, "", meta.name(node), lost)
        await given_up.wait()
        began = time.monotonic()
        cpu_s = _cpu_s(processes)
        while short or len(hit) < len(deployments.list()) or not _are_all_tainted(nodes.list()):
            changed.clear()
            await changed.wait()
    evicted = len(nodes.list()) * generated_cluster.PODS_PER_NODE
    return {LOSS: time.monotonic() - began, LOSS_CPU: (_cpu_s(processes) - cpu_s) / evicted * 1000}


def _are_all_tainted(nodes: list[k8s.Node]) -> bool:
    return all(any(taint["effect"] == "NoExecute" for taint in node["spec"].get("taints") or ()) for node in nodes)


async def _rehearse(kubette: Kubette) -> dict[Row, float]:
    async with Client(kubeconfig.from_file(str(kubette.home / "kubeconfig"))) as client:
        figures = {FIRST: await _replace_one(client)}
        processes = kubette.processes()
        _wait_idle(processes)
        figures[MEMORY] = _memory_mb(processes)
        figures |= await _lose_zone(client, processes)
    return figures | {MEMORY_AFTER: _memory_mb(processes)}


@contextlib.contextmanager
def _copy(programs: Path, snapshot: Path) -> Iterator[tuple[Kubette, float]]:
    with new_home(programs) as kubette:
        config = kubette.home / "copy.json"
        config.write_text(json.dumps({"from": str(snapshot), "extraArgs": {"kube-controller-manager": _CONTROLLERS}}))
        yield kubette, _timed(kubette, "up", "--api-port=0", f"--config={config}")


def _use_upstream(kubette: Kubette, snapshot: Path) -> None:
    """Restart a copy with upstream's programs. No command does that, because they would call webhooks."""
    kubette("down")
    cluster_dir = layout.of("kubette", kubette.home)
    names = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
    paths = {"etcd": current_etcd.command()[0], **{name: apiserver.real(name)[0] for name in names}}
    programs = {name: inspection.upstream(Path(path)) for name, path in paths.items()}
    cluster_dir.save(dataclasses.replace(cluster_dir.load(), upstream_programs=programs))
    machine = cluster_dir.load().control_planes[0]
    # The real etcd is older than ours, and upstream's API server is quicker with its own Protobuf.
    data = cluster_dir.machine_root(machine.name) / "var/lib/etcd"
    shutil.rmtree(data)
    peer = f"https://{machine.address}:2380"
    snapshot_files.restore(
        snapshot,
        snapshot_files.Target(machine.name, data, data / "member/wal", [peer], f"{machine.name}={peer}", "copy"),
    )
    file = cluster_dir.machine_root(machine.name) / hard_way_files.SCHEDULER_CONFIG
    scheduler = yaml.safe_load(file.read_text())
    scheduler["clientConnection"] |= {"qps": 10000, "burst": 10000}
    file.write_text(yaml.safe_dump(scheduler))
    kubette("up")


def _measure_size(programs: Path, snapshot: Path, has_real: bool) -> None:
    with _copy(programs, snapshot) as (kubette, up_s):
        sides = {"ours": {UP: up_s, **uvloop.run(_rehearse(kubette))}}
    if has_real:
        with _copy(programs, snapshot) as (kubette, _):
            _use_upstream(kubette, snapshot)
            sides["real"] = uvloop.run(_rehearse(kubette))
            del sides["real"][FIRST]  # This was not its first start.
    table.show_sides(sides)


def measure(quick: bool, big: bool) -> None:
    nodes = 6 if quick else 200
    rounds = 1 if quick else ROUNDS
    (programs,) = checkouts.programs(None)
    missing = judges.missing(*control_planes.PROGRAMS)
    with tempfile.TemporaryDirectory(prefix="kubette-bench-") as folder:
        snapshot = Path(folder, "snapshot.db")
        generated_cluster.write_snapshot(snapshot, nodes)
        print(f"Starts on {psutil.cpu_count()} cores, with {nodes} nodes in a copy; medians of {rounds}\n", flush=True)
        _start_s(programs, 1)  # A checkout's first start also compiles its source.
        starts = {
            "the default cluster": _start_s(programs, rounds),
            "an etcd snapshot": _start_s(programs, rounds, f"--from={snapshot}"),
        }
        generated_cluster.write_sqlite(Path(folder, "state.db"), nodes)
        starts["kine's SQLite"] = _start_s(programs, rounds, f"--from={folder}/state.db")
        for suffix in ("json", "yaml"):
            generated_cluster.write_dump(Path(folder, f"dump.{suffix}"), nodes)
            flags = (f"--from={folder}/dump.{suffix}", "--accept-incomplete")  # It has only what the workloads need.
            starts[f"a dump in {suffix.upper()}"] = _start_s(programs, rounds, *flags)
        rows = [[title, table.shown(s, "s"), f"{s / starts['the default cluster']:.2f}"] for title, s in starts.items()]
        table.show([["", "kubette up", "÷ the default cluster"], *rows])
        for count in (nodes, 5 * nodes) if big else (nodes,):
            generated_cluster.write_snapshot(snapshot, count)
            pods = count * generated_cluster.PODS_PER_NODE
            real = missing or apiserver.REAL_RELEASE
            print(f"\nA copy of {count:,} nodes and {pods:,} pods beside the real one ({real})\n", flush=True)
            _measure_size(programs, snapshot, has_real=not missing and count == nodes)
