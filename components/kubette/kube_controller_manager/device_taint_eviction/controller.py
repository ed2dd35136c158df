"""The device-taint-eviction controller. Its keys are those of allocated claims."""

import math
from collections.abc import Iterable
from typing import Any

from kubette.api import device_claims, pod_conditions
from kubette.apimachinery import k8s, meta
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Informer
from kubette.client.rest import PatchType
from kubette.kube_controller_manager.context import Context, QueueController
from kubette.kube_controller_manager.device_taint_eviction import plan
from kubette.kube_controller_manager.own_deletions import OwnDeletions

_NAME = "device-taint-eviction-controller"
_LATENCY_BUCKETS = (0.005, 0.025, 0.1, 0.5, 1, 2.5, 10, 30, 60, 120, 180, 240)


def _pool_of_result(result: k8s.DeviceRequestAllocationResult) -> str:
    return f"{result['driver']}/{result['pool']}"


def _by_allocated_pool(claim: k8s.ResourceClaim) -> Iterable[str]:
    return {_pool_of_result(result) for result in device_claims.results(claim)}


def _by_pool(resource_slice: k8s.ResourceSlice) -> Iterable[str]:
    return [f"{resource_slice['spec']['driver']}/{resource_slice['spec']['pool']['name']}"]


class DeviceTaintEvictionController(QueueController):
    def __init__(self, context: Context) -> None:
        self._client = context.client_of(_NAME)
        self._recorder = context.recorder(_NAME, self._client)
        self._clock = context.clock
        self._tracks_generation = context.features["PodObservedGenerationTracking"]
        self._pods = context.informer(resources.PODS)
        self._own_deletions = OwnDeletions(self._pods)
        self._claims = context.informer(resources.RESOURCECLAIMS, {"pool": _by_allocated_pool})
        self._slices = context.informer(resources.RESOURCESLICES, {"pool": _by_pool})
        caches: list[Informer[Any]] = [self._pods, self._claims, self._slices]
        self._rules = None
        if context.features["DRADeviceTaintRules"]:
            self._rules = context.informer(resources.DEVICETAINTRULES)
            caches.append(self._rules)
        self._controller = context.controller("device_taint_eviction", self.reconcile, caches)
        self._claims.on_change(self._controller.enqueue)
        self._slices.on_change(self._slice_changed)
        self._pods.on_change(self._pod_changed)
        if self._rules is not None:
            self._rules.on_change(self._rule_changed)
        self._deletions = context.registry.counter(
            "device_taint_eviction_controller_pod_deletions_total",
            "[ALPHA] Number of pods that were deleted because of a device taint.",
        )
        self._latencies = context.registry.histogram(
            "device_taint_eviction_controller_pod_deletion_duration_seconds",
            "[ALPHA] Seconds from the moment that a device taint took effect to the deletion of a pod.",
            (),
            _LATENCY_BUCKETS,
        )

    def _slice_changed(self, resource_slice: k8s.ResourceSlice) -> None:
        for pool in _by_pool(resource_slice):
            for claim in self._claims.store.by_index("pool", pool):
                self._controller.enqueue(claim)

    def _pod_changed(self, pod: k8s.Pod) -> None:
        for name in device_claims.known_names(pod):
            self._controller.enqueue_key(f"{meta.namespace(pod)}/{name}")

    def _rule_changed(self, _: k8s.DeviceTaintRule) -> None:
        for claim in self._claims.list():
            self._controller.enqueue(claim)

    async def reconcile(self, key: str) -> Result:
        claim = self._claims.get(key)
        due = math.inf if claim is None else self._eviction_time(claim)
        if claim is None or due == math.inf:
            return DONE
        if due > self._clock.wall():
            return Result(due - self._clock.wall())
        for consumer in device_claims.reservations(claim):
            pod = self._pods.get(f"{meta.namespace(claim)}/{consumer['name']}")
            if pod is None or meta.uid(pod) != consumer["uid"] or not pod["spec"].get("nodeName"):
                continue
            if meta.is_being_deleted(pod) or self._own_deletions.is_unseen(pod):
                continue
            await self._evict(pod)
            self._own_deletions.note(pod)
            self._deletions.inc()
            self._latencies.observe(self._clock.wall() - due)
        return DONE

    def _eviction_time(self, claim: k8s.ResourceClaim) -> float:
        rules = self._rules.list() if self._rules is not None else []
        due = math.inf
        for result in device_claims.results(claim):
            slices = self._slices.store.by_index("pool", _pool_of_result(result))
            for taint in plan.taints_of(result, slices, rules):
                due = min(due, plan.eviction_time(taint, result.get("tolerations") or []))
        return due

    async def _evict(self, pod: k8s.Pod) -> None:
        subject = {**pod, "apiVersion": "v1", "kind": "Pod"}
        self._recorder.event(subject, events.NORMAL, "DeviceTaintManagerEviction", "Marking for deletion")
        condition = pod_conditions.disruption_target(
            "DeletionByDeviceTaintManager", "Device Taint manager: deleting due to NoExecute taint"
        )
        condition = pod_conditions.stamped(pod, condition, self._clock.wall(), self._tracks_generation)
        patch = {"metadata": {"uid": meta.uid(pod)}, "status": {"conditions": [condition]}}
        namespace = meta.namespace(pod)
        await self._client.patch(resources.PODS, namespace, meta.name(pod), patch, PatchType.STRATEGIC, "status")
        await self._client.delete(resources.PODS, namespace, meta.name(pod), uid=meta.uid(pod))
