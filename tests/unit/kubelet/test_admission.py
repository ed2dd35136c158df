"""Which pods a node keeps out, and which ones make room for a critical pod."""

import pytest

from kubette.kubelet.decisions import admission, preemption

from .builders import container, pod

CRITICAL = 2_000_000_000


def named(uid, priority=0, **fields):
    return pod(container("web", **fields), priority=priority) | {"metadata": {"name": uid, "uid": uid}}


def test_as_few_pods_as_possible_are_preempted_and_guaranteed_ones_last():
    whole = {"cpu": "4", "memory": "1"}
    active = [
        named("guaranteed", resources={"requests": whole, "limits": whole}),
        named("two", resources={"requests": {"cpu": "2"}}),
        named("one", resources={"requests": {"cpu": "1"}}),
        named("idle"),
        named("critical", CRITICAL, resources={"requests": {"cpu": "9"}}),
    ]

    def victims(resource, missing, priority=CRITICAL):
        shortage = admission.Shortage(resource, missing, 5, 5)
        return " ".join(
            one["metadata"]["name"] for one in preemption.victims(named("new", priority), active, [shortage])
        )

    expected = {1000: "one", 1001: "two", 3000: "two one", 3001: "guaranteed", 5000: "one guaranteed"}
    assert {missing: victims("cpu", missing) for missing in expected} == expected
    assert victims("pods", 1) == "idle"
    assert victims("cpu", 7001, CRITICAL + 1) == "critical"
    with pytest.raises(preemption.NoVictims, match="res: cpu, q: 1"):
        victims("cpu", 7001)


def test_memory_pressure_alone_keeps_out_only_best_effort_pods_that_do_not_tolerate_it():
    pods = [
        pod(),
        named("b", resources={"requests": {"cpu": "1"}}),
        pod(tolerations=[{"operator": "Exists"}]),
        named("c", CRITICAL),
    ]
    for conditions, count in (([], 0), (["MemoryPressure"], 1), (["MemoryPressure", "DiskPressure"], 3)):
        assert [one for one in pods if admission.under_pressure(one, conditions)] == pods[:count]


def test_host_ports_collide_only_with_the_same_number_protocol_and_address():
    taken = {"hostPort": 80, "hostIP": "10.0.0.1"}
    changes = [{}, {"hostIP": ""}, {"hostIP": "10.0.0.2"}, {"protocol": "UDP"}, {"hostPort": 81}]
    others = [named("old", ports=[taken])]
    assert [one for one in changes if admission.admit(named("new", ports=[taken | one]), others, {}, {})] == changes[:2]


def test_an_extended_resource_counts_only_if_the_node_lists_it_and_no_claim_provides_it():
    web = named("web", resources={"requests": {"a.test/x": "2"}})
    claimed = web | {"status": {"extendedResourceClaimStatus": {"requestMappings": [{"resourceName": "a.test/x"}]}}}
    assert admission.room(web, [], {"a.test/x": "1"}).reason == "OutOfa.test/x"
    assert admission.room(web, [], {}) is admission.room(claimed, [], {"a.test/x": "1"}) is None
