"""`scripts/bench churn`: does any process of a default cluster keep growing while 10,000 short pods come and go?

Each pod has a name of its own, and is deleted as soon as it has done its work. After each tenth of the pods, the
cluster is measured with none of them left. Memory is a process's share of anonymous pages, as in `soak`. The growth is
the slope of a line through the last four measurements.

etcd and the API server hold each Event for an hour, so they cannot level off any sooner. With `--expire`, an Event
lives for five minutes.
"""

import asyncio
import contextlib
import os
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import psutil
import uvloop

from benchmarks import hurt_cluster, soak, table
from kubette import Cluster
from kubette.apimachinery.objects import Object
from kubette.client import kubeconfig, resources
from kubette.client.rest import Client
from kubette.stdx.mappings import get_in

PODS_AT_ONCE = 12
TIMEOUT_S = 300.0  # for one pod
REST_S = 3.0  # The nodes clean up after a pod has left the API.
LAST_THIRD = slice(-4, None)  # The last four measurements span three tenths of the pods.
SLEEP = ["sh", "-c", "trap exit TERM; sleep 1000 & wait"]


class Sample(NamedTuple):
    pods: int
    took_s: float  # since the previous sample
    processes: dict[tuple[str, int], soak.Use]  # by name and pid
    disk_megabytes: float
    files: int
    events: int


def template(name: str, command: Sequence[str], container: Object, **spec: object) -> Object:
    # With a pull for each pod, the run would measure registryPullQPS.
    main = {"name": "main", "image": "busybox", "imagePullPolicy": "IfNotPresent", "command": command, **container}
    return {
        "metadata": {"name": name, "labels": {"app": name}},
        "spec": {"restartPolicy": "Never", "containers": [main], **spec},
    }


async def wait_for(api: Client, name: str, is_done: Callable[[str, Object], bool], since: Object) -> None:
    """Watch a pod, from the revision of an earlier write, until an event's type and pod satisfy `is_done`."""
    version = since["metadata"]["resourceVersion"]
    changes = api.watch(
        resources.PODS, "default", resource_version=version, label_selector=f"app={name}", bookmarks=False
    )
    async with changes:
        async for kind, pod in changes:
            if is_done(kind, pod):
                return
    raise SystemExit(f"the watch of {name} ended early")


async def run_job(api: Client, name: str, command: str) -> None:
    spec = {"backoffLimit": 0, "ttlSecondsAfterFinished": 0, "template": template(name, [command], {})}
    job = await api.create(resources.JOBS, "default", {"metadata": {"name": name}, "spec": spec})
    await wait_for(api, name, lambda kind, _: kind == "DELETED", job)


async def run_pod(api: Client, pod: Object, is_done: Callable[[Object], object]) -> None:
    name = pod["metadata"]["name"]
    created = await api.create(resources.PODS, "default", pod)
    await wait_for(api, name, lambda _, pod: bool(is_done(pod)), created)
    await api.delete(resources.PODS, "default", name)
    await wait_for(api, name, lambda kind, _: kind == "DELETED", created)


def has_succeeded(pod: Object) -> bool:
    return bool(pod["status"].get("phase") == "Succeeded")


def container_status(pod: Object) -> Object:
    return (pod["status"].get("containerStatuses") or [{}])[0]


async def run_one(api: Client, number: int) -> None:
    """Run the pod with this number, and delete it with all that belongs to it."""
    name = f"churn-{number}"
    match number % 10:
        case 0 | 2 | 4:
            await run_job(api, name, "true")
        case 6:
            await run_job(api, name, "false")
        case 1:
            await api.create(resources.CONFIGMAPS, "default", {"metadata": {"name": name}, "data": {"name": name}})
            mounts = [{"name": "settings", "mountPath": "/settings"}, {"name": "scratch", "mountPath": "/scratch"}]
            volumes = [{"name": "settings", "configMap": {"name": name}}, {"name": "scratch", "emptyDir": {}}]
            pod = template(name, ["cp", "/settings/name", "/scratch"], {"volumeMounts": mounts}, volumes=volumes)
            await run_pod(api, pod, has_succeeded)
            await api.delete(resources.CONFIGMAPS, "default", name)
        case 3:
            await api.create(resources.SERVICES, "default", hurt_cluster.service(name, name))
            pod = template(name, SLEEP, {"readinessProbe": {"exec": {"command": ["true"]}, "periodSeconds": 1}})
            await run_pod(api, pod, lambda pod: container_status(pod).get("ready"))
            await api.delete(resources.SERVICES, "default", name)
        case 5:
            pod = template(name, ["false"], {}, restartPolicy="Always")
            await run_pod(api, pod, lambda pod: container_status(pod).get("restartCount"))
        case _:
            await run_pod(api, template(name, ["echo", name], {}), has_succeeded)


def processes(cluster: Cluster) -> dict[tuple[str, int], soak.Use]:
    machine_of = {}
    for machine in cluster.status()["machines"]:
        init = psutil.Process(machine["pid"])
        machine_of |= {process.pid: machine["name"] for process in (init, *init.children(recursive=True))}
    uses = soak.count(cluster.cluster_dir).items()
    return {(f"{machine_of.get(pid, 'host')} {use.role}", pid): use for (pid, _), use in uses}


def disk_use(directory: Path) -> tuple[float, int]:
    """Return the megabytes and the number of files below a directory."""
    blocks = []
    for parent, directories, files in os.walk(directory):
        for name in directories + files:
            with contextlib.suppress(OSError):
                blocks.append(os.lstat(os.path.join(parent, name)).st_blocks)
    return sum(blocks) * 512 / 2**20, len(blocks)


async def run_pods(cluster: Cluster, numbers: range) -> Sample:
    """Run the pods with these numbers, and then measure the cluster."""

    async def one_client(left: Iterator[int]) -> None:
        for number in left:
            async with asyncio.timeout(TIMEOUT_S):
                await run_one(api, number)

    async with Client(kubeconfig.from_file(str(cluster.kubeconfig))) as api:
        began = time.monotonic()
        left = iter(numbers)
        await asyncio.gather(*(one_client(left) for _ in range(PODS_AT_ONCE)))
        took_s = time.monotonic() - began
        page = await api.list(resources.EVENTS, limit=1)
    events = len(page["items"]) + get_in(page, "metadata", "remainingItemCount", default=0)
    await asyncio.sleep(REST_S)
    return Sample(numbers.stop, took_s, processes(cluster), *disk_use(cluster.cluster_dir.root), events)


def show(samples: Sequence[Sample]) -> None:
    def line(title: str, values: Sequence[float], form: str, unit: str = "", scale: int = 1) -> list[str]:
        slope = statistics.linear_regression(pods[LAST_THIRD], values[LAST_THIRD]).slope
        return [title, *(format(value, form) for value in values), f"{slope * scale:+.2f} {unit}".strip()]

    pods = [sample.pods for sample in samples]
    header = [*(f"{number:,}" for number in pods), "for each pod of the last third"]
    memory = [["memory in MB after these pods", *header]]
    descriptors = [["file descriptors", *header]]
    for process in sorted(samples[-1].processes):
        name, _ = process
        if not all(process in sample.processes for sample in samples):
            print(f"{name} is left out, because it started during the run.")
            continue
        uses = [sample.processes[process] for sample in samples]
        memory.append(line(name, [use.megabytes for use in uses], ".1f", "kB", 1024))
        descriptors.append(line(name, [use.descriptors for use in uses], "d"))
    totals = [sum(use.megabytes for use in sample.processes.values()) for sample in samples]
    memory.append(line("all", totals, ".0f", "kB", 1024))
    rates = [(sample.pods - before) / sample.took_s for before, sample in zip([0, *pods], samples, strict=False)]
    others = [
        ["", *header],
        line("the cluster's directory in MB", [sample.disk_megabytes for sample in samples], ".0f", "kB", 1024),
        line("its files", [sample.files for sample in samples], ",d"),
        line("Events", [sample.events for sample in samples], ",d"),
        ["pods in a second", *(f"{rate:.1f}" for rate in rates), ""],
    ]
    for lines in (memory, descriptors, others):
        print()
        table.show(lines)


def measure(quick: bool, expire: bool) -> None:
    tenth = 2 if quick else 1000
    flags = {"kube-apiserver": {"event-ttl": "5m"}} if expire else {}
    samples = []
    with (
        tempfile.TemporaryDirectory(prefix="kubette-bench-") as home,
        Cluster.create(home=home, extra_args=flags) as cluster,
    ):
        for first in range(0, 10 * tenth, tenth):
            samples.append(uvloop.run(run_pods(cluster, range(first, first + tenth))))
            megabytes = sum(use.megabytes for use in samples[-1].processes.values())
            print(f"after {first + tenth:,} pods: {megabytes:.0f} MB", flush=True)
    show(samples)
