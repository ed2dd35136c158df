"""The device-taint-eviction controller. One queue evicts by claim, and another writes the status of rules."""

import math
from collections.abc import Iterable, Iterator
from typing import Any

from kubette.api import device_claims, pod_conditions
from kubette.apimachinery import k8s, meta, timestamps
from kubette.client import events, resources
from kubette.client.controller import DONE, Result
from kubette.client.informer import Handler, Informer
from kubette.client.rest import PatchType
from kubette.component_base import version
from kubette.kube_controller_manager import objects
from kubette.kube_controller_manager.context import Context
from kubette.kube_controller_manager.device_taint_eviction import plan, rule_status
from kubette.kube_controller_manager.own_deletions import OwnDeletions
from kubette.stdx import derived
from kubette.stdx.mappings import get_in
from kubette.stdx.tasks import Scope

_NAME = "device-taint-eviction-controller"
_LATENCY_BUCKETS = (0.005, 0.025, 0.1, 0.5, 1, 2.5, 10, 30, 60, 120, 180, 240)


def _pool_of_result(result: k8s.DeviceRequestAllocationResult) -> str:
    return f"{result['driver']}/{result['pool']}"


def _by_allocated_pool(claim: k8s.ResourceClaim) -> Iterable[str]:
    return {_pool_of_result(result) for result in device_claims.results(claim)}


def _by_pool(resource_slice: k8s.ResourceSlice) -> Iterable[str]:
    return [f"{resource_slice['spec']['driver']}/{resource_slice['spec']['pool']['name']}"]


class DeviceTaintEvictionController:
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
        self._rule_queue = context.controller("device_taint_rule_status", self._reconcile_rule, caches)
        self._evictions_by_rule = derived.Dict[str, int]()  # The key is the rule's UID.
        self._claims.on_change(self._controller.enqueue)
        self._slices.on_change(self._slice_changed)
        self._pods.on_change(self._pod_changed)
        if self._rules is not None:
            self._rules.add_handler(Handler(self._rule_changed, self._rule_updated, self._rule_deleted))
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

    async def run(self) -> None:
        async with Scope() as scope:
            scope.start(self._controller.run(), "evictions")
            scope.start(self._rule_queue.run(), "status of rules")
            await scope.wait()

    def _slice_changed(self, resource_slice: k8s.ResourceSlice) -> None:
        for pool in _by_pool(resource_slice):
            for claim in self._claims.store.by_index("pool", pool):
                self._controller.enqueue(claim)

    def _pod_changed(self, pod: k8s.Pod) -> None:
        for name in device_claims.known_names(pod):
            self._controller.enqueue_key(f"{meta.namespace(pod)}/{name}")

    def _rule_changed(self, rule: k8s.DeviceTaintRule) -> None:
        self._rule_queue.enqueue(rule)
        for claim in self._claims.list():
            self._controller.enqueue(claim)

    def _rule_updated(self, old: k8s.DeviceTaintRule, new: k8s.DeviceTaintRule) -> None:
        if meta.uid(old) != meta.uid(new) or old["spec"] != new["spec"]:
            self._rule_changed(new)

    def _rule_deleted(self, rule: k8s.DeviceTaintRule) -> None:
        self._evictions_by_rule.pop(meta.uid(rule), None)
        self._rule_changed(rule)

    async def reconcile(self, key: str) -> Result:
        claim = self._claims.get(key)
        due = math.inf if claim is None else self._eviction_time(claim)
        if claim is None or due == math.inf:
            return DONE
        causes = self._rules_against(claim)
        for rule in causes:
            self._rule_queue.enqueue(rule)
        if due > self._clock.wall():
            return Result(due - self._clock.wall())
        for pod in self._users(claim):
            await self._evict(pod)
            self._own_deletions.note(pod)
            self._deletions.inc()
            self._latencies.observe(self._clock.wall() - due)
            for rule in causes:
                self._evictions_by_rule[meta.uid(rule)] = self._evictions_by_rule.get(meta.uid(rule), 0) + 1
                self._rule_queue.enqueue(rule)
        return DONE

    def _users(self, claim: k8s.ResourceClaim) -> Iterator[k8s.Pod]:
        """Yield the claim's pods that are on a node and are not being deleted."""
        for consumer in device_claims.reservations(claim):
            pod = self._pods.get(f"{meta.namespace(claim)}/{consumer['name']}")
            if pod is None or meta.uid(pod) != consumer["uid"] or not pod["spec"].get("nodeName"):
                continue
            if not meta.is_being_deleted(pod) and not self._own_deletions.is_unseen(pod):
                yield pod

    def _rules_against(self, claim: k8s.ResourceClaim) -> list[k8s.DeviceTaintRule]:
        rules = self._rules.list() if self._rules is not None else []
        evicting = [rule for rule in rules if rule["spec"]["taint"]["effect"] == "NoExecute"]
        return [rule for rule in evicting if rule_status.would_evict(rule, claim, version.minor())]

    async def _reconcile_rule(self, key: str) -> Result:
        rule = self._rules.get(key) if self._rules is not None else None
        if rule is None:
            return DONE
        now = self._clock.wall()
        old = objects.find_condition(get_in(rule, "status", "conditions") or [], rule_status.TYPE)
        if old is not None and old.get("observedGeneration") == meta.generation(rule):
            wait_s = timestamps.parse_time(old["lastTransitionTime"]) + rule_status.PERIOD_S - now
            if wait_s > 0:
                return Result(wait_s)
        new = rule_status.condition(rule, self._reach(rule), self._evictions_by_rule.get(meta.uid(rule), 0))
        if old is None or any(old.get(name, "") != value for name, value in new.items()):
            new["lastTransitionTime"] = timestamps.format_time(now)
            body: k8s.DeviceTaintRule = {
                "apiVersion": resources.DEVICETAINTRULES.api_version,
                "kind": "DeviceTaintRule",
                "metadata": {"name": key, "uid": meta.uid(rule)},
                "status": {"conditions": [new]},
            }
            await self._client.apply(
                resources.DEVICETAINTRULES, body, field_manager=_NAME, force=True, subresource="status"
            )
        return Result(rule_status.PERIOD_S) if new["status"] == "True" else DONE

    def _reach(self, rule: k8s.DeviceTaintRule) -> rule_status.Reach:
        allocated = 0
        pods: dict[str, k8s.Pod] = {}
        for claim in self._claims.list():
            allocated += sum(rule_status.selects(rule, result) for result in device_claims.results(claim))
            if rule_status.would_evict(rule, claim, version.minor()):
                pods |= {meta.uid(pod): pod for pod in self._users(claim)}
        return rule_status.Reach(rule_status.count_published(rule, self._slices.list()), allocated, pods.values())

    def _eviction_time(self, claim: k8s.ResourceClaim) -> float:
        rules = self._rules.list() if self._rules is not None else []
        due = math.inf
        for result in device_claims.results(claim):
            slices = self._slices.store.by_index("pool", _pool_of_result(result))
            for taint in plan.taints_of(result, slices, rules):
                due = min(due, plan.eviction_time(taint, result.get("tolerations") or [], version.minor()))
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
