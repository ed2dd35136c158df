"""Pure: the condition EvictionInProgress of a DeviceTaintRule."""

import math
from collections import defaultdict
from collections.abc import Collection, Iterable
from typing import NamedTuple

from kubette.api import device_claims
from kubette.apimachinery import k8s, meta
from kubette.kube_controller_manager.device_taint_eviction import plan

TYPE = "EvictionInProgress"
PERIOD_S = 10.0  # The condition of one generation changes no more often than this.


class Reach(NamedTuple):
    """What a rule selects, and the pods that it evicts or would evict with the effect NoExecute."""

    published_devices: int
    allocated_devices: int
    pods: Collection[k8s.Pod]


def selects(rule: k8s.DeviceTaintRule, result: k8s.DeviceRequestAllocationResult) -> bool:
    return bool(device_claims.rule_taints([rule], result["driver"], result["pool"], result["device"]))


def would_evict(rule: k8s.DeviceTaintRule, claim: k8s.ResourceClaim, minor: int) -> bool:
    """Return whether the rule, with the effect NoExecute, evicts the claim's pods sooner or later."""
    taint: k8s.DeviceTaint = {**rule["spec"]["taint"], "effect": "NoExecute"}
    selected = [result for result in device_claims.results(claim) if selects(rule, result)]
    return any(plan.eviction_time(taint, one.get("tolerations") or [], minor) < math.inf for one in selected)


def count_published(rule: k8s.DeviceTaintRule, slices: Iterable[k8s.ResourceSlice]) -> int:
    pools = defaultdict(list)
    for one in slices:
        pools[one["spec"]["driver"], one["spec"]["pool"]["name"]].append(one)
    count = 0
    for (driver, pool), members in pools.items():
        for device in plan.current_devices(members):
            count += len(device_claims.rule_taints([rule], driver, pool, device["name"]))
    return count


def condition(rule: k8s.DeviceTaintRule, reach: Reach, evicted: int) -> k8s.Condition:
    """Return the condition without its time. `evicted` counts the pods that this process has evicted for the rule."""
    reason, sentences = _explanation(rule["spec"]["taint"]["effect"], reach, evicted)
    if evicted:
        sentences.append(f"{_count(evicted, 'pod')} evicted since starting the controller.")
    return {
        "type": TYPE,
        "status": "True" if reason == "PodsPendingEviction" else "False",
        "reason": reason,
        "message": " ".join(sentences),
        "observedGeneration": meta.generation(rule),
    }


def _explanation(effect: str, reach: Reach, evicted: int) -> tuple[str, list[str]]:
    pods = _count(len(reach.pods), "pod")
    spread = len({meta.namespace(pod) for pod in reach.pods})
    namespaces = "1 namespace" if spread == 1 else f"{spread} different namespaces"
    if effect == "None":
        return "NoEffect", [
            f"{_count(reach.published_devices, 'published device')} selected.",
            f"{_count(reach.allocated_devices, 'allocated device')} selected.",
            f"{pods} would be evicted in {namespaces} if the effect was NoExecute.",
            "This information will not be updated again. Recreate the DeviceTaintRule to trigger an update.",
        ]
    if effect != "NoExecute":
        return "OtherEffect", ["Eviction only happens for the NoExecute effect."]
    if reach.pods:
        verb = "needs" if len(reach.pods) == 1 else "need"
        return "PodsPendingEviction", [f"{pods} {verb} to be evicted in {namespaces}."]
    return "Completed" if evicted else "NotStarted", []


def _count(number: int, noun: str) -> str:
    return f"1 {noun}" if number == 1 else f"{number} {noun}s"
