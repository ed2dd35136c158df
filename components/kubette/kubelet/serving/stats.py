"""Serves usage figures as `/stats/summary` and `/metrics/resource` (server/stats, cri_stats_provider)."""

import asyncio
import contextlib
from pathlib import Path
from typing import Literal, TypedDict

from kubette.apimachinery import k8s, timestamps
from kubette.apimachinery.objects import Object
from kubette.cri import api_pb2
from kubette.kubelet.containers import container_config
from kubette.kubelet.cri.cri_client import POD_UID_LABEL, CriClient
from kubette.kubelet.node import machine
from kubette.kubelet.node.node_status import Machine
from kubette.kubelet.node.usage_meter import UsageMeter
from kubette.kubelet.serving import cadvisor, kernel_counters
from kubette.kubelet.serving.exposition import Exposition, counter, gauge
from kubette.kubelet.volumes import usage
from kubette.kubelet.volumes.stats import FsStats, VolumeStats, fs_stats
from kubette.stdx.clock import Clock

_RATE_S_MIN = 1.0
_RATES_MAX = 8192
_RESOURCE_METRICS = {
    "container_cpu_usage_seconds_total": counter(
        "[STABLE] CPU seconds that the container has used. Its rate is the number of busy cores."
    ),
    "container_memory_working_set_bytes": gauge(
        "[STABLE] Bytes of the container's memory, without inactive caches. This is what kubectl top shows."
    ),
    "container_start_time_seconds": gauge("[STABLE] When the container started, as a Unix time."),
    "container_swap_usage_bytes": gauge("[ALPHA] Bytes of the container's memory that are swapped out."),
    "node_cpu_usage_seconds_total": counter("[STABLE] CPU seconds that the whole node has used."),
    "node_memory_working_set_bytes": gauge("[STABLE] Bytes of memory that the node uses, without inactive caches."),
    "node_swap_usage_bytes": gauge("[ALPHA] Bytes of the node's memory that are swapped out."),
    "pod_cpu_usage_seconds_total": counter("[STABLE] CPU seconds that the pod's containers have used together."),
    "pod_memory_working_set_bytes": gauge("[STABLE] Bytes of memory that the pod uses, without inactive caches."),
    "pod_swap_usage_bytes": gauge("[ALPHA] Bytes of the pod's memory that are swapped out."),
    "resource_scrape_error": gauge("[STABLE] 0 if the containers' usage could be read."),
}
_LOG_METRIC = "kubelet_container_log_filesystem_used_bytes"
# For these fields, a pod's value is the sum of its containers' values.
_SUMMED: dict[Literal["cpu", "memory", "swap"], tuple[str, ...]] = {
    "cpu": ("usageNanoCores", "usageCoreNanoSeconds"),
    "memory": ("usageBytes", "workingSetBytes", "rssBytes", "pageFaults", "majorPageFaults"),
    "swap": ("swapUsageBytes",),
}


Entry = TypedDict(  # The figures of the node, a pod or a container. Each has some of these fields.
    "Entry",
    {
        "nodeName": str,
        "podRef": dict[str, str],
        "name": str,
        "startTime": str,
        "containers": list["Entry"],
        "cpu": Object,
        "memory": Object,
        "swap": Object,
        "network": Object,
        "rlimit": Object,
        "process_stats": dict[str, int],
        "fs": FsStats,
        "runtime": dict[str, FsStats],
        "rootfs": FsStats,
        "logs": FsStats,
        "ephemeral-storage": FsStats,
        "volume": list[VolumeStats],
    },
    total=False,
)


class Summary(TypedDict):
    node: Entry
    pods: list[Entry]


class Statistics:
    """Reads statistics on demand. The CPU rate is computed between two readings. Its methods raise CriError."""

    def __init__(
        self,
        cri: CriClient,
        machine: Machine,
        node_name: str,
        root_dir: str,
        clock: Clock,
        pod_logs_dir: str,
    ) -> None:
        self._cri = cri
        self._machine = machine
        self._node_name = node_name
        self._root_dir = root_dir
        self._clock = clock
        self._pod_logs_dir = pod_logs_dir
        self._meter = UsageMeter()
        self._last: dict[str, tuple[float, float, int]] = {}

    async def summary(self, only_cpu_and_memory: bool = False) -> Summary:
        """Return the body of /stats/summary, without the pods' volumes."""
        if len(self._last) > _RATES_MAX:
            self._last.clear()
        stamp = timestamps.format_time(self._clock.wall())
        disk = {} if only_cpu_and_memory else self._disk(stamp)
        running = {c.id: c for c in await self._cri.list_containers() if c.state == api_pb2.CONTAINER_RUNNING}
        sandboxes = {s.id: s for s in await self._cri.list_sandboxes()}
        pods: dict[str, Entry] = {}
        for stats in await self._cri.container_stats():
            container = running.get(stats.attributes.id)
            if container is None or container.pod_sandbox_id not in sandboxes:
                continue
            sandbox = sandboxes[container.pod_sandbox_id]
            entry = self._container(container, stats)
            if disk:
                layer = stats.writable_layer
                entry["rootfs"] = {**disk, "usedBytes": layer.used_bytes.value, "inodesUsed": layer.inodes_used.value}
                entry["logs"] = {**disk, **await self._logs(container)}
            pods.setdefault(sandbox.metadata.uid, _new_pod(sandbox))["containers"].append(entry)
        for pod in pods.values():
            _add_up(pod, disk)
        node = await self._node(stamp)
        if disk:
            await self._add_details(node, pods, disk)
        return {
            "node": node,
            "pods": sorted(pods.values(), key=lambda p: (p["podRef"]["namespace"], p["podRef"]["name"])),
        }

    def _rate(self, key: str, at: float, used_s: float) -> int:
        """Return the CPU usage in nanocores since the last reading of the same key.

        CPU time is counted in ticks, so a reading that follows another client's too closely gets that client's rate.
        """
        last_at, last_used_s, rate = self._last.setdefault(key, (at, used_s, 0))
        if at < last_at:  # The clock was set back.
            self._last[key] = (at, used_s, rate)
        elif at - last_at >= _RATE_S_MIN:
            rate = max(0, int((used_s - last_used_s) / (at - last_at) * 1e9))
            self._last[key] = (at, used_s, rate)
        return rate

    def _container(self, container: api_pb2.Container, stats: api_pb2.ContainerStats) -> Entry:
        at = stats.cpu.timestamp / 1e9 or self._clock.wall()
        stamp = timestamps.format_time(at)
        nanoseconds = stats.cpu.usage_core_nano_seconds.value
        own_rate = self._rate(container.id, at, nanoseconds / 1e9)
        rate = stats.cpu.usage_nano_cores.value or own_rate
        memory = {
            "time": stamp,
            "usageBytes": stats.memory.usage_bytes.value,
            "workingSetBytes": stats.memory.working_set_bytes.value,
            "rssBytes": stats.memory.rss_bytes.value,
            "pageFaults": stats.memory.page_faults.value,
            "majorPageFaults": stats.memory.major_page_faults.value,
        }
        if stats.memory.available_bytes.value:
            memory["availableBytes"] = stats.memory.available_bytes.value
        return {
            "name": container.metadata.name,
            "startTime": timestamps.format_time(container.created_at / 1e9),
            "cpu": {"time": stamp, "usageNanoCores": rate, "usageCoreNanoSeconds": nanoseconds},
            "memory": memory,
            "swap": {"time": stamp, "swapUsageBytes": stats.swap.swap_usage_bytes.value},
        }

    async def _logs(self, container: api_pb2.Container) -> FsStats:
        metadata: k8s.ObjectMeta = {}
        for name in ("name", "namespace", "uid"):
            metadata[name] = container.labels.get(f"io.kubernetes.pod.{name}", "")
        directory = Path(
            container_config.pod_log_directory({"metadata": metadata}, self._pod_logs_dir), container.metadata.name
        )
        with contextlib.suppress(OSError):
            measured = await asyncio.to_thread(usage.of_folder, directory)
            return {"usedBytes": measured.used, "inodesUsed": measured.inodes_used}
        return {"usedBytes": 0, "inodesUsed": 0}

    def _disk(self, stamp: str) -> FsStats:
        return fs_stats(usage.of_file_system(Path(self._root_dir)), stamp)

    async def _node(self, stamp: str) -> Entry:
        used = await asyncio.to_thread(self._meter.read)
        rate = self._rate("node", self._clock.monotonic(), used.cpu_s)
        return {
            "nodeName": self._node_name,
            "startTime": timestamps.format_time(used.boot_time),
            "cpu": {"time": stamp, "usageNanoCores": rate, "usageCoreNanoSeconds": int(used.cpu_s * 1e9)},
            "memory": {
                "time": stamp,
                "availableBytes": used.available_bytes,
                "usageBytes": used.usage_bytes,
                "workingSetBytes": used.working_set_bytes,
                "rssBytes": used.rss_bytes,
            },
            "swap": {
                "time": stamp,
                "swapAvailableBytes": used.swap_available_bytes,
                "swapUsageBytes": used.swap_usage_bytes,
            },
        }

    async def _add_details(self, node: Entry, pods: dict[str, Entry], disk: FsStats) -> None:
        """Add the figures of disks, networks and processes."""
        stamp = disk["time"]
        images = await self._cri.image_usage()
        image_fs: FsStats = {**disk, "usedBytes": images.used_bytes.value, "inodesUsed": images.inodes_used.value}
        node["fs"] = disk
        node["runtime"] = {"imageFs": image_fs, "containerFs": image_fs}
        if pids := machine.signals(self._root_dir).get("pid.available"):
            node["rlimit"] = {"time": stamp, "maxpid": pids.capacity, "curproc": pids.capacity - pids.available}
        if traffic := kernel_counters.traffic("self"):
            counts = [traffic[f"{way}_{what}"] for way in ("receive", "transmit") for what in ("bytes", "errors")]
            node["network"] = _network(stamp, kernel_counters.INTERFACE, counts)
        for sandbox in await self._cri.sandbox_stats():
            pod = pods.get(sandbox.attributes.metadata.uid)
            if pod is None:
                continue
            pod["process_stats"] = {"process_count": sandbox.linux.process.process_count.value}
            interface = sandbox.linux.network.default_interface
            if interface.name:
                counts = [
                    interface.rx_bytes.value,
                    interface.rx_errors.value,
                    interface.tx_bytes.value,
                    interface.tx_errors.value,
                ]
                pod["network"] = _network(stamp, interface.name, counts)

    async def resource_metrics(self) -> str:
        """Return the body of /metrics/resource. metrics-server computes its rates from the samples' timestamps."""
        summary = await self.summary(only_cpu_and_memory=True)
        now = self._clock.wall()
        exposition = Exposition(_RESOURCE_METRICS)

        def add(level: str, labels: dict[str, str], entry: Entry) -> None:
            exposition.add(f"{level}_cpu_usage_seconds_total", labels, entry["cpu"]["usageCoreNanoSeconds"] / 1e9, now)
            exposition.add(f"{level}_memory_working_set_bytes", labels, entry["memory"]["workingSetBytes"], now)
            exposition.add(f"{level}_swap_usage_bytes", labels, entry["swap"]["swapUsageBytes"], now)

        add("node", {}, summary["node"])
        for pod in summary["pods"]:
            of_pod = {"namespace": pod["podRef"]["namespace"], "pod": pod["podRef"]["name"]}
            add("pod", of_pod, pod)
            for container in pod["containers"]:
                labels = {**of_pod, "container": container["name"]}
                add("container", labels, container)
                exposition.add("container_start_time_seconds", labels, timestamps.parse_time(container["startTime"]))
        exposition.add("resource_scrape_error", {}, 0)
        return exposition.render()

    async def log_metrics(self, containers: list[api_pb2.Container]) -> str:
        """Return the part of /metrics that says how large the logs of the running containers are."""
        exposition = Exposition(
            {_LOG_METRIC: gauge("[ALPHA] Bytes of disk space that the container's log files take.")}
        )
        for container in containers:
            if container.state == api_pb2.CONTAINER_RUNNING:
                labels = {
                    **cadvisor.pod_labels(container),
                    "container": container.metadata.name,
                    "uid": container.labels.get(POD_UID_LABEL, ""),
                }
                exposition.add(_LOG_METRIC, labels, (await self._logs(container))["usedBytes"])
        return exposition.render()

    async def cadvisor_metrics(self, sandbox_image: str = "") -> str:
        """Return the body of /metrics/cadvisor."""
        used = await asyncio.to_thread(self._meter.read)
        now = self._clock.wall()
        return await cadvisor.scrape(self._cri, self._machine, self._root_dir, sandbox_image, now, used)


def _new_pod(sandbox: api_pb2.PodSandbox) -> Entry:
    reference = {"name": sandbox.metadata.name, "namespace": sandbox.metadata.namespace, "uid": sandbox.metadata.uid}
    return {"podRef": reference, "startTime": timestamps.format_time(sandbox.created_at / 1e9), "containers": []}


def _add_up(pod: Entry, disk: FsStats) -> None:
    """Set the pod's usage to the sum of its containers' usage."""
    containers = pod["containers"]
    for section, fields in _SUMMED.items():
        pod[section] = {"time": containers[0][section]["time"]}
        for field in fields:
            pod[section][field] = sum(container[section][field] for container in containers)
    if disk:
        pod["ephemeral-storage"] = disk.copy()
        for used in ("usedBytes", "inodesUsed"):
            pod["ephemeral-storage"][used] = sum(one["rootfs"][used] + one["logs"][used] for one in containers)


def add_volumes(pod: Entry, volumes: list[VolumeStats], local: set[str]) -> None:
    """Add its volumes to a pod of the summary. Those named in `local` count as its ephemeral storage."""
    pod["volume"] = volumes
    for field in ("usedBytes", "inodesUsed"):
        pod["ephemeral-storage"][field] += sum(volume[field] for volume in volumes if volume["name"] in local)


def _network(stamp: str, name: str, counts: list[int]) -> dict[str, object]:
    interface = {"name": name, **dict(zip(("rxBytes", "rxErrors", "txBytes", "txErrors"), counts, strict=True))}
    return {"time": stamp, **interface, "interfaces": [interface]}
