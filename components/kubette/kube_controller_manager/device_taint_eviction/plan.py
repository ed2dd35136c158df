"""Pure: when the taints of a device evict the pods that use it."""

import math
from collections.abc import Collection, Iterator

from kubette.api import changes, device_claims
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s, timestamps


def taints_of(
    result: k8s.DeviceRequestAllocationResult,
    slices: Collection[k8s.ResourceSlice],
    rules: Collection[k8s.DeviceTaintRule],
) -> list[k8s.DeviceTaint]:
    """Return the taints of the allocated device `result`. `slices` are the slices of its pool."""
    taints = device_claims.rule_taints(rules, result["driver"], result["pool"], result["device"])
    for device in current_devices(slices):
        if device["name"] == result["device"]:
            taints += device.get("taints") or []
    return taints


def current_devices(slices: Collection[k8s.ResourceSlice]) -> Iterator[k8s.Device]:
    """Yield the devices of a pool's newest generation."""
    newest = max((one["spec"]["pool"].get("generation", 0) for one in slices), default=0)
    for resource_slice in slices:
        if resource_slice["spec"]["pool"].get("generation", 0) == newest:
            yield from resource_slice["spec"].get("devices") or ()


def eviction_time(taint: k8s.DeviceTaint, tolerations: list[k8s.DeviceToleration], minor: int = NEWEST_MINOR) -> float:
    """Return when the taint evicts, or infinity if it never does."""
    if taint.get("effect") != "NoExecute":
        return math.inf
    added = timestamps.parse_time(taint["timeAdded"]) if taint.get("timeAdded") else 0.0
    matching = [one for one in tolerations if device_claims.tolerates(one, taint)]
    if not changes.EMPTY_EFFECT_TOLERATES_EVICTION.is_in(minor):
        matching = [one for one in matching if one.get("effect")]
    periods_s: list[float] = [one.get("tolerationSeconds", math.inf) for one in matching]
    if math.inf in periods_s:
        return math.inf
    return added + max(0, min(periods_s, default=0))
