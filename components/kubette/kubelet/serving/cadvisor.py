"""The body of /metrics/cadvisor: what the runtime and the kernel know of containers, under cAdvisor's names and labels.

As upstream's, it has series at three levels: containers, pods (`container=""`) and the machine (`id="/"`).
A query that does not filter them counts everything more than once.
"""

import posixpath
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from kubette.cri import api_pb2
from kubette.kubelet.cri.cri_client import POD_UID_LABEL, CriClient
from kubette.kubelet.node import machine
from kubette.kubelet.node.node_status import Machine
from kubette.kubelet.serving import kernel_counters
from kubette.kubelet.serving.exposition import Exposition, counter, gauge
from kubette.kubelet.volumes import usage
from kubette.stdx import control_groups

_FAMILIES = {
    "container_cpu_usage_seconds_total": counter(
        "CPU seconds that the container has used. Its rate is the number of busy cores."
    ),
    "container_fs_limit_bytes": gauge("The size in bytes of the file system that the container writes to."),
    "container_fs_usage_bytes": gauge("Bytes of disk space that the container's own files take."),
    "container_last_seen": gauge("When the kubelet last found the container, as a Unix time."),
    "container_memory_cache": gauge("Bytes of files that the kernel caches for the container."),
    "container_memory_failures_total": counter("Page faults of the container's processes."),
    "container_memory_rss": gauge("Bytes of the container's memory that no file backs, such as heaps and stacks."),
    "container_memory_swap": gauge("Bytes of the container's memory that are swapped out."),
    "container_memory_usage_bytes": gauge(
        "Bytes of memory that are charged to the container, with caches that the kernel could drop."
    ),
    "container_memory_working_set_bytes": gauge(
        "Bytes of the container's memory, without inactive caches. This is what kubectl top shows."
    ),
    "container_scrape_error": gauge("0 if the containers' usage could be read."),
    "container_spec_cpu_period": gauge("The microseconds over which the CPU limit is enforced."),
    "container_spec_cpu_quota": gauge("The CPU microseconds that the container's limit allows in each period."),
    "container_spec_cpu_shares": gauge("The container's weight when CPU is scarce, which follows from its request."),
    "container_spec_memory_limit_bytes": gauge("Bytes of memory beyond which the container is killed."),
    "container_start_time_seconds": gauge("When the container started, as a Unix time."),
    **{
        f"container_network_{name}_total": counter(f"The {name.replace('_', ' ')} counter of a network interface.")
        for name in kernel_counters.TRAFFIC
    },
    **kernel_counters.METRICS,
    "machine_cpu_cores": gauge("How many CPUs the node has."),
    "machine_memory_bytes": gauge("Bytes of RAM that the node has."),
    "machine_scrape_error": gauge("0 if the node's capacity could be read."),
    "machine_swap_bytes": gauge("Bytes of swap space that the node has."),
}
_UNNAMED = {"container": "", "image": "", "name": "", "namespace": "", "pod": ""}


@dataclass(slots=True)
class _Pod:
    """The labels of a pod's own series, one of its processes, and the sums of its containers."""

    labels: dict[str, str]
    sandbox_id: str
    pid: int = 0
    amounts: Counter[str] = field(default_factory=Counter)


def pod_labels(container: api_pb2.Container) -> dict[str, str]:
    return {
        "namespace": container.labels.get("io.kubernetes.pod.namespace", ""),
        "pod": container.labels.get("io.kubernetes.pod.name", ""),
    }


async def scrape(
    cri: CriClient, facts: Machine, root_dir: str, sandbox_image: str, now: float, used: machine.Usage | None
) -> str:
    """Render the cAdvisor metrics. `used` is the node's usage, by default the whole computer's. Raises CriError."""
    exposition = Exposition(_FAMILIES)
    tree = control_groups.Tree.of_machine()
    device = kernel_counters.device_of(root_dir)
    disk = usage.of_file_system(Path(root_dir))
    running = {c.id: c for c in await cri.list_containers() if c.state == api_pb2.CONTAINER_RUNNING}
    pods: dict[str, _Pod] = {}
    for stats in await cri.container_stats():
        container = running.get(stats.attributes.id)
        details = await cri.container_details(container.id) if container is not None else None
        if container is None or details is None:
            continue
        uid = container.labels.get(POD_UID_LABEL, "")
        group = tree.group_of(details.pid)
        if container.id not in group:
            # The machine has no cgroups, but the label must tell the series apart.
            group = f"/kubepods/pod{uid}/{container.id}"
        of_pod = {**_UNNAMED, **pod_labels(container), "id": posixpath.dirname(group)}
        labels = {
            **of_pod,
            "container": container.metadata.name,
            "id": group,
            "image": details.status.image.image,
            "name": container.id,
        }
        amounts = _amounts(stats)
        _add_amounts(exposition, labels, amounts, now)
        _add_specification(exposition, labels, details.status)
        exposition.add("container_fs_usage_bytes", {**labels, "device": device}, stats.writable_layer.used_bytes.value)
        exposition.add("container_fs_limit_bytes", {**labels, "device": device}, disk.capacity)
        for kind, count in (("pgfault", stats.memory.page_faults), ("pgmajfault", stats.memory.major_page_faults)):
            exposition.add(
                "container_memory_failures_total", {**labels, "failure_type": kind, "scope": "container"}, count.value
            )
        pod = pods.setdefault(uid, _Pod(of_pod, container.pod_sandbox_id))
        pod.amounts.update(amounts)
        if details.pid:
            pod.pid = details.pid
            for name, its_device, amount in kernel_counters.of_container(tree, container.id, details.pid):
                exposition.add(name, {**labels, "device": its_device} if its_device else labels, amount)
    for pod in pods.values():
        _add_amounts(exposition, pod.labels, pod.amounts, now)
        of_sandbox = {
            **pod.labels,
            "id": f"{pod.labels['id']}/{pod.sandbox_id}",
            "image": sandbox_image,
            "name": pod.sandbox_id,
        }
        _add_traffic(exposition, of_sandbox, kernel_counters.pod_traffic(pod.pid))
    root = {**_UNNAMED, "id": "/"}
    exposition.add("container_fs_usage_bytes", {**root, "device": device}, disk.used)
    exposition.add("container_fs_limit_bytes", {**root, "device": device}, disk.capacity)
    _add_machine(exposition, root, facts, used or machine.usage(), now)
    return exposition.render()


def _amounts(stats: api_pb2.ContainerStats) -> dict[str, int]:
    memory = stats.memory
    return {
        "cpu_ns": stats.cpu.usage_core_nano_seconds.value,
        "working_set_bytes": memory.working_set_bytes.value,
        "usage_bytes": memory.usage_bytes.value,
        "rss": memory.rss_bytes.value,
        "swap": stats.swap.swap_usage_bytes.value,
    }


def _add_amounts(exposition: Exposition, labels: dict[str, str], amounts: dict[str, int], now: float) -> None:
    exposition.add("container_cpu_usage_seconds_total", {**labels, "cpu": "total"}, amounts["cpu_ns"] / 1e9)
    for name in ("working_set_bytes", "usage_bytes", "rss", "swap"):
        exposition.add(f"container_memory_{name}", labels, amounts[name])
    exposition.add("container_memory_cache", labels, max(amounts["usage_bytes"] - amounts["rss"], 0))
    exposition.add("container_last_seen", labels, int(now))


def _add_specification(exposition: Exposition, labels: dict[str, str], status: api_pb2.ContainerStatus) -> None:
    exposition.add("container_start_time_seconds", labels, status.started_at // 10**9)
    if not status.HasField("resources"):
        return
    resources = status.resources.linux
    exposition.add("container_spec_cpu_period", labels, resources.cpu_period or control_groups.CPU_PERIOD_US)
    exposition.add("container_spec_cpu_shares", labels, resources.cpu_shares)
    exposition.add("container_spec_memory_limit_bytes", labels, resources.memory_limit_in_bytes)
    if resources.cpu_quota > 0:
        exposition.add("container_spec_cpu_quota", labels, resources.cpu_quota)


def _add_traffic(exposition: Exposition, labels: dict[str, str], traffic: dict[str, int]) -> None:
    for name, count in traffic.items():
        exposition.add(f"container_network_{name}_total", {**labels, "interface": kernel_counters.INTERFACE}, count)


def _add_machine(exposition: Exposition, root: dict[str, str], facts: Machine, used: machine.Usage, now: float) -> None:
    amounts = {
        "cpu_ns": int(used.cpu_s * 1e9),
        "working_set_bytes": used.working_set_bytes,
        "usage_bytes": used.usage_bytes,
        "rss": used.rss_bytes,
        "swap": used.swap_usage_bytes,
    }
    _add_amounts(exposition, root, amounts, now)
    _add_traffic(exposition, root, kernel_counters.traffic("self"))
    identity = {"boot_id": facts.boot_id, "machine_id": facts.machine_id, "system_uuid": facts.system_uuid}
    exposition.add("machine_cpu_cores", identity, facts.cpus)
    exposition.add("machine_memory_bytes", identity, facts.memory_bytes)
    exposition.add("machine_swap_bytes", identity, facts.swap_bytes)
    # A scrape that fails is answered with an error instead.
    exposition.add("machine_scrape_error", {}, 0)
    exposition.add("container_scrape_error", {}, 0)
