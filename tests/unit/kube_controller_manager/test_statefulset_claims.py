"""Whom the claims of a StatefulSet go with: stories of `persistentVolumeClaimRetentionPolicy`."""

import pytest

from kubette.apimachinery import meta
from kubette.apimachinery.objects import Object
from kubette.kube_controller_manager.statefulset import claims, pods_of


def stateful_set(when_deleted: str = "Retain", when_scaled: str = "Retain", replicas: int = 2) -> Object:
    templates = [{"metadata": {"name": "data"}, "spec": {}}]
    policy = {"whenDeleted": when_deleted, "whenScaled": when_scaled}
    spec = {"replicas": replicas, "persistentVolumeClaimRetentionPolicy": policy, "volumeClaimTemplates": templates}
    return {"metadata": {"name": "db", "namespace": "default", "uid": "set"}, "spec": spec}


def pod(number: int, uid: str = "") -> Object:
    return {"metadata": {"name": f"db-{number}", "namespace": "default", "uid": uid or f"pod-{number}"}}


def claim(*owners: Object) -> Object:
    return {"metadata": {"name": "data-db-1", "namespace": "default", "ownerReferences": list(owners)}}


def owned_by(one: Object, kind: str) -> Object:
    return meta.controller_reference(one, "apps/v1" if kind == "StatefulSet" else "v1", kind)


@pytest.mark.parametrize(
    ("when_deleted", "when_scaled", "while_wanted", "when_scaled_away"),
    [
        ("Retain", "Retain", [], []),
        ("Delete", "Retain", ["StatefulSet"], ["StatefulSet"]),
        ("Retain", "Delete", [], ["Pod"]),
        ("Delete", "Delete", ["StatefulSet"], ["Pod"]),
    ],
)
def test_a_claim_goes_with_what_its_policy_says(
    when_deleted: str, when_scaled: str, while_wanted: list[str], when_scaled_away: list[str]
) -> None:
    wanted = stateful_set(when_deleted, when_scaled)
    held = claim(owned_by(pod(1), "Pod"))
    assert [ref["kind"] for ref in claims.owners(held, wanted, pod(1))] == while_wanted
    smaller = stateful_set(when_deleted, when_scaled, replicas=1)
    refs = claims.owners(claim(owned_by(wanted, "StatefulSet")), smaller, pod(1))
    assert [ref["kind"] for ref in refs] == when_scaled_away
    # Once right, it stays as it is.
    assert claims.owners(claim(*refs), smaller, pod(1)) == refs


def test_a_new_pod_does_not_start_on_a_claim_that_goes_with_the_one_before() -> None:
    left = claim(owned_by(pod(1, "earlier"), "Pod"))
    assert claims.is_stale(left, stateful_set(when_scaled="Delete"), "db-1")
    assert not claims.is_stale(left, stateful_set(), "db-1")
    assert claims.owners(left, stateful_set(when_scaled="Delete"), pod(1)) == left["metadata"]["ownerReferences"]


def test_a_claim_that_somebody_else_controls_is_left_to_him() -> None:
    theirs = {"apiVersion": "example.com/v1", "kind": "Backup", "name": "nightly", "uid": "b", "controller": True}
    kept = {**theirs, "uid": "c", "controller": False}
    wanted = stateful_set("Delete")
    assert claims.has_other_controller(claim(theirs), wanted, pod(1))
    assert claims.owners(claim(theirs, owned_by(wanted, "StatefulSet")), wanted, pod(1)) == [theirs]
    assert not claims.has_other_controller(claim(theirs), stateful_set(), pod(1))
    assert [ref["kind"] for ref in claims.owners(claim(kept), wanted, pod(1))] == ["Backup", "StatefulSet"]


def test_a_claim_is_known_by_its_name() -> None:
    named = [
        name
        for name in ("data-db-1", "data-db-x", "data-web-1", "logs-db-1")
        if pods_of.is_claim_of(stateful_set(), {"metadata": {"name": name}})
    ]
    assert named == ["data-db-1"]
