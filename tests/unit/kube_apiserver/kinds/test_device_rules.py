"""Rules for the fields of devices that are newer than the release which `cases/objects/gated_devices.txt` records."""

from typing import Any

import pytest

from harness.kube_api import specimens
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.merge_patch import merge_patch
from kubette.kube_apiserver.kinds.lookup import strategy_for

SPECIMENS = specimens.load(NEWEST_MINOR)
COUNTERS = {"c": {"value": "1"}}


def refusals_of_slice(**spec: Any) -> list[str]:
    specimen = SPECIMENS["resource.k8s.io/v1 ResourceSlice"]
    return [
        str(error) for error in strategy_for(specimen.kind).validate_spec(merge_patch(specimen.obj, {"spec": spec}))
    ]


def test_newer_releases_keep_counters_and_devices_in_slices_of_their_own() -> None:
    shared, devices = (
        [{"name": "s", "counters": COUNTERS}],
        [{"name": "a", "consumesCounters": [{"counterSet": "s", "counters": COUNTERS}]}],
    )
    assert refusals_of_slice(sharedCounters=shared) == refusals_of_slice(devices=devices) == []
    assert refusals_of_slice(sharedCounters=shared, devices=devices) == [
        'spec: Invalid value: "": only one of `sharedCounters` or `devices` is allowed'
    ]


def test_a_slice_with_a_taint_holds_fewer_devices() -> None:
    plain = [{"name": f"d{number}"} for number in range(64)]
    assert refusals_of_slice(devices=[*plain, {"name": "a"}]) == []
    tainted = {"name": "a", "taints": [{"key": "a", "effect": "NoSchedule"}]}
    assert refusals_of_slice(devices=[*plain, tainted]) == ["spec.devices: Too many: 65: must have at most 64 items"]


def test_a_step_of_zero_is_refused() -> None:
    capacity = {"value": "2", "requestPolicy": {"default": "1", "validRange": {"min": "1", "step": "0"}}}
    assert refusals_of_slice(
        devices=[{"name": "a", "allowMultipleAllocations": True, "capacity": {"c": capacity}}]
    ) == ['spec.devices[0].capacity[c].requestPolicy.validRange.step: Invalid value: "0": must be greater than zero']


@pytest.mark.parametrize("name", ["example.com/gpu", "claim:a", "claim:b/c"])
def test_a_status_may_tell_of_what_its_container_asked_for(name: str) -> None:
    resources = {"requests": {"example.com/gpu": "1"}, "claims": [{"name": "a"}, {"name": "b", "request": "c"}]}
    old = {"spec": {"containers": [{"name": "a", "resources": resources}]}}
    status = {"containerStatuses": [{"name": "a", "allocatedResourcesStatus": [{"name": name}]}]}
    assert strategy_for(SPECIMENS["v1 Pod"].kind).validate_status(old | {"status": status}, old) == []
