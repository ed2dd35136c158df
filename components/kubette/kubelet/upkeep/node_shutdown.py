"""Ends the node's pods before the machine goes down, each within its time (kubelet/nodeshutdown).

The machine's init is asked to wait, as upstream asks logind. When init announces a shutdown, the node reports that and
admits no new pods. Running pods are ended by priority, the lowest first. Then init continues, at the latest when all
periods are over.
"""

import asyncio
from collections.abc import Sequence

from kubette.apimachinery import k8s
from kubette.component_base import logs
from kubette.component_base.node import init_client
from kubette.kubelet.agent import Agent
from kubette.kubelet.node.node_state import NodeState
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.pod_manager import PodManager
from kubette.kubelet.pods.pod_workers import Termination
from kubette.kubelet.pods.recorder import NORMAL, EventRecorder
from kubette.stdx import polling

log = logs.logger(__name__)

REASON = ("Terminated", "Pod was terminated in response to imminent node shutdown.")
RECONNECT_S = 5.0


def in_turn(pods: Sequence[k8s.Pod], periods: Sequence[tuple[int, int]]) -> list[tuple[int, list[k8s.Pod]]]:
    """Return each grace period with its pods, in the order in which they end.

    `periods` are (lowest priority, seconds), highest first; pods below all of them go with the lowest.
    """
    groups: list[tuple[int, list[k8s.Pod]]] = [(seconds, []) for _, seconds in periods]
    for pod in pods:
        priority = pod_spec.priority(pod)
        number = next((n for n, (least, _) in enumerate(periods) if priority >= least), len(periods) - 1)
        groups[number][1].append(pod)
    return [group for group in reversed(groups) if group[1]]


class NodeShutdown:
    """Delays a shutdown until the pods have ended. `periods` are those of the configuration, and never empty."""

    def __init__(
        self,
        periods: Sequence[tuple[int, int]],
        agent: Agent,
        pods: PodManager,
        node: NodeState,
        recorder: EventRecorder,
    ) -> None:
        self._recorder = recorder
        self._periods = periods
        self._agent = agent
        self._pods = pods
        self._node = node

    async def run(self) -> None:
        """Wait for a shutdown, and then end the pods."""
        async for _ in polling.Attempts(pause=RECONNECT_S):
            if self._node.shutting_down:
                return
            try:
                async with init_client.connect() as init:
                    await init.call("Inhibit", who="kubelet", delay=sum(seconds for _, seconds in self._periods))
                    async for event, _ in init.events():
                        if event == "PrepareForShutdown":
                            await self._end_pods()
                            return
            except (init_client.InitUnavailable, init_client.InitError, TimeoutError) as error:
                log.v(2, "Node shutdown is not delayed", err=error)

    async def _end_pods(self) -> None:
        log.info("Shutdown manager detected new shutdown event", event="shutdown")
        self._recorder.node(NORMAL, "Shutdown", "Shutdown manager detected shutdown event")
        self._node.shutting_down = True
        self._node.changed.set()
        workers = self._agent.workers
        running = [pod for pod in self._pods.pods() if not workers.is_finished(pod_spec.uid(pod))]
        for seconds, group in in_turn(running, self._periods):
            log.info("Shutdown manager killing pods", pods=len(group), gracePeriod=seconds)
            for pod in group:
                grace_s = min(seconds, pod_spec.grace_period_s(pod))
                workers.terminate(pod_spec.uid(pod), Termination(grace_s=grace_s, reason=REASON, is_disruption=True))
            try:
                async with asyncio.timeout(seconds):
                    await workers.wait_finished([pod_spec.uid(pod) for pod in group])
            except TimeoutError:
                log.info("Shutdown manager pod killing time out", gracePeriod=seconds)
        await self._agent.statuses.wait_written()
