"""Pure: when the taints of a device evict the pods that use it."""

import math
from collections.abc import Collection

from kubette.api import device_claims
from kubette.apimachinery import k8s, timestamps


def taints_of(
    result: k8s.DeviceRequestAllocationResult,
    slices: Collection[k8s.ResourceSlice],
    rules: Collection[k8s.DeviceTaintRule],
) -> list[k8s.DeviceTaint]:
    """Return the taints of the allocated device `result`. `slices` are the slices of its pool."""
    taints = device_claims.rule_taints(rules, result["driver"], result["pool"], result["device"])
    newest = max((one["spec"]["pool"].get("generation", 0) for one in slices), default=0)
    for resource_slice in slices:
        if resource_slice["spec"]["pool"].get("generation", 0) != newest:
            continue
        for device in resource_slice["spec"].get("devices") or ():
            if device["name"] == result["device"]:
                taints += device.get("taints") or []
    return taints


def eviction_time(taint: k8s.DeviceTaint, tolerations: list[k8s.DeviceToleration]) -> float:
    """Return when the taint evicts, or infinity if it never does."""
    if taint.get("effect") != "NoExecute":
        return math.inf
    added = timestamps.parse_time(taint["timeAdded"]) if taint.get("timeAdded") else 0.0
    matching = [one for one in tolerations if device_claims.tolerates(one, taint)]
    periods_s: list[float] = [one.get("tolerationSeconds", math.inf) for one in matching]
    if math.inf in periods_s:
        return math.inf
    return added + max(0, min(periods_s, default=0))
