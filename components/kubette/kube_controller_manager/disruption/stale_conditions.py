"""Resets the DisruptionTarget condition of a pod that was to be deleted and was not (syncStalePodDisruption)."""

from kubette.apimachinery import k8s, meta, timestamps
from kubette.client import resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Informer
from kubette.client.rest import Client
from kubette.kube_controller_manager import objects, pods
from kubette.kube_controller_manager.context import Context, QueueController

DISRUPTION_TARGET = "DisruptionTarget"
STALE_AFTER_S = 120.0


def stale_at(pod: k8s.Pod) -> float | None:
    """Return when the pod's condition becomes stale, if ever. The kubelet's never does, as it deletes no pods."""
    condition = meta.condition(pod, DISRUPTION_TARGET)
    if condition is None or condition["status"] != "True" or not pods.is_active(pod):
        return None
    if condition.get("reason") == "TerminationByKubelet":
        return None
    since = condition.get("lastTransitionTime")
    return timestamps.parse_time(since) + STALE_AFTER_S if since else 0.0


class StaleConditions(QueueController):
    def __init__(self, context: Context, client: Client, pod_cache: Informer[k8s.Pod]) -> None:
        self._client = client
        self._clock = context.clock
        self._pods = pod_cache
        self._tracks_generation = context.features["PodObservedGenerationTracking"]
        self._controller = context.controller("stale_pod_disruption", self.reconcile, [pod_cache], workers=1)
        pod_cache.on_change(self._pod_changed)

    def _pod_changed(self, pod: k8s.Pod) -> None:
        if stale_at(pod) is not None:
            self._controller.enqueue(pod)

    async def reconcile(self, key: str) -> Result:
        pod = self._pods.get(key)
        due = None if pod is None else stale_at(pod)
        if pod is None or due is None:
            return DONE
        now = self._clock.wall()
        if due > now:
            return Result(due - now)
        reset: k8s.PodCondition = {
            "type": DISRUPTION_TARGET,
            "status": "False",
            "lastTransitionTime": timestamps.format_time(now),
        }
        if self._tracks_generation:
            reset["observedGeneration"] = meta.generation(pod)
        found = objects.status(pod).copy()
        found["conditions"] = [reset if old["type"] == DISRUPTION_TARGET else old for old in found["conditions"]]
        await self._client.update(resources.PODS, objects.with_status(pod, found), "status")
        return DONE
