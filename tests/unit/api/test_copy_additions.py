"""A new pod of a copy gets what webhooks have added to its siblings."""

import copy

import pytest

from harness.samples.originals import Original, claimed, container, pod_spec
from kubette.api.copies import additions, signatures


def found(template: dict, real: dict, kind: str = "ReplicaSet", **metadata) -> dict:
    original = Original()
    pod = original.pod("web-0", "a1", original.add("apps/v1", kind, "web"), spec=real, **metadata)
    return additions.found_in({"spec": template}, [pod], may_be_newer=False)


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
        {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "a"}]}}},
        {"schedulerName": "packer"},
        {"securityContext": {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}},
        {"automountServiceAccountToken": False},
        {"terminationGracePeriodSeconds": 0},
        {"aFieldOfTomorrow": {"levels": [1, 2]}},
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
        ("ReplicaSet", {"priority": 7, "serviceAccountName": "default", "ephemeralContainers": [container("debug")]}),
        ("StatefulSet", {"volumes": claimed("data-web-0"), "hostname": "web-0", "subdomain": "web"}),
        ("DaemonSet", {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {}}}}),
    ],
)
def test_what_kubernetes_gives_to_each_pod_is_no_addition(kind, added):
    assert found(pod_spec(), pod_spec(**added), kind, labels={"controller-revision-hash": "1"}) == {}


def required(*expressions: dict, **fields) -> dict:
    term = {"topologyKey": "zone", "labelSelector": {"matchExpressions": list(expressions)}, **fields}
    return {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}


@pytest.mark.parametrize(
    ("planned", "real"),
    [
        ({}, {"securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}}),
        ({"securityContext": {"runAsUser": 0}}, {"securityContext": {"runAsUser": 1000, "runAsNonRoot": True}}),
        ({"securityContext": {"privileged": True}}, {}),
        ({}, {"image": "mirror.example.com/main:1"}),
        ({"args": ["-v", "-v"]}, {"args": ["wrap", "-v", "-v"]}),
        ({"env": [{"name": "A"}]}, {"env": [{"name": "A"}, {"name": "PROXY", "value": "on"}]}),
        ({"readinessProbe": {"tcpSocket": {"port": 80}}}, {"readinessProbe": {"httpGet": {"port": 15020}}}),
    ],
    ids=["hardened", "other user", "unprivileged", "mirrored", "wrapped", "variable", "other handler"],
)
def test_a_new_pod_gets_the_changes_inside_its_siblings_containers(planned, real):
    template = {"containers": [container("first"), container(**planned)]}
    sibling = {"containers": [container("first"), container(**real)]}
    learnt = found(template, sibling)
    assert applied(learnt, template) == sibling
    assert applied(learnt, sibling) == sibling
    assert additions.described(learnt) == [f"the {next(iter(planned | real))} of main"]


def test_what_the_user_changes_in_the_template_wins_over_the_siblings():
    real = container(image="mirrored", readinessProbe={"httpGet": {"port": 1}}, securityContext={"runAsUser": 5})
    learnt = found({"containers": [container(readinessProbe={"tcpSocket": {"port": 80}})]}, {"containers": [real]})
    changed = container(image="next", readinessProbe={"tcpSocket": {"port": 81}}, securityContext={"runAsUser": 6})
    for spec in ({"containers": [changed]}, {"containers": [container("renamed")]}):
        assert applied(learnt, spec) == spec


def test_a_new_pod_loses_the_gate_that_all_its_siblings_have_lost():
    gated = pod_spec(schedulingGates=[{"name": "example.com/queue"}])
    assert applied(found(gated, pod_spec()), gated) == pod_spec()


def test_label_keys_that_the_api_server_has_merged_into_a_selector_are_no_addition():
    own = {"key": "app", "operator": "Exists"}
    merged = {"key": "version", "operator": "In", "values": ["1"]}
    planned = pod_spec(affinity=required(own, matchLabelKeys=["version"]))
    real = pod_spec(affinity=required(own, merged, matchLabelKeys=["version"]))
    assert found(planned, real, labels={"version": "1"}) == {"labels": {"version": "1"}}


def test_only_what_all_siblings_have_is_inherited_with_the_volumes_that_it_needs():
    def spec(own: str, **fields) -> dict:
        mounting = container(volumeMounts=[{"name": own, "mountPath": "/certs"}])
        return {"containers": [mounting], "volumes": [{"name": own, "emptyDir": {}}], **fields}

    original = Original()
    by_hand = [{"key": "debug", "operator": "Exists"}]
    pods = [
        original.pod("new", "a1", spec=spec("x", nodeSelector={"pool": "a", "slot": "1"}, tolerations=by_hand)),
        original.pod("old", "a1", spec=spec("y", nodeSelector={"pool": "a", "slot": "2"})),
    ]
    template = {"containers": [container()]}
    learnt = additions.found_in({"spec": template}, pods, may_be_newer=False)
    assert applied(learnt, template) == spec("x", nodeSelector={"pool": "a"})


def test_a_new_pod_gets_its_siblings_annotations_but_not_its_address():
    annotations = {"example.com/approved": "yes", "example.com/address": "10.33.0.1/32"}
    pod = {"metadata": {}, "spec": pod_spec()}
    additions.apply(found(pod_spec(), pod_spec(), annotations=annotations), pod)
    assert pod["metadata"] == {"annotations": {"example.com/approved": "yes"}}


def test_the_record_of_an_earlier_release_still_applies():
    toleration = {"key": "spot", "operator": "Exists", "tolerationSeconds": 5}
    stored = {"spec": {"schedulerName": "packer", "nodeSelector": {"a": "1", "b": "1"}, "tolerations": [toleration]}}
    own = {"nodeSelector": {"b": "2"}, "tolerations": [{"key": "spot", "operator": "Exists"}]}
    expected = pod_spec(**own) | {"schedulerName": "packer", "nodeSelector": {"a": "1", "b": "2"}}
    assert applied(stored, pod_spec(schedulerName="default-scheduler", **own)) == expected


def test_a_label_counts_only_if_all_siblings_have_it():
    original = Original()
    pods = [original.pod(role, "a1", labels={"mesh": "on", "role": role}) for role in ("primary", "replica")]
    assert additions.found_in({"spec": pod_spec()}, pods, may_be_newer=False) == {"labels": {"mesh": "on"}}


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
