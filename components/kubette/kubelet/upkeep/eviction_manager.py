"""Sets the node's pressure conditions and evicts pods (kubelet/eviction).

A pod is evicted when it writes more than its own limits allow, or when the node is short of memory, disk space, inodes
or process ids. For a full disk, unused images are removed first. Then one pod is evicted at a time, and the manager
looks again when it is cleaned up.
"""

import asyncio
import contextlib
import dataclasses
from collections.abc import Awaitable, Callable, Mapping

from kubette.apimachinery import k8s
from kubette.component_base import logs, version
from kubette.kubelet.agent import Agent
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.decisions import eviction, local_storage
from kubette.kubelet.node import machine
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.pods import kill_wait, pod_spec
from kubette.kubelet.pods.pod_manager import PodManager
from kubette.kubelet.pods.pod_workers import Phase, Termination
from kubette.kubelet.pods.recorder import WARNING, EventRecorder
from kubette.kubelet.upkeep.pod_usage import PodUsage
from kubette.kubelet.volumes.stats import Usage
from kubette.stdx import cluster_time
from kubette.stdx.clock import Clock

log = logs.logger(__name__)

PERIOD_S = 10.0  # upstream's monitoringInterval
CLEANUP_TIMEOUT_S = 30.0
IMMEDIATE_GRACE_S = 1
MEMORY = "memory.available"
PODS_MEMORY = "allocatableMemory.available"


class EvictionManager:
    """Watches the node's memory and disk, and evicts pods when they run short.

    `volumes_of(pod)` measures a pod's local volumes by name, and `free_images()` removes unused images.
    `pods_memory()` measures the cgroup of all pods, if that has a limit.
    """

    def __init__(
        self,
        config: Config,
        cri: CriClient,
        agent: Agent,
        pods: PodManager,
        node: NodeState,
        clock: Clock,
        volumes_of: Callable[[k8s.Pod], Awaitable[Mapping[str, Usage]]],
        recorder: EventRecorder,
        free_images: Callable[[], Awaitable[None]],
        pods_memory: Callable[[], eviction.Signal | None],
    ) -> None:
        self._pods_memory = pods_memory
        of_memory = [one for one in config.evictions if one.signal == MEMORY and one.grace_s is None]
        self._thresholds = [*config.evictions, *(dataclasses.replace(one, signal=PODS_MEMORY) for one in of_memory)]
        self._config = config
        self._agent = agent
        self._pods = pods
        self._node = node
        self._clock = clock
        self._volumes_of = volumes_of
        self._recorder = recorder
        self._free_images = free_images
        self._usage = PodUsage(cri, config.pod_logs_dir, volumes_of)
        self._met_since: dict[eviction.Threshold, float] = {}
        self._due: list[eviction.Threshold] = []  # Only these stay met until their minimum reclaim is free too.
        self._wake = asyncio.Event()

    def poke(self) -> None:
        """Check the node now, without waiting for the period to end."""
        self._wake.set()

    async def run(self) -> None:
        while True:
            self._wake.clear()
            evicted: list[k8s.Pod] = []
            try:
                due = self._observe()
                evicted = await self._evict_writers() or await self._relieve(due)
            except (CriError, OSError) as error:
                log.error("Eviction manager: failed to get summary stats", err=error)
            if not evicted:
                with contextlib.suppress(TimeoutError):
                    async with cluster_time.timeout(PERIOD_S):
                        await self._wake.wait()
                continue
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(CLEANUP_TIMEOUT_S):
                    await self._agent.workers.wait_finished([pod_spec.uid(pod) for pod in evicted])

    def _candidates(self) -> list[k8s.Pod]:
        """Return the pods that may be evicted. One that is already terminating counts until it has stopped."""
        phase = self._agent.workers.phase
        running = [pod for pod in self._pods.pods() if phase(pod_spec.uid(pod)) in (Phase.SYNC, Phase.TERMINATING)]
        return [pod for pod in running if not pod_spec.is_critical(pod)]

    def _signals(self) -> dict[str, eviction.Signal]:
        signals = machine.signals(self._config.root_dir)
        if of_pods := self._pods_memory():
            signals[PODS_MEMORY] = of_pods
        return signals

    def _observe(self) -> list[eviction.Threshold]:
        """Update the node's conditions, and return the thresholds that evict now, the most urgent first."""
        met = eviction.thresholds_met(self._thresholds, self._signals(), self._due)
        now = self._clock.monotonic()
        self._met_since = {threshold: self._met_since.get(threshold, now) for threshold in met}
        before = self._node.pressure.conditions(now)
        self._node.pressure.observe(met, now)
        if before != self._node.pressure.conditions(now):
            log.warning("Eviction manager: thresholds were met", signals=",".join(one.signal for one in met))
            self._node.changed.set()
        evicting = [threshold for threshold in met if threshold.evicts]
        self._node.evicting.observe(evicting, now)
        self._due = [one for one in met if now - self._met_since[one] >= (one.grace_s or 0.0)]
        due = [one for one in self._due if one.evicts]
        # Memory comes first, and then hard thresholds, which leave the pod no time.
        return sorted(due, key=lambda one: (one.resource != "memory", one.grace_s is not None))

    async def _relieve(self, due: list[eviction.Threshold]) -> list[k8s.Pod]:
        """Free the resource of the first threshold, and return the pod that was evicted for it, if one was."""
        if not due:
            return []
        threshold = due[0]
        resource = threshold.resource
        self._recorder.node(WARNING, "EvictionThresholdMet", f"Attempting to reclaim {resource}")
        if eviction.CONDITION_OF[threshold.signal] == "DiskPressure":
            await self._free_images()
            # That spares the pods only if it has relieved every threshold, even one whose grace period still runs.
            evicting = [one for one in self._thresholds if one.evicts]
            if not eviction.thresholds_met(evicting, self._signals(), evicting):
                return []
        signal = self._signals().get(threshold.signal)
        usage = await self._usage.of(self._candidates(), resource)
        ranked = eviction.rank(self._candidates(), resource, {uid: use.total for uid, use in usage.items()})
        if signal is None or not ranked:
            return []
        pod = ranked[0]
        containers = usage.get(pod_spec.uid(pod), eviction.Use(0)).containers
        text = eviction.message(threshold, signal.available, pod, containers, signal.capacity)
        grace_s = IMMEDIATE_GRACE_S
        if threshold.grace_s is not None:
            grace_s = min(self._config.eviction_grace_s_max, pod_spec.grace_period_s(pod))
        termination = Termination(grace_s=grace_s, reason=(eviction.EVICTED, text), is_disruption=True)
        self._agent.evict(pod, threshold.signal, termination, eviction.annotations(pod, resource, containers))
        await kill_wait.wait_killed(self._agent.workers, self._recorder, pod, grace_s)
        return [pod]

    async def _evict_writers(self) -> list[k8s.Pod]:
        """Evict the pods that use more local storage than their limits, and return them.

        Only pods with such a limit are measured.
        """
        limited = [pod for pod in self._candidates() if local_storage.is_limited(pod)]
        if not limited or not self._config.limits_local_storage:
            return []
        written = await self._usage.of_containers(limited, local_storage.STORAGE)
        evicted = []
        for pod in limited:
            volumes = {name: usage.used for name, usage in (await self._volumes_of(pod)).items()}
            signal, reason = local_storage.exceeded(pod, volumes, written.get(pod_spec.uid(pod), {}), version.minor())
            if signal:
                log.warning("Eviction manager: pod exceeded its local storage", pod=pod_spec.key(pod), reason=reason)
                self._agent.evict(
                    pod, signal, Termination(grace_s=IMMEDIATE_GRACE_S, reason=(eviction.EVICTED, reason))
                )
                await kill_wait.wait_killed(self._agent.workers, self._recorder, pod, IMMEDIATE_GRACE_S)
                evicted.append(pod)
        return evicted
