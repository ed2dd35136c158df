"""Which objects and controllers a simulation gets, and how slowly its pods start."""

import json

import pytest

from harness.samples import nights
from harness.samples.originals import DAY_S, Original, ago
from kubette.apimachinery import meta
from kubette.rehearsal.simulation import staging


@pytest.fixture
def original() -> Original:
    return nights.cluster("a")


def staged(original: Original, kind: str) -> dict[str, dict]:
    objects = map(json.loads, staging.values(original.survey()).values())
    return {meta.name(one): one for one in objects if one["kind"] == kind}


def test_no_volume_is_reclaimed_because_its_path_would_be_one_of_this_computer(original) -> None:
    spec = {"hostPath": {"path": "/data"}, "persistentVolumeReclaimPolicy": "Delete"}
    original.add("v1", "PersistentVolume", "data", "", spec=spec)
    assert staged(original, "PersistentVolume")["data"]["spec"] == spec | {"persistentVolumeReclaimPolicy": "Retain"}


def test_only_the_service_of_a_webhook_keeps_its_endpoints(original) -> None:
    original.webhook("inside", {"service": {"namespace": "default", "name": "hook"}})
    original.webhook("outside", {})
    original.add("v1", "Event", "pulled")
    for name in ("hook", "web"):
        original.service(name, "10.96.0.9", type="ClusterIP")
        labels = {"kubernetes.io/service-name": name}
        original.add("discovery.k8s.io/v1", "EndpointSlice", f"{name}-1", metadata={"labels": labels})
    types = {name: one["spec"]["type"] for name, one in staged(original, "Service").items()}
    assert types == {"hook": "ClusterIP", "web": "ExternalName"}
    assert (list(staged(original, "EndpointSlice")), staged(original, "Event")) == (["hook-1"], {})


def test_the_costly_controllers_run_only_if_they_have_work(original) -> None:
    costly = {"resourcequota-controller", "garbage-collector-controller"}
    original.volume("data", "a")
    assert costly.isdisjoint(staging.controllers(original.survey()))
    original.add("v1", "ResourceQuota", "pods")
    original.add("v1", "PersistentVolumeClaim", "scratch", owner=original.pod("web", "a"))
    assert costly.issubset(staging.controllers(original.survey()))


def test_a_new_pod_starts_as_slowly_as_the_slowest_sibling_that_has_stayed_ready(original) -> None:
    pods = original.deployment("web", ["a"] * 4)
    for pod, (status, after_s) in zip(pods, [("True", 3), ("True", 40), ("False", 90), ("True", 3600)], strict=True):
        meta.condition(pod, "Ready").update(status=status, lastTransitionTime=ago(DAY_S - after_s))
    original.static_pod("etcd", "a")
    record = original.record()
    staging.slow_down(record, original.survey())
    assert record["models"]["default/ReplicaSet/web-5d8f"]["startsIn"] == 40
