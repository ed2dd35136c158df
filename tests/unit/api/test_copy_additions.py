"""A new pod of a copy gets what webhooks have added to its siblings."""

import copy

import pytest

from harness.samples.originals import Original, claimed, container, pod_spec
from kubette.api.copies import additions, signatures


def found(template: dict, real: dict, kind: str = "ReplicaSet", **metadata) -> dict:
    original = Original()
    pod = original.pod("web-0", "a1", original.add("apps/v1", kind, "web"), spec=real, **metadata)
    return additions.found_in({"spec": template}, pod, [pod])


def applied(added: dict, spec: dict) -> dict:
    pod = {"metadata": {}, "spec": copy.deepcopy(spec)}
    additions.apply(added, pod)
    return pod["spec"]


def sized(cpu: str, side: str = "requests") -> dict:
    return {"containers": [container(resources={side: {"cpu": cpu}})]}


@pytest.mark.parametrize(
    "added",
    [
        {"containers": [*pod_spec()["containers"], container("proxy")]},
        {"initContainers": [container("set-up")]},
        {"readinessGates": [{"conditionType": "routed"}]},
        {"nodeSelector": {"pool": "spot"}},
        {"tolerations": [{"key": "spot", "operator": "Exists"}]},
        {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": []}}},
        {"schedulerName": "packer"},
    ],
    ids=lambda added: next(iter(added)),
)
def test_a_new_pod_becomes_like_its_sibling_and_gets_nothing_twice(added):
    real = pod_spec(**added)
    learnt = found(pod_spec(), real)
    assert applied(learnt, pod_spec()) == real
    assert applied(learnt, real) == real


@pytest.mark.parametrize(
    ("kind", "added"),
    [
        ("ReplicaSet", {"volumes": [{"name": "kube-api-access-x7k2p"}], "schedulerName": "default-scheduler"}),
        ("StatefulSet", {"volumes": claimed("data-web-0")}),
        ("DaemonSet", {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {}}}}),
    ],
)
def test_what_kubernetes_gives_to_each_pod_is_no_addition(kind, added):
    assert found(pod_spec(), pod_spec(**added), kind, labels={"controller-revision-hash": "1"}) == {}


def test_a_label_counts_only_if_all_siblings_have_it():
    original = Original()
    pods = [original.pod(role, "a1", labels={"mesh": "on", "role": role}) for role in ("primary", "replica")]
    assert additions.found_in({"spec": pod_spec()}, pods[0], pods) == {"labels": {"mesh": "on"}}


def test_a_new_pod_gets_its_siblings_requests_until_the_template_has_others():
    learnt = found(sized("100m"), sized("2"))
    assert applied(learnt, sized("100m")) == sized("2")
    assert applied(learnt, sized("500m")) == sized("500m")


def test_a_request_that_has_only_defaulted_to_its_limit_is_no_addition():
    amounts = {"limits": {"cpu": "1"}, "requests": {"cpu": "1"}}
    assert found(sized("1", "limits"), {"containers": [container(resources=amounts)]}) == {}


def test_a_signature_changes_with_a_repair_but_not_with_injected_variables():
    broken = signatures.of(container())
    assert signatures.of(container(env=[{"name": "POD", "value": "web-0"}], args=[])) == broken
    assert signatures.of(container(image="repaired")) != broken
