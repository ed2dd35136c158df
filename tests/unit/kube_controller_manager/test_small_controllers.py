"""Mirrored endpoints, nodes' time to live, the claims of pods, tokens that nobody uses: the plans of the controllers
that do one thing.
"""

import hashlib
from pathlib import Path
from typing import Any

import pytest

from kubette.apimachinery import timestamps
from kubette.apimachinery.objects import Object
from kubette.kube_controller_manager.attach_detach import plan as attach
from kubette.kube_controller_manager.endpointslice_mirroring import plan as mirroring
from kubette.kube_controller_manager.ephemeral_volume import plan as ephemeral
from kubette.kube_controller_manager.legacy_token_cleaner import plan as cleaner
from kubette.kube_controller_manager.legacy_token_cleaner.plan import Step
from kubette.kube_controller_manager.resource_claim import plan as resource_claims
from kubette.kube_controller_manager.service_cidr import plan as ranges
from kubette.kube_controller_manager.ttl import plan as ttl
from kubette.kube_controller_manager.volume_attributes_class import plan as attributes
from kubette.kube_controller_manager.volume_expand import plan as expand
from kubette.program_options.kube_controller_manager import controllers

NOW = 1_800_000_000.0
YEAR_S = 365 * 86400.0


def test_the_manual_names_how_many_there_are() -> None:
    assert (
        f"| kube-controller-manager | [{len(controllers.CONTROLLERS)} controllers]"
        in (Path(__file__).parents[3] / "docs/what-works.md").read_text()
    )


# Mirrored endpoints


def endpoints(*ips: str, port: int = 80, not_ready: tuple[str, ...] = (), **metadata: Any) -> Object:
    subset = {
        "addresses": [{"ip": ip} for ip in ips],
        "notReadyAddresses": [{"ip": ip} for ip in not_ready],
        "ports": [{"port": port}],
    }
    return {"metadata": {"name": "db", "namespace": "d", "uid": "e", **metadata}, "subsets": [subset]}


def held(one: Object, name: str = "db-1") -> Object:
    return {**one, "metadata": {**one["metadata"], "name": name}}


def test_endpoints_of_both_families_are_two_slices() -> None:
    annotations = {"why": "kept", "endpoints.kubernetes.io/last-change-trigger-time": "2026-01-01T00:00:00Z"}
    wanted = endpoints("10.0.0.1", "fd00::1", not_ready=("10.0.0.2",), labels={"app": "db"}, annotations=annotations)
    created = mirroring.plan_mirror(wanted, [], 1000).changes.create
    assert [one["addressType"] for one in created] == ["IPv4", "IPv6"]
    assert [(e["addresses"], e["conditions"]) for e in created[0]["endpoints"]] == [
        (["10.0.0.1"], {"ready": True}),
        (["10.0.0.2"], {"ready": False}),
    ]
    assert created[0]["ports"] == [{"name": "", "port": 80}]
    assert created[0]["metadata"]["labels"] == {
        "app": "db",
        "kubernetes.io/service-name": "db",
        "endpointslice.kubernetes.io/managed-by": "endpointslicemirroring-controller.k8s.io",
    }
    assert created[0]["metadata"]["annotations"] == {"why": "kept"}
    assert created[0]["metadata"]["ownerReferences"][0]["kind"] == "Endpoints"


def test_a_second_look_writes_nothing_and_other_ports_use_the_slice_again() -> None:
    (first,) = mirroring.plan_mirror(endpoints("10.0.0.1"), [], 1000).changes.create
    again = mirroring.plan_mirror(endpoints("10.0.0.1"), [held(first)], 1000).changes
    assert (again.create, again.update, again.delete) == ([], [], [])
    moved = mirroring.plan_mirror(endpoints("10.0.0.1", port=81), [held(first)], 1000).changes
    assert [(one["metadata"]["name"], one["ports"]) for one in moved.update] == [("db-1", [{"name": "", "port": 81}])]
    assert (moved.create, moved.delete) == ([], [])
    gone = mirroring.plan_mirror({**endpoints(), "subsets": []}, [held(first)], 1000).changes
    assert [one["metadata"]["name"] for one in gone.delete] == ["db-1"]


def test_what_cannot_be_mirrored_is_counted() -> None:
    mirror = mirroring.plan_mirror(endpoints("10.0.0.1", "nonsense", "10.0.0.2", "10.0.0.3"), [], 2)
    assert [e["addresses"] for e in mirror.changes.create[0]["endpoints"]] == [["10.0.0.1"], ["10.0.0.2"]]
    assert (mirror.invalid, mirror.too_many) == (1, 1)


@pytest.mark.parametrize(
    ("endpoints_", "service", "expected"),
    [
        (endpoints("10.0.0.1"), {"spec": {}}, True),
        (endpoints("10.0.0.1"), {"spec": {"selector": {"app": "db"}}}, False),
        (endpoints("10.0.0.1"), None, False),
        (endpoints("10.0.0.1", labels={"endpointslice.kubernetes.io/skip-mirror": "true"}), {"spec": {}}, False),
        (endpoints("10.0.0.1", annotations={"control-plane.alpha.kubernetes.io/leader": "{}"}), {"spec": {}}, False),
    ],
)
def test_only_endpoints_written_by_hand_are_mirrored(
    endpoints_: Object, service: Object | None, expected: bool
) -> None:
    assert mirroring.is_mirrored(endpoints_, service) is expected


# Time to live


def test_a_node_that_comes_and_goes_at_a_limit_changes_nothing() -> None:
    assert [ttl.STEPS[ttl.next_step(0, nodes)][2] for nodes in (1, 100, 101, 501, 5000)] == [0, 0, 15, 30, 300]
    grown = ttl.next_step(0, 101)
    assert ttl.next_step(grown, 100) == grown
    assert ttl.next_step(grown, 89) == 0


# Service ranges


def test_a_range_goes_when_no_service_needs_it() -> None:
    def a_range(name: str, *cidrs: str) -> Object:
        return {"metadata": {"name": name}, "spec": {"cidrs": list(cidrs)}}

    def address(ip: str, by: str = "ipallocator.k8s.io") -> Object:
        return {"metadata": {"name": ip, "labels": {"ipaddress.kubernetes.io/managed-by": by}}}

    going, default = a_range("more", "10.2.0.0/24"), a_range("kubernetes", "10.96.0.0/16")
    assert ranges.is_free(going, [default], [address("10.96.0.1")])
    assert not ranges.is_free(going, [default], [address("10.2.0.1")])
    assert ranges.is_free(going, [default], [address("10.2.0.1", by="somebody")])
    assert ranges.is_free(going, [default, a_range("larger", "10.2.0.0/16")], [address("10.2.0.1")])


# Claims


def test_an_ephemeral_volume_is_a_claim_that_its_pod_owns() -> None:
    template = {"metadata": {"labels": {"type": "scratch"}}, "spec": {"resources": {"requests": {"storage": "1Gi"}}}}
    volumes = [{"name": "scratch", "ephemeral": {"volumeClaimTemplate": template}}, {"name": "other", "emptyDir": {}}]
    pod = {"metadata": {"name": "web", "namespace": "d", "uid": "u"}, "spec": {"volumes": volumes}}
    (volume,) = ephemeral.ephemeral_volumes(pod)
    claim = ephemeral.claim_for(pod, volume)
    assert (claim["metadata"]["name"], claim["metadata"]["namespace"]) == ("web-scratch", "d")
    assert claim["metadata"]["labels"] == {"type": "scratch"}
    assert claim["metadata"]["ownerReferences"][0]["uid"] == "u"
    assert claim["spec"] == template["spec"]


def test_a_bound_claim_that_asks_for_more_than_it_has_waits_for_somebody() -> None:
    claim = {
        "spec": {"resources": {"requests": {"storage": "2Gi"}}},
        "status": {"phase": "Bound", "capacity": {"storage": "1Gi"}},
    }
    assert expand.wants_more(claim)
    assert not expand.wants_more({**claim, "status": {"phase": "Bound", "capacity": {"storage": "2Gi"}}})
    assert not expand.wants_more({**claim, "status": {"phase": "Pending"}})


def test_a_claim_uses_the_attributes_it_has_wants_and_changes_to() -> None:
    status = {
        "currentVolumeAttributesClassName": "silver",
        "modifyVolumeStatus": {"targetVolumeAttributesClassName": "gold"},
    }
    assert attributes.classes_of({"spec": {"volumeAttributesClassName": "gold"}, "status": status}) == (
        "gold",
        "silver",
    )
    assert attributes.classes_of({"spec": {}}) == ()


def test_a_pod_needs_its_csi_volume_on_its_node_alone() -> None:
    claim = {
        "metadata": {"name": "c", "namespace": "d", "uid": "1"},
        "spec": {"volumeName": "pv"},
        "status": {"phase": "Bound"},
    }
    volume: Object = {
        "metadata": {"name": "pv"},
        "spec": {
            "csi": {"driver": "x.y", "volumeHandle": "h"},
            "accessModes": ["ReadWriteOnce"],
            "claimRef": {"uid": "1"},
        },
    }
    pod = {
        "metadata": {"name": "p", "namespace": "d"},
        "spec": {"nodeName": "n1", "volumes": [{"persistentVolumeClaim": {"claimName": "c"}}]},
    }

    def wanted(driver: Object | None = None, **status: str) -> list[str]:
        return list(
            attach.wanted("n1", [{**pod, "status": status}], {"d/c": claim}.get, {"pv": volume}.get, lambda _: driver)
        )

    (name,) = wanted()
    assert name == "csi-" + hashlib.sha256(b"hx.yn1").hexdigest()
    assert wanted(phase="Succeeded") == []
    assert wanted(driver={"spec": {"attachRequired": False}}) == []
    here, there = attach.attachment(volume, "n1"), attach.attachment(volume, "n2")
    assert attach.conflict(attach.Wanted(volume), "n2", [here], [pod]) == "Volume is already used by pod(s) p"
    assert attach.conflict(attach.Wanted(volume), "n1", [here], [pod]) == ""
    volume["spec"]["accessModes"] = ["ReadWriteMany"]
    assert attach.conflict(attach.Wanted(volume), "n2", [here], [pod]) == ""
    attached = attach.reported([{**here, "status": {"attached": True}}, there], {"pv": volume}.get)
    assert attached == {name: {"name": "kubernetes.io/csi/x.y^h", "devicePath": ""}}
    for unbound_or_anothers in (None, {"uid": "2"}):
        volume["spec"]["claimRef"] = unbound_or_anothers
        assert wanted() == []


# Tokens


def test_a_token_is_marked_after_a_year_without_use_and_deleted_after_another() -> None:
    def ago(years: float) -> str:
        return cleaner.day(NOW - years * YEAR_S)

    account = {"secrets": [{"name": "old"}]}
    secret = {
        "type": cleaner.TYPE,
        "metadata": {"name": "old", "creationTimestamp": timestamps.format_time(NOW - 5 * YEAR_S), "labels": {}},
    }

    def step(labels: dict[str, str], account: Object | None = account, mounted: tuple[str, ...] = ()) -> Step:
        return cleaner.step(
            {**secret, "metadata": {**secret["metadata"], "labels": labels}}, account, mounted, NOW, YEAR_S
        )

    assert step({}) is Step.INVALIDATE
    assert step({cleaner.LAST_USED: ago(0.5)}) is Step.KEEP
    assert step({cleaner.LAST_USED: ago(2)}) is Step.INVALIDATE
    assert step({cleaner.INVALID_SINCE: ago(0.5)}) is Step.KEEP
    assert step({cleaner.INVALID_SINCE: ago(2)}) is Step.DELETE
    assert step({}, mounted=("old",)) is Step.KEEP
    assert step({}, account={"secrets": []}) is Step.KEEP  # made by a person
    assert step({}, account=None) is Step.KEEP


def test_a_claim_from_a_template_blocks_the_deletion_of_its_pod_until_1_34():
    pod = {"metadata": {"name": "p", "namespace": "default", "uid": "u"}}
    claims = [resource_claims.claim_for(pod, {"name": "gpu"}, {"spec": {}}, minor) for minor in (34, 35)]
    assert [claim["metadata"]["ownerReferences"][0].get("blockOwnerDeletion") for claim in claims] == [True, None]
