"""Pure: a claim's `status.allocation`, made of the devices that were picked for it, and when they are ready."""

from collections.abc import Callable, Sequence
from typing import cast

from kubette.api import changes, device_claims
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery import k8s, meta
from kubette.kube_scheduler.devices import requests
from kubette.kube_scheduler.devices.allocator import Pick
from kubette.kube_scheduler.framework import SchedulingError
from kubette.stdx.mappings import get_in


class BindingFailed(SchedulingError):
    """A driver has set one of a device's failure conditions."""


def compute(
    claim: k8s.ResourceClaim, picks: Sequence[Pick], node: str, new_id: Callable[[], str], minor: int = NEWEST_MINOR
) -> k8s.AllocationResult:
    devices: k8s.DeviceAllocationResult = {"results": [_result(pick, new_id) for pick in picks]}
    if config := _config(claim, picks):
        is_brief = changes.CONFIG_FOR_ALL_NAMES_NO_REQUEST.is_in(minor)
        devices["config"] = [_without_needless_requests(one, picks) for one in config] if is_brief else config
    allocation: k8s.AllocationResult = {"devices": devices}
    if term := _node_term(picks, node):
        allocation["nodeSelector"] = {"nodeSelectorTerms": [term]}
    return allocation


def _result(pick: Pick, new_id: Callable[[], str]) -> k8s.DeviceRequestAllocationResult:
    driver, pool, device = pick.device.id
    result = {
        "request": pick.option.name,
        "driver": driver,
        "pool": pool,
        "device": device,
        "adminAccess": pick.option.spec.get("adminAccess"),
        "tolerations": pick.option.spec.get("tolerations"),
        "bindingConditions": pick.device.spec.get("bindingConditions"),
        "bindingFailureConditions": pick.device.spec.get("bindingFailureConditions"),
        "skipNodeOperations": pick.device.skipped_operations,
        "shareID": new_id() if pick.device.is_shareable else None,
        "consumedCapacity": {name: str(amount) for name, amount in pick.consumed.items()},
    }
    return cast(k8s.DeviceRequestAllocationResult, {name: value for name, value in result.items() if value})


def _config(claim: k8s.ResourceClaim, picks: Sequence[Pick]) -> list[k8s.DeviceAllocationConfiguration]:
    """Return an allocation's configuration. That of the classes comes first, so that the claim's own overrides it."""
    options = list(dict.fromkeys(pick.option for pick in picks))
    classes = {meta.name(option.device_class): option.device_class for option in options}
    config: list[k8s.DeviceAllocationConfiguration] = []
    for device_class in classes.values():
        names = [option.name for option in options if option.device_class is device_class]
        config += [
            {**one, "source": "FromClass", "requests": names} for one in device_class["spec"].get("config") or ()
        ]
    for entry in get_in(claim, "spec", "devices", "config") or ():
        if not entry.get("requests") or any(requests.applies(entry, one.request, one.name) for one in options):
            config.append({**entry, "source": "FromClaim"})
    return config


def _without_needless_requests(
    entry: k8s.DeviceAllocationConfiguration, picks: Sequence[Pick]
) -> k8s.DeviceAllocationConfiguration:
    names = entry.get("requests") or ()
    brief = entry.copy()
    if all(pick.option.request in names or pick.option.name in names for pick in picks):
        brief.pop("requests", None)
    return brief


def _node_term(picks: Sequence[Pick], node: str) -> k8s.NodeSelectorTerm:
    """Selects the nodes that reach all the devices. It is empty if every node does."""
    term: k8s.NodeSelectorTerm = {}
    for pick in picks:
        placement = pick.device.placement
        if placement.get("nodeName") or pick.device.spec.get("bindsToNode"):
            return {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
        # The API server allows one term only.
        for own in get_in(placement, "nodeSelector", "nodeSelectorTerms") or ():
            for kind in ("matchExpressions", "matchFields"):
                if kind in own:
                    known = term.setdefault(kind, [])
                    known += [one for one in own[kind] if one not in known]
    return term


def is_ready_for_binding(claim: k8s.ResourceClaim) -> bool:
    """Return whether all binding conditions of the devices are true. A true failure condition raises BindingFailed."""
    is_ready = True
    for result in device_claims.results(claim):
        if not result.get("bindingConditions"):
            continue
        true = _true_conditions(claim, result)
        for name in result.get("bindingFailureConditions") or ():
            if failure := true.get(name):
                details = f'reason={failure.get("reason", "")}, message="{failure.get("message", "")}"'
                raise BindingFailed(f"device binding failed: claim={meta.name(claim)}, {details}")
        is_ready = is_ready and true.keys() >= set(result["bindingConditions"])
    return is_ready


def _true_conditions(claim: k8s.ResourceClaim, result: k8s.DeviceRequestAllocationResult) -> dict[str, k8s.Condition]:
    for status in get_in(claim, "status", "devices") or ():
        if all(status.get(name) == result.get(name) for name in ("driver", "pool", "device")):
            return {one["type"]: one for one in status.get("conditions") or () if one["status"] == "True"}
    return {}
