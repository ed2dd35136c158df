"""Admits pods by topology, gives them CPUs and memory, and pins their containers (upstream: kubelet/cm)."""

import asyncio
import contextlib
import functools
import os
from collections.abc import Callable, Iterator
from typing import Protocol

from kubette.apimachinery import k8s, meta
from kubette.component_base import logs, version
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.run import StartupError
from kubette.cri import api_pb2
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.cri.cri_client import POD_UID_LABEL, CriClient, CriError
from kubette.kubelet.decisions import exclusive
from kubette.kubelet.decisions.admission import Rejection
from kubette.kubelet.node.node_status import Machine
from kubette.kubelet.placement import checksums, hints, options, policies, sysfs
from kubette.kubelet.placement.cpu_pool import CpuPool
from kubette.kubelet.placement.hints import Hint, PlacementError
from kubette.kubelet.placement.measures import Measures
from kubette.kubelet.placement.memory_pool import MemoryPool
from kubette.kubelet.placement.state_files import StateFile
from kubette.kubelet.placement.topology import Nodes, Topology
from kubette.kubelet.pods import pod_spec
from kubette.stdx import cpu_lists

log = logs.logger(__name__)


class Devices(Protocol):
    def offers(self, pod: k8s.Pod, demand: hints.Demand, nodes: Nodes) -> dict[str, list[Hint]]: ...

    async def assign_near(self, pod: k8s.Pod, container: k8s.Container, nodes: Nodes) -> None: ...


def topology_of(machine: Machine) -> Topology:
    return sysfs.read(os.sched_getaffinity(0), machine.memory_bytes).with_cpus(machine.cpus)


class Placer:
    def __init__(self, config: Config, topology: Topology, metrics: Registry) -> None:
        """Build the configured policies, and load their state. Raises StartupError."""
        self._config = config
        self._topology = topology
        minor = version.minor()
        try:
            self._policy = policies.of_topology(config, topology, minor)
            self.cpus = policies.of_cpus(config, topology, minor)
            self.memory = policies.of_memory(config, topology)
        except ValueError as error:
            raise StartupError(f"failed to run Kubelet: {error}") from None
        self._pools: dict[StateFile, CpuPool | MemoryPool] = {}
        self._restore(StateFile(config.root_dir, "CPU"), self.cpus)
        self._restore(StateFile(config.root_dir, "memory"), self.memory)
        self._measures = Measures(metrics)
        self._admitted: set[str] = set()
        self._pinned: dict[str, str] = {}  # The CPUs that the runtime was last told, by container ID.
        self._changed = asyncio.Event()
        self._save()

    def _restore(self, file: StateFile, pool: CpuPool | MemoryPool | None) -> None:
        if pool is None:
            file.start_without_policy()
            return
        self._pools[file] = pool
        state = file.read(pool.state()["policyName"])
        try:
            if state.get("checksum") and state["checksum"] != checksums.of(state):
                raise file.unusable()
            if state:
                pool.restore(state)
        except (KeyError, TypeError, AttributeError):
            raise file.unusable() from None
        except ValueError as error:
            raise file.failure(str(error)) from None

    def _save(self) -> None:
        for file, pool in self._pools.items():
            state = pool.state()
            file.write({**state, "checksum": checksums.of(state)})
        if self.cpus is not None:
            self._measures.show(self.cpus, self._topology)
        self._changed.set()

    def pod_uids(self) -> set[str]:
        return self._admitted.union(*(pool.held for pool in self._pools.values()))

    def has_admitted(self, uid: str) -> bool:
        return uid in self._admitted

    def release(self, uid: str) -> None:
        self._admitted.discard(uid)
        for pool in self._pools.values():
            pool.held.pop(uid, None)
        self._save()

    async def admit(self, pod: k8s.Pod, devices: Devices | None = None) -> Rejection | None:
        """Give the pod's containers what they do not have yet. The errors of `devices` pass through."""
        try:
            with self._measures.request("topology"):
                for container, hint in self._place(pod, devices):
                    if devices is not None:
                        await devices.assign_near(pod, container, hint.nodes)
        except PlacementError as error:
            self.release(meta.uid(pod))
            return Rejection(error.reason, str(error))
        self._admitted.add(meta.uid(pod))
        self._save()
        return None

    def objection(self, pod: k8s.Pod) -> Rejection | None:
        """Return why CPUs or memory cannot be placed for a pod that is rejected anyway. It keeps nothing."""
        try:
            with self._measures.request("topology"):
                list(self._place(pod, None))
        except PlacementError as error:
            return Rejection(error.reason, str(error))
        finally:
            self.release(meta.uid(pod))
        return None

    def _place(self, pod: k8s.Pod, devices: Devices | None) -> Iterator[tuple[k8s.Container, Hint]]:
        """Yield each container when it has its CPUs and memory. Its devices must follow before the next is placed."""
        of_pod = self._affinity(pod, None, devices) if self._config.topology_scope == "pod" else None
        for container in [*pod_spec.init_containers(pod), *pod_spec.containers(pod)]:
            hint = of_pod or self._affinity(pod, container, devices)
            if self.cpus is not None and (count := self.cpus.missing(pod, container)):
                self._assign_cpus(self.cpus, pod, container["name"], count, hint)
            if self.memory is not None and (size := self.memory.missing(pod, container)):
                with self._measures.request("memory"):
                    self.memory.assign(pod, container["name"], size, hint)
            yield container, hint

    def _assign_cpus(self, pool: CpuPool, pod: k8s.Pod, name: str, count: int, hint: Hint) -> None:
        outcome = self._measures.misaligned
        try:
            with self._measures.request("cpu"):
                pool.assign(pod, name, count, hint)
            outcome = self._measures.aligned
        finally:
            if options.FULL_CORES in pool.enabled:
                outcome.inc("container", "physical_cpu")
        if len(self._topology.groups("cache", pool.of_container(meta.uid(pod), name))) == 1:
            self._measures.aligned.inc("container", "uncore_cache")

    def _affinity(self, pod: k8s.Pod, container: k8s.Container | None, devices: Devices | None) -> Hint:
        """Choose the NUMA nodes of a container, or with None those of the whole pod. Raises PlacementError."""
        if self._policy.name == "none":
            return Hint()

        def demand(need: Callable[[k8s.Container], int]) -> int:
            return need(container) if container else exclusive.peak(pod, need)

        offers = devices.offers(pod, demand, self._topology.nodes) if devices else {}
        if self.cpus is not None and (count := demand(functools.partial(self.cpus.missing, pod))):
            offers["cpu"] = self.cpus.offer(pod, count)
        size = demand(functools.partial(self.memory.missing, pod)) if self.memory else 0
        # As upstream, a lack of memory does not affect this choice. Its assignment fails afterwards.
        if self.memory is not None and size and (found := self.memory.offer(pod, size)):
            offers["memory"] = found
        best = self._policy.merge(list(offers.values()))
        subject = {"pod": meta.key(pod)} | ({"containerName": container["name"]} if container else {})
        for resource, offer in offers.items():
            log.info("TopologyHints", resource=resource, hints=offer, **subject)
        log.info("Best TopologyHint", bestHint=best, **subject)
        if self._policy.name == hints.SINGLE_NODE:
            outcome = self._measures.aligned if best.is_preferred else self._measures.misaligned
            outcome.inc(self._config.topology_scope, "numa_node")
        if not self._policy.admits(best):
            raise PlacementError("TopologyAffinityError", "Resources cannot be allocated with Topology locality")
        return best

    def configure(self, pod: k8s.Pod, container: k8s.Container, resources: api_pb2.LinuxContainerResources) -> None:
        """Pin a container that is about to be created."""
        name = container["name"]
        resources.cpuset_cpus = self._cpuset(meta.uid(pod), name)
        if self.memory is not None and (block := self.memory.of_container(meta.uid(pod), name)):
            resources.cpuset_mems = cpu_lists.text(block.nodes)
            log.info("Memory affinity", pod=meta.key(pod), containerName=name, numaNodes=resources.cpuset_mems)
            if container in pod_spec.containers(pod):
                self.memory.release_init_containers(pod)
                self._save()

    def _cpuset(self, uid: str, name: str) -> str:
        if self.cpus is None:
            return ""
        return cpu_lists.text(self._topology.on_host(self.cpus.of_container(uid, name) or self.cpus.shared()))

    async def run(self, cri: CriClient) -> None:
        """Move running containers when the shared CPUs change, until cancelled."""
        while True:
            self._changed.clear()
            with contextlib.suppress(CriError):  # The PLEG reports a runtime that is down.
                await self._reconcile(cri)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(self._config.cpu_reconcile_s):
                    await self._changed.wait()

    async def _reconcile(self, cri: CriClient) -> None:
        pinned = {}
        for container in await cri.list_containers():
            uid = container.labels.get(POD_UID_LABEL, "")
            cpus = self._cpuset(uid, container.metadata.name)
            if container.state != api_pb2.CONTAINER_RUNNING or not cpus or not uid:
                continue
            try:
                if self._pinned.get(container.id) != cpus:
                    await cri.update_resources(container.id, api_pb2.LinuxContainerResources(cpuset_cpus=cpus))
                pinned[container.id] = cpus
            except CriError as error:
                log.warning("ReconcileState: failed to update container", err=error, containerID=container.id)
        self._pinned = pinned
