"""Reads the CPU time, proportional memory and network traffic of containers and pods from /proc.

It does not read cgroups, because there are none without root, and the figures must mean the same on every machine.
A container's processes are those that share the PID and mount namespaces of its first one, with their descendants. What
a process shares with others (a warm-started program shares most of it) counts proportionally.
"""

import contextlib
import os
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from kubette.cri import api_pb2
from kubette.kernel import proc_stat
from kubette.runtime.pods import layer_usage, records
from kubette.stdx import clock, netlink, process_usage

_TICK_NS = 10**9 // proc_stat.TICKS_PER_S
# One walk over /proc serves all requests of this time. A rate over a shorter time would be coarse, as it counts ticks.
SCAN_S = 1.0

_CPU = "container_cpu_usage_seconds_total"
_MEMORY = "container_memory_working_set_bytes"
DESCRIPTORS = [
    api_pb2.MetricDescriptor(name=_CPU, help="CPU seconds that the container has used.", label_keys=["id", "name"]),
    api_pb2.MetricDescriptor(
        name=_MEMORY, help="Bytes of the container's memory, without inactive caches.", label_keys=["id", "name"]
    ),
]


class _Scan:
    """Holds all processes of one moment. Their CPU times mean something only together with that moment."""

    def __init__(self, now: clock.Clock) -> None:
        self.monotonic_time = now.monotonic()
        self.wall_ns = int(now.wall() * 1e9)
        self.stats: dict[int, proc_stat.Stat] = {}
        self._children: dict[int, list[int]] = {}
        self._namespaces: dict[int, tuple[int, int] | None] = {}
        for pid in (int(name) for name in os.listdir("/proc") if name.isdigit()):
            if stat := proc_stat.read(pid):
                self.stats[pid] = stat
                self._children.setdefault(stat.parent, []).append(pid)
                self._namespaces[pid] = _namespaces(pid)

    def members(self, first: int) -> set[int]:
        """Return the processes of the container with this first process."""
        if first not in self.stats:
            return set()
        waiting = [first]
        own = self._namespaces[first]
        # A privileged container may have entered the machine's namespaces.
        if own not in (None, self._namespaces.get(1), self._namespaces.get(os.getpid())):
            waiting = [pid for pid, namespaces in self._namespaces.items() if namespaces == own]
        found: set[int] = set()
        while waiting:
            pid = waiting.pop()
            if pid not in found:
                found.add(pid)
                waiting += self._children.get(pid, ())
        return found


def _namespaces(pid: int) -> tuple[int, int] | None:
    try:
        return os.stat(f"/proc/{pid}/ns/pid").st_ino, os.stat(f"/proc/{pid}/ns/mnt").st_ino
    except OSError:  # The process has ended.
        return None


@dataclass(slots=True)
class _CpuMeter:
    """Counts the CPU time of one container or pod. Its rate is that of the last whole interval between two scans."""

    first_pid: int
    processes: process_usage.Processes
    ticks: int = 0
    nano_cores: int = 0
    interval_began: float | None = None
    ticks_before_interval: int = 0

    def update(self, processes: process_usage.Processes, now: float) -> None:
        self.ticks += process_usage.ticks_between(self.processes, processes)
        self.processes = processes
        if self.interval_began is not None:
            if now - self.interval_began < SCAN_S:
                return
            self.nano_cores = int((self.ticks - self.ticks_before_interval) * _TICK_NS / (now - self.interval_began))
        self.interval_began = now
        self.ticks_before_interval = self.ticks


def _value(number: int) -> api_pb2.UInt64Value:
    return api_pb2.UInt64Value(value=number)


class Collector:
    """Keeps the last sample of each running container and pod, for rates and so that counters never go back."""

    def __init__(self, now: clock.Clock) -> None:
        self.layers = layer_usage.LayerUsage(now)
        self._clock = now
        self._last_scan: _Scan | None = None
        self._meters: dict[str, _CpuMeter] = {}

    def _scan(self, needed: Iterable[int]) -> _Scan:
        """Return a recent scan. One that lacks a needed process may be older than its container."""
        last = self._last_scan
        is_recent = last is not None and self._clock.monotonic() - last.monotonic_time < SCAN_S
        if last is not None and is_recent and all(pid in last.stats for pid in needed if pid):
            return last
        scan = self._last_scan = _Scan(self._clock)
        self._meters = {key: meter for key, meter in self._meters.items() if meter.first_pid in scan.stats}
        return scan

    def threads(self, pid: int) -> list[int]:
        """Return all threads of the container whose first process this is."""
        found: list[int] = []
        for member in self._scan([pid]).members(pid):
            with contextlib.suppress(OSError):  # It has ended.
                found += map(int, os.listdir(f"/proc/{member}/task"))
        return found

    def _usage(
        self, key: str, first_pids: list[int]
    ) -> tuple[api_pb2.CpuUsage, api_pb2.MemoryUsage, api_pb2.SwapUsage, int]:
        """Measure the containers with these first processes together, so that a shared process counts once."""
        scan = self._scan(first_pids)
        members = set[int]().union(*map(scan.members, first_pids))
        meter = self._meters.setdefault(key, _CpuMeter(first_pids[0], {}))
        meter.update(process_usage.cpu_times({pid: scan.stats[pid] for pid in members}), scan.monotonic_time)
        cpu = api_pb2.CpuUsage(
            timestamp=scan.wall_ns,
            usage_core_nano_seconds=_value(meter.ticks * _TICK_NS),
            usage_nano_cores=_value(meter.nano_cores),
        )
        now_ns = int(self._clock.wall() * 1e9)
        used = process_usage.memory(members)
        memory = api_pb2.MemoryUsage(
            timestamp=now_ns,
            working_set_bytes=_value(used.resident),
            usage_bytes=_value(used.resident),
            rss_bytes=_value(used.anonymous),
        )
        return cpu, memory, api_pb2.SwapUsage(timestamp=now_ns, swap_usage_bytes=_value(used.swapped)), len(members)

    def container(self, container: records.Container, layer: Path) -> api_pb2.ContainerStats:
        """Return the ContainerStats, which are zero for a container that is not running.

        The writable layer is as `layers` has last measured it.
        """
        cpu, memory, swap, _ = self._usage(container.id, [container.status.pid])
        writable = api_pb2.FilesystemUsage(fs_id=api_pb2.FilesystemIdentifier(mountpoint=str(layer.parent)))
        if measured := self.layers.last(layer):
            writable.timestamp = int(measured.wall_time * 1e9)
            writable.used_bytes.value = measured.used_bytes
            writable.inodes_used.value = measured.inodes
        return api_pb2.ContainerStats(
            attributes=api_pb2.ContainerAttributes(
                id=container.id,
                metadata=container.config.metadata,
                labels=container.labels,
                annotations=dict(container.config.annotations),
            ),
            cpu=cpu,
            memory=memory,
            swap=swap,
            writable_layer=writable,
        )

    def sandbox(
        self, sandbox: records.Sandbox, containers: list[tuple[records.Container, Path]]
    ) -> api_pb2.PodSandboxStats:
        """Return the PodSandboxStats, which cover the pause process and the pod's containers."""
        first_pids = [sandbox.status.pid, *(container.status.pid for container, _ in containers)]
        cpu, memory, _, count = self._usage(sandbox.id, first_pids)
        linux = api_pb2.LinuxPodSandboxStats(
            cpu=cpu,
            memory=memory,
            process=api_pb2.ProcessUsage(timestamp=cpu.timestamp, process_count=_value(count)),
            containers=[self.container(container, layer) for container, layer in containers],
        )
        interface = _interface(sandbox)
        if interface is not None:
            linux.network.CopyFrom(
                api_pb2.NetworkUsage(timestamp=memory.timestamp, default_interface=interface, interfaces=[interface])
            )
        return api_pb2.PodSandboxStats(
            attributes=api_pb2.PodSandboxAttributes(
                id=sandbox.id,
                metadata=sandbox.config.metadata,
                labels=sandbox.labels,
                annotations=dict(sandbox.config.annotations),
            ),
            linux=linux,
        )


def _interface(sandbox: records.Sandbox) -> api_pb2.NetworkInterfaceUsage | None:
    if not sandbox.status.network_namespace:
        return None
    try:
        with netlink.Netlink() as link:
            seen = link.statistics(f"veth{sandbox.id[:8]}")
    except OSError:
        return None
    # The counters are those of the machine's end: what it sends, the pod receives.
    return api_pb2.NetworkInterfaceUsage(
        name="eth0",
        rx_bytes=_value(seen["tx_bytes"]),
        rx_errors=_value(seen["tx_errors"]),
        tx_bytes=_value(seen["rx_bytes"]),
        tx_errors=_value(seen["rx_errors"]),
    )


def metrics(pod: api_pb2.PodSandboxStats) -> api_pb2.PodSandboxMetrics:
    """Return the metrics of `DESCRIPTORS` for the pod's containers."""

    def metric(
        name: str, kind: api_pb2.MetricType, container: api_pb2.ContainerStats, value: int, at: int
    ) -> api_pb2.Metric:
        labels = [container.attributes.id, container.attributes.metadata.name]
        return api_pb2.Metric(name=name, timestamp=at, metric_type=kind, label_values=labels, value=_value(value))

    return api_pb2.PodSandboxMetrics(
        pod_sandbox_id=pod.attributes.id,
        container_metrics=[
            api_pb2.ContainerMetrics(
                container_id=c.attributes.id,
                metrics=[
                    metric(_CPU, api_pb2.COUNTER, c, c.cpu.usage_core_nano_seconds.value // 10**9, c.cpu.timestamp),
                    metric(_MEMORY, api_pb2.GAUGE, c, c.memory.working_set_bytes.value, c.memory.timestamp),
                ],
            )
            for c in pod.linux.containers
        ],
    )
