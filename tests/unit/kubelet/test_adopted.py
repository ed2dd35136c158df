"""The decisions of a copy's hollow nodes."""

import copy
import ipaddress
import math

import pytest

from harness.samples.originals import (
    CRASHING,
    TAKEN_AT,
    UNPULLED,
    UNREADY,
    Original,
    ago,
    claimed,
    container,
    in_zone,
    pod_spec,
)
from kubette.apimachinery import meta
from kubette.kubelet.hollow.adopted import behaviour, needs, operators, provisioner
from kubette.kubelet.hollow.book import Book


@pytest.fixture
def original() -> Original:
    made = Original()
    made.node("a1")
    return made


def replacement_of(pod: dict) -> dict:
    return copy.deepcopy(pod | {"metadata": pod["metadata"] | {"name": "new", "uid": "new"}, "status": {}})


def test_a_replacement_fails_like_its_sibling_until_it_is_repaired_or_annotated(original):
    (pod,) = original.deployment("web", ["a1"], UNREADY)
    record = original.record()
    new = replacement_of(pod)
    assert behaviour.settings(record, new, {}, [])["containers"] == {"main": {"fail-probes": ["readiness"]}}
    assert "containers" not in behaviour.settings(record, new, {"fail-probes": []}, [])
    new["spec"]["containers"][0]["image"] = "repaired"
    assert behaviour.settings(record, new, {}, [])["containers"] == {}


def test_a_healthy_pod_does_not_catch_the_trouble_of_a_later_sibling(original):
    (old,) = original.deployment("web", ["a1"])
    original.pod("later", "a1", original.named("ReplicaSet", "web-5d8f"), UNPULLED, age_s=5)
    record = original.record()
    assert behaviour.conduct_of(record, old) == {}
    assert behaviour.conduct_of(record, replacement_of(old))["troubles"]


def test_only_a_pod_to_which_something_happens_gets_a_new_status(original):
    pods = [original.pod("healthy", "a1"), original.pod("unready", "a1", state=UNREADY)]
    pods += [original.pod("crashing", "a1", state=CRASHING), original.pod("leaving", "a1", deletionTimestamp=ago(0))]
    record = original.record()
    kept = [meta.name(pod) for pod in pods if behaviour.keeps_status(record, pod, behaviour.conduct_of(record, pod))]
    assert kept == ["healthy", "unready"]


def test_the_pod_of_a_job_runs_until_it_is_killed(original):
    pod = original.job("training", "a1")
    settings = behaviour.settings(original.record(), pod, {}, [])
    assert (settings["run-for"], settings["stop-code"]) == (math.inf, 137)


def test_an_evicted_pod_stays_until_its_budget_has_seen_it_go(original):
    pod = original.pod("db-0", "a1", deletionTimestamp=ago(-30), deletionGracePeriodSeconds=30)
    charged = {"status": {"disruptedPods": {"db-0": ago(0)}}}
    assert behaviour.settings(original.record(), pod, {}, [charged])["stop-delay"] == 30
    assert behaviour.settings(original.record(), pod, {}, [{}])["stop-delay"] == 0


def test_a_long_grace_period_and_a_foreign_finalizer_are_named_as_guesses(original):
    assert behaviour.stop_doubts(original.job("training", "a1"), is_operated=False) == []
    pod = original.pod("db", "a1", spec=pod_spec(terminationGracePeriodSeconds=3600), finalizers=["example.com/flush"])
    grace, finalizer = behaviour.stop_doubts(pod, is_operated=False)
    assert "3600 s" in grace
    assert "example.com/flush stays for ever" in finalizer


def test_a_pod_resumes_from_a_status_that_was_written_by_hand(original):
    pod = original.pod("web", "a1")
    shown = {"name": "main", "containerID": "containerd://1", "state": {"running": {"startedAt": ago(5)}}}
    pod["status"]["containerStatuses"] = [shown]
    assert Book(behaviour.for_resuming(pod), TAKEN_AT).ip == pod["status"]["podIP"]


@pytest.mark.parametrize(
    ("node_address", "pod_cidr", "network"),
    [
        ("192.0.2.5", "10.32.1.0/29", "10.32.1.0/29"),
        ("192.0.2.5", "", "198.18.0.0/15"),
        ("2001:db8::5", "", "2001:2::/64"),
    ],
)
def test_a_new_pod_gets_a_free_address_of_its_nodes_family(original, node_address, pod_cidr, network):
    node = original.node("b1", address=node_address) | {"spec": {"podCIDR": pod_cidr}}
    pod = original.pod("web", "b1")
    taken = set()
    for _ in range(5):
        taken.add(behaviour.address(pod, node, taken))
    assert len(taken) == 5
    assert all(ipaddress.ip_address(one) in ipaddress.ip_network(network) for one in taken)


def test_a_pod_needs_the_keys_that_are_not_optional(original):
    variables = [
        {"name": "A", "valueFrom": {"secretKeyRef": {"name": "login", "key": "password"}}},
        {"name": "B", "valueFrom": {"configMapKeyRef": {"name": "extras", "key": "b", "optional": True}}},
    ]
    (need,) = needs.of(original.pod("web", "a1", spec={"containers": [container(env=variables)]}))
    assert needs.failure(need, None, "shop") == 'secret "login" not found'
    assert needs.failure(need, {"data": {}}, "shop") == "couldn't find key password in Secret shop/login"
    assert needs.failure(need, {"data": {"password": ""}}, "shop") == ""


def test_a_fixed_name_comes_back_when_its_pod_is_gone_and_a_generated_one_when_it_is_deleted(original):
    cache = original.cache("cache")
    present = [original.pod("cache-0", "a1", cache), *original.generated(cache, ["a1"])]
    wanted = original.record()["operated"][meta.uid(cache)]["pods"]
    assert operators.missing(wanted, present) == []
    for pod in present:
        pod["metadata"]["deletionTimestamp"] = ago(0)
    assert operators.missing(wanted, present) == wanted[1:]
    assert operators.missing(wanted, []) == wanted


@pytest.mark.parametrize("lost", range(3))
def test_the_pod_that_comes_back_has_the_volume_of_the_one_that_has_gone(original, lost):
    cache = original.cache("cache")
    present = original.generated(cache, ["a1"] * 3)
    for index, pod in enumerate(present):
        pod["spec"]["volumes"] = claimed(f"data-{index}")
    wanted = original.record()["operated"][meta.uid(cache)]["pods"]
    del present[lost]
    assert operators.missing(wanted, present) == [wanted[lost]]


def test_a_new_volume_is_tied_to_its_node_as_the_others_of_its_class_are(original):
    original.volume("data", "a1", zone="a")
    claim = original.named("PersistentVolumeClaim", "data")
    storage_class = {"metadata": {"name": "zonal"}, "provisioner": "disk.example.com"}
    node = original.node("b1", zone="b")
    made = provisioner.volume_for(claim, storage_class, node, original.of("PersistentVolume"))
    assert made["spec"]["nodeAffinity"] == in_zone("b")
    assert "nodeAffinity" not in provisioner.volume_for(claim, storage_class, node, [])["spec"]
