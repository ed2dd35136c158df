"""Measures how much `memory`, `ephemeral-storage`, `inodes` or `pids` each pod uses."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path

from kubette.apimachinery import k8s
from kubette.cri import api_pb2
from kubette.kubelet.containers import container_config
from kubette.kubelet.cri.cri_client import POD_UID_LABEL, CriClient
from kubette.kubelet.decisions.eviction import Use
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.volumes import usage
from kubette.kubelet.volumes.stats import Usage


class PodUsage:
    """Measures pods by UID, and leaves out those without statistics in the runtime. Its methods raise CriError."""

    def __init__(
        self, cri: CriClient, pod_logs_dir: str, volumes_of: Callable[[k8s.Pod], Awaitable[Mapping[str, Usage]]]
    ) -> None:
        self._cri = cri
        self._pod_logs_dir = pod_logs_dir
        self._volumes_of = volumes_of

    async def of(self, pods: Sequence[k8s.Pod], resource: str) -> dict[str, Use]:
        if resource == "pids":
            return {
                one.attributes.metadata.uid: Use(one.linux.process.process_count.value)
                for one in await self._cri.sandbox_stats()
            }
        by_container = await self.of_containers(pods, resource)
        found = {}
        for pod in pods:
            containers = by_container.get(pod_spec.uid(pod))
            if containers is not None:
                volumes = 0 if resource == "memory" else await self._of_volumes(pod, resource)
                found[pod_spec.uid(pod)] = Use(sum(containers.values()) + volumes, containers)
        return found

    async def of_containers(self, pods: Sequence[k8s.Pod], resource: str) -> dict[str, dict[str, int]]:
        """Return each pod's usage by container name. A container's disk usage is its writable layer and its logs."""
        by_uid = {pod_spec.uid(pod): pod for pod in pods}
        found: dict[str, dict[str, int]] = {}
        for stats in await self._cri.container_stats():
            uid = stats.attributes.labels.get(POD_UID_LABEL, "")
            if uid not in by_uid:
                continue
            name = stats.attributes.labels.get("io.kubernetes.container.name", "")
            of_pod = found.setdefault(uid, {})
            if name not in of_pod:
                of_pod[name] = 0 if resource == "memory" else await self._of_logs(by_uid[uid], name, resource)
            of_pod[name] += _of_container(stats, resource)
        return found

    async def _of_logs(self, pod: k8s.Pod, container: str, resource: str) -> int:
        directory = Path(container_config.pod_log_directory(pod, self._pod_logs_dir), container)
        try:
            return _on_disk(await asyncio.to_thread(usage.of_folder, directory), resource)
        except FileNotFoundError:
            return 0

    async def _of_volumes(self, pod: k8s.Pod, resource: str) -> int:
        measured = await self._volumes_of(pod)
        names = [volume["name"] for volume in pod["spec"].get("volumes") or () if pod_spec.is_on_node_disk(volume)]
        return sum(_on_disk(measured[name], resource) for name in names if name in measured)


def _of_container(stats: api_pb2.ContainerStats, resource: str) -> int:
    if resource == "memory":
        return stats.memory.working_set_bytes.value
    layer = stats.writable_layer
    return layer.inodes_used.value if resource == "inodes" else layer.used_bytes.value


def _on_disk(measured: Usage, resource: str) -> int:
    return measured.inodes_used if resource == "inodes" else measured.used
