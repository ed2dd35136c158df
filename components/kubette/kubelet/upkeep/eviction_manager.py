"""Watches memory and disk: sets the node's pressure conditions, evicts a pod when memory runs out, and pods that write more than they may (kubelet/eviction).

For the node's sake one pod a round goes, then it looks again. A full disk evicts nobody here: it is the host's, images are collected, and the condition
keeps new pods away.
"""

import os
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from kubette.component_base import logs
from kubette.cri import api_pb2
from kubette.kubelet.agent import Agent
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.decisions import eviction, local_storage
from kubette.kubelet.node import machine
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.pod_manager import PodManager
from kubette.kubelet.pods.pod_spec import Pod
from kubette.kubelet.pods.pod_workers import Termination
from kubette.stdx import cluster_time
from kubette.stdx.clock import Clock

log = logs.logger(__name__)

PERIOD_S = 10.0  # upstream's monitoringInterval
MEMORY = "memory.available"
IMMEDIATE_GRACE_S = 1


class EvictionManager:
    """One look every ten seconds. `volumes_of(pod)` answers the bytes of its local volumes by name."""

    def __init__(
        self,
        config: Config,
        cri: CriClient,
        agent: Agent,
        pods: PodManager,
        node: NodeState,
        clock: Clock,
        volumes_of: Callable[[Pod], Awaitable[Mapping[str, int]]],
    ) -> None:
        self._config, self._cri, self._agent, self._pods, self._node, self._clock = config, cri, agent, pods, node, clock
        self._volumes_of = volumes_of
        self._met_since: dict[eviction.Threshold, float] = {}

    async def run(self) -> None:
        while True:
            try:
                if not (self._config.limits_local_storage and await self._evict_writers()):
                    await self._look()
            except (CriError, OSError) as error:
                log.error("Eviction manager: failed to get statistics", err=error)
            await cluster_time.sleep(PERIOD_S)

    def _active(self) -> list[Pod]:
        return [p for p in self._pods.pods() if not self._agent.workers.is_terminating(pod_spec.uid(p)) and not pod_spec.is_critical(p)]

    # For the node's sake

    async def _look(self) -> None:
        signals = machine.signals(self._config.root_dir)
        met = eviction.thresholds_met(self._config.evictions, signals, self._met_since)
        pressure, now = self._node.pressure, self._clock.monotonic()
        self._met_since = {threshold: self._met_since.get(threshold, now) for threshold in met}
        before = {c for c in eviction.RESOURCE_OF if pressure.has(c, now)}
        pressure.observe(met, now)
        if before != {c for c in eviction.RESOURCE_OF if pressure.has(c, now)}:
            log.warning("Eviction manager: thresholds were met", signals=",".join(one.signal for one in met))
            self._node.changed.set()
        due = [one for one in met if one.signal == MEMORY and now - self._met_since[one] >= (one.grace_s or 0.0)]
        if due:
            # A hard threshold comes first: it leaves the pod no time.
            await self._evict_for_memory(min(due, key=lambda one: one.grace_s is not None), signals[MEMORY])

    async def _evict_for_memory(self, threshold: eviction.Threshold, memory: eviction.Signal) -> None:
        usage: dict[str, dict[str, int]] = {}
        for stats in await self._cri.container_stats():
            uid, name = _owner(stats)
            usage.setdefault(uid, {})[name] = stats.memory.working_set_bytes.value
        totals = {uid: sum(of_pod.values()) for uid, of_pod in usage.items()}
        active = [pod for pod in self._active() if totals.get(pod_spec.uid(pod))]
        for pod in eviction.rank_for_memory(active, totals)[:1]:
            text = eviction.message(threshold, memory.available, pod, usage[pod_spec.uid(pod)])
            soft_grace_s = min(self._config.eviction_grace_s_max, pod_spec.grace_period_s(pod))
            grace_s = IMMEDIATE_GRACE_S if threshold.grace_s is None else soft_grace_s
            self._agent.evict(pod, threshold.signal, Termination(grace_s=grace_s, reason=(eviction.EVICTED, text), is_disruption=True))

    # For its own excess

    async def _evict_writers(self) -> bool:
        """Evict pods that use more local storage than their limits; answers whether there were any. Only pods with such a limit are measured."""
        limited = [pod for pod in self._active() if local_storage.is_limited(pod)]
        if not limited:
            return False
        written: dict[str, dict[str, int]] = {}
        for stats in await self._cri.container_stats():
            uid, name = _owner(stats)
            of_pod = written.setdefault(uid, {})
            of_pod[name] = of_pod.get(name, 0) + stats.writable_layer.used_bytes.value
        evicted = False
        for pod in limited:
            uid = pod_spec.uid(pod)
            containers = {name: used + self._logs_of(uid, name) for name, used in written.get(uid, {}).items()}
            signal, reason = local_storage.exceeded(pod, await self._volumes_of(pod), containers)
            if signal:
                log.warning("Eviction manager: pod exceeded its local storage", pod=pod_spec.key(pod), reason=reason)
                self._agent.evict(pod, signal, Termination(grace_s=IMMEDIATE_GRACE_S, reason=(eviction.EVICTED, reason)))
                evicted = True
        return evicted

    def _logs_of(self, uid: str, name: str) -> int:
        runtime = self._agent.runtime_of(uid)
        total = 0
        for container in runtime.attempts(name) if runtime is not None else ():
            try:
                total += os.stat(container.log_path).st_size
            except OSError:
                continue  # rotated away, or none
        return total


def _owner(stats: api_pb2.ContainerStats) -> tuple[str, str]:
    labels: Any = stats.attributes.labels
    return labels.get("io.kubernetes.pod.uid", ""), labels.get("io.kubernetes.container.name", "")
