"""Waits for the containers of an evicted or preempted pod to stop (the wait of upstream's killPodNow)."""

import asyncio

from kubette.apimachinery import k8s
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.pod_workers import PodWorkers
from kubette.kubelet.pods.recorder import WARNING, EventRecorder

_TIMEOUT_S_MIN = 10


async def wait_killed(workers: PodWorkers, recorder: EventRecorder, pod: k8s.Pod, grace_s: int) -> None:
    """Wait until the pod's containers have stopped, but give up after one and a half grace periods."""
    try:
        async with asyncio.timeout(max(grace_s + grace_s // 2, _TIMEOUT_S_MIN)):
            await workers.wait_finished([pod_spec.uid(pod)], includes_cleanup=False)
    except TimeoutError:
        message = "Container runtime did not kill the pod within specified grace period."
        recorder.pod(pod, WARNING, "ExceededGracePeriod", message)
