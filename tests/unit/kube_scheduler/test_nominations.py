"""Room that was made for a pod is kept for it."""

import pytest

from kubette.kube_scheduler import preemption
from kubette.kube_scheduler.devices.inventory import Inventory
from kubette.kube_scheduler.framework import FitError, Snapshot, unresolvable
from kubette.kube_scheduler.nominations import Nominations
from unit.kube_scheduler.test_decisions import PROFILE, fitting, node, pod


def test_a_promised_place_is_taken_for_all_but_the_more_important() -> None:
    nominations = Nominations()
    nominations.add(pod("vip", "3", priority=10), "a")
    empty = [node("a", "4"), node("b", "4")]

    def sees(name: str, priority: int) -> list[str]:
        subject = pod(name, "2", priority=priority)
        with nominations.seen_by(subject, {one.name: one for one in empty}.get):
            return fitting(subject, *empty)

    assert sees("replacement", 0) == ["b"]
    assert sees("equal", 10) == ["b"]
    assert sees("boss", 11) == ["a", "b"]
    assert sees("vip", 10) == ["a", "b"]
    assert all(not each.pods for each in empty)  # only seen, never counted


def test_the_api_servers_silence_ends_a_promise_only_after_its_word() -> None:
    nominations, vip = Nominations(), pod("vip", "3", priority=10)
    nominations.add(vip, "a")
    nominations.follow(vip, vip)
    assert nominations.node_of("default/vip") == "a"
    said = vip | {"status": {"nominatedNodeName": "b"}}
    nominations.follow(vip, said)
    assert nominations.node_of("default/vip") == "b"
    nominations.follow(said, vip)
    assert nominations.node_of("default/vip") == ""


def test_nobody_else_has_to_go_while_a_victim_is_leaving() -> None:
    here = node("a", "4")
    leaving, other = pod("leaving", "2"), pod("other", "2")
    leaving["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    leaving["status"] = {
        "conditions": [{"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}]
    }
    for each in (leaving, other):
        here.add_pod(each)
    vip, snapshot = pod("vip", "2", priority=10), Snapshot([here])
    with pytest.raises(FitError) as failure:
        PROFILE.feasible(vip, snapshot)
    verdict = preemption.preempt(PROFILE, vip, snapshot, failure.value, [], promised="a")
    assert (verdict.candidates, verdict.message) == (
        (),
        "preemption: not eligible due to a terminating pod on the nominated node.",
    )
    assert preemption.preempt(PROFILE, vip, snapshot, failure.value, []).candidates
    cordoned = FitError(1, {"a": unresolvable("node(s) were unschedulable")})
    assert preemption.preempt(PROFILE, vip, snapshot, cordoned, [], promised="a").is_hopeless


def test_a_pod_that_claims_a_device_waits_for_it() -> None:
    claiming = pod("trainer", resourceClaims=[{"name": "gpu", "resourceClaimName": "big"}])
    with pytest.raises(FitError) as failure:
        PROFILE.feasible(claiming, Snapshot([node("a")], devices=Inventory()))
    assert str(failure.value) == '0/1 nodes are available: could not find ResourceClaim "default/big".'
    assert preemption.preempt(PROFILE, claiming, Snapshot([node("a")]), failure.value, []).message == ""
