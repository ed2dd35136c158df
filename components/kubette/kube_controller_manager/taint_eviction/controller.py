"""Deletes pods from nodes with NoExecute taints when their toleration ends.

A step of the clock ends a toleration at once, but a lost node is noticed only after some real seconds. So on a clock
that was moved, an eviction waits for the nodes that should have been found lost before it. Its pod's replacement would
otherwise be bound to one of them.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass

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
from kubette.kube_controller_manager.node_lifecycle.controller import LEASE_NAMESPACE
from kubette.kube_controller_manager.taint_eviction import plan
from kubette.stdx import cluster_time, derived

_LOOK_AGAIN_S = 0.5

log = logs.logger(__name__)


@dataclass(slots=True)
class _Eviction:
    """The eviction of one pod. It is kept until the pod is gone, so that a lagging cache cannot repeat it."""

    uid: str
    due_at: float
    held_until: float = math.inf  # in real time
    has_begun: bool = False
    is_done: bool = False


class TaintEvictionController(QueueController):
    """Reconciles pods, and remembers when each is due. Only a pod that may stay for ever loses its date."""

    def __init__(self, context: Context) -> None:
        self._client = context.client_of("node-controller")
        self._recorder = context.recorder("taint-eviction-controller", self._client)
        self._clock = cluster_time.ClusterClock(context.clock)
        self._real_clock = context.clock
        self._grace_s = context.options.node_monitor_grace_period
        # A node whose clock is behind never shows a recent heartbeat. A lost one has been tainted after this time.
        self._hold_s_max = cluster_time.SILENCE_S_MIN + 3 * context.options.node_monitor_period
        self._oldest_heartbeat = self._looked_at = -math.inf
        self._timeout_s = context.options.pod_eviction_timeout
        self._tracks_generation = context.features["PodObservedGenerationTracking"]
        self._deletions = context.registry.counter(
            "taint_eviction_controller_pod_deletions_total",
            "The number of pods that the taint eviction controller has deleted.",
        )
        self._nodes = context.informer(resources.NODES)
        self._pods = context.informer(resources.PODS, {"node": by_node})
        self._leases = context.informer(resources.LEASES, namespace=LEASE_NAMESPACE)
        self._evictions: dict[str, _Eviction] = {}
        caches = (self._nodes, self._pods, self._leases)
        self._controller = context.controller("taint_eviction", self.reconcile, caches, workers=8)
        self._pods.add_handler(Handler(self._pod_changed, lambda _, new: self._pod_changed(new), self._pod_deleted))
        self._nodes.add_handler(Handler(self._node_added, self._node_updated))
        derived.register(self._forget_derived)

    def _forget_derived(self) -> None:
        """Forget the evictions that are done, because a rollback may bring their pods back."""
        self._evictions = {key: one for key, one in self._evictions.items() if not one.is_done}

    def _pod_changed(self, pod: k8s.Pod) -> None:
        node = self._nodes.get(objects.spec(pod).get("nodeName") or "")
        if key_of(pod) in self._evictions or (node is not None and _no_execute(node)):
            self._controller.enqueue(pod)

    def _pod_deleted(self, pod: k8s.Pod) -> None:
        self._cancel(pod)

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
        if pod is None:
            return DONE
        if key in self._evictions and self._evictions[key].uid != meta.uid(pod):
            del self._evictions[key]  # A new list has shown another pod of the same name.
        # As upstream, the deletion of a node changes nothing.
        if node := self._nodes.get(objects.spec(pod).get("nodeName") or ""):
            self._schedule(pod, _no_execute(node))
        eviction = self._evictions.get(key)
        if eviction is None or eviction.is_done:
            return DONE
        if (left_s := eviction.due_at - self._clock.monotonic()) > 0:
            return Result(left_s)
        if self._must_wait_for_nodes(eviction, due_wall=self._clock.wall() + left_s):
            return Result(_LOOK_AGAIN_S)
        if not eviction.has_begun:
            self._record(pod, f"Marking for deletion Pod {key}")
        eviction.has_begun = True
        await self._evict(pod)
        eviction.is_done = True
        return DONE

    def _must_wait_for_nodes(self, eviction: _Eviction, due_wall: float) -> bool:
        """Return whether some node's grace period had ended when the eviction was due, and it is not tainted yet."""
        now = self._real_clock.monotonic()
        eviction.held_until = min(eviction.held_until, now + self._hold_s_max)
        if not cluster_time.lead_s() or now >= eviction.held_until:
            return False
        if now - self._looked_at >= _LOOK_AGAIN_S:  # Thousands of pods may be due together.
            self._oldest_heartbeat = plan.oldest_heartbeat(self._nodes.list(), self._leases.list())
            self._looked_at = now
        return self._oldest_heartbeat + self._grace_s < due_wall

    def _schedule(self, pod: k8s.Pod, taints: list[k8s.Taint]) -> None:
        """Set or cancel the pod's eviction. As upstream, other seconds do not move one that is pending."""
        key = key_of(pod)
        tolerations = plan.with_timeout(objects.spec(pod).get("tolerations") or [], self._timeout_s)
        stay_s = plan.stay_s(taints, tolerations)
        if stay_s is None:
            self._cancel(pod)
            return
        now = self._clock.monotonic()
        pending = self._evictions.get(key)
        if pending and pending.due_at > now and not _tolerates_all(tolerations, taints):
            self._cancel(pod)
        if key in self._evictions:
            return
        # Upstream counts from now. On a clock that was moved, the taint may be older than our first sight of it by a
        # whole step.
        wall = self._clock.wall()
        skipped_s = min(cluster_time.lead_s(), wall - plan.unwelcome_since(pod, taints, wall))
        self._evictions[key] = _Eviction(meta.uid(pod), now - skipped_s + stay_s)

    def _cancel(self, pod: k8s.Pod) -> None:
        eviction = self._evictions.pop(key_of(pod), None)
        if eviction is not None and not eviction.has_begun:
            self._record(pod, f"Cancelling deletion of Pod {key_of(pod)}")

    def _record(self, pod: k8s.Pod, message: str) -> None:
        self._recorder.event({**pod, "apiVersion": "v1", "kind": "Pod"}, events.NORMAL, "TaintManagerEviction", message)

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


def _tolerates_all(tolerations: Sequence[k8s.Toleration], taints: Sequence[k8s.Taint]) -> bool:
    for taint in taints:
        if not any(plan.tolerates(one, taint) for one in tolerations):
            return False
    return True


def _no_execute(node: k8s.Node) -> list[k8s.Taint]:
    return plan.no_execute(objects.spec(node).get("taints") or [])
