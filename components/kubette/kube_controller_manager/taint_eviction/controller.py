"""Deletes pods from nodes with NoExecute taints when their toleration ends."""

from kubette.api import pod_conditions
from kubette.apimachinery import k8s, meta, status
from kubette.apimachinery.meta import key as key_of
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler
from kubette.client.rest import PatchType
from kubette.client.store import by_node
from kubette.component_base import logs
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.taint_eviction import plan
from kubette.stdx import cluster_time

log = logs.logger(__name__)


class TaintEvictionController(QueueController):
    """Reconciles pods, and remembers when each first met a NoExecute taint. Removing the taint cancels the eviction."""

    def __init__(self, context: Context) -> None:
        self._client = context.client_of("node-controller")
        self._recorder = context.recorder("taint-eviction-controller", self._client)
        self._clock = cluster_time.ClusterClock(context.clock)
        self._timeout_s = context.options.pod_eviction_timeout
        self._tracks_generation = context.features["PodObservedGenerationTracking"]
        self._deletions = context.registry.counter(
            "taint_eviction_controller_pod_deletions_total",
            "The number of pods that the taint eviction controller has deleted.",
        )
        self._nodes = context.informer(resources.NODES)
        self._pods = context.informer(resources.PODS, {"node": by_node})
        self._since: dict[str, tuple[str, float]] = {}  # key -> (uid, monotonic time)
        self._controller = context.controller("taint_eviction", self.reconcile, (self._nodes, self._pods), workers=8)
        self._pods.add_handler(Handler(self._pod_changed, lambda _, new: self._pod_changed(new), self._pod_deleted))
        self._nodes.add_handler(Handler(self._node_added, self._node_updated))

    def _pod_changed(self, pod: k8s.Pod) -> None:
        node = self._nodes.get(objects.spec(pod).get("nodeName") or "")
        if key_of(pod) in self._since or (node is not None and _no_execute(node)):
            self._controller.enqueue(pod)

    def _pod_deleted(self, pod: k8s.Pod) -> None:
        self._since.pop(key_of(pod), None)

    def _node_added(self, node: k8s.Node) -> None:
        if _no_execute(node):
            self._enqueue_pods(node)

    def _node_updated(self, old: k8s.Node, new: k8s.Node) -> None:
        if _no_execute(old) != _no_execute(new):
            self._enqueue_pods(new)

    def _enqueue_pods(self, node: k8s.Node) -> None:
        for pod in self._pods.store.by_index("node", meta.name(node)):
            self._controller.enqueue(pod)

    async def reconcile(self, key: str) -> Result:
        pod = self._pods.get(key)
        node = self._nodes.get(objects.spec(pod).get("nodeName") or "") if pod is not None else None
        if pod is None or node is None or meta.is_being_deleted(pod):
            self._since.pop(key, None)
            return DONE
        taints = _no_execute(node)
        tolerations = plan.with_timeout(objects.spec(pod).get("tolerations") or [], self._timeout_s)
        stay_s = plan.stay_s(taints, tolerations) if taints else None
        reference = {**pod, "apiVersion": "v1", "kind": "Pod"}
        if stay_s is None:
            if self._since.pop(key, None) is not None:
                self._recorder.event(
                    reference, events.NORMAL, "TaintManagerEviction", f"Cancelling deletion of Pod {key}"
                )
            return DONE
        now = self._clock.monotonic()
        uid, since = self._since.get(key, ("", now))
        if uid != meta.uid(pod):
            # Upstream counts from now. On a clock that was moved, the taint may be older than our first sight of it by
            # a whole step.
            wall = self._clock.wall()
            since = now - min(cluster_time.lead_s(), wall - plan.unwelcome_since(pod, taints, wall))
        self._since[key] = (meta.uid(pod), since)
        if since + stay_s > now:
            return Result(since + stay_s - now)
        self._recorder.event(reference, events.NORMAL, "TaintManagerEviction", f"Marking for deletion Pod {key}")
        await self._evict(pod)
        self._since.pop(key, None)
        return DONE

    async def _evict(self, pod: k8s.Pod) -> None:
        namespace = meta.namespace(pod)
        name = meta.name(pod)
        log.info("Deleting pod", pod=key_of(pod))
        condition = pod_conditions.disruption_target(
            "DeletionByTaintManager", "Taint manager: deleting due to NoExecute taint"
        )
        condition = pod_conditions.stamped(pod, condition, self._clock.wall(), self._tracks_generation)
        patch = {"metadata": {"uid": meta.uid(pod)}, "status": {"conditions": [condition]}}
        try:
            await self._client.patch(resources.PODS, namespace, name, patch, PatchType.STRATEGIC, "status")
            await self._client.delete(resources.PODS, namespace, name, uid=meta.uid(pod))
            self._deletions.inc()
        except status.ApiError as error:
            if error.code not in (404, 409):
                raise


def _no_execute(node: k8s.Node) -> list[k8s.Taint]:
    return plan.no_execute(objects.spec(node).get("taints") or [])
