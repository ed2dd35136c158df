"""Twins, orphans and rules that do not fit, by what was seen;
and the patience with what a controller is about to mend.
"""

import asyncio
from typing import Any

import pytest

from kubette.tools.check import running, service_rules, survey
from kubette.tools.check.running import Running
from kubette.tools.check.sight import Sight

WEB = Running("node01", 10, 1, "web", "default/web-0", "a-1")


def test_one_container_of_a_pods_name_or_one_component_twice_are_twins() -> None:
    kubelet = Running("node01", 5, 1, "/usr/bin/kubelet --v=2")
    others = [
        WEB._replace(name="sidecar"),
        WEB._replace(pod="default/web-1", uid="b-1"),
        kubelet._replace(machine="node02"),
    ]
    assert running.twins([WEB, kubelet, *others]).wrong == {}
    for twin in (WEB._replace(pid=11), WEB._replace(machine="node02", uid="c-1")):
        assert running.twins([WEB, twin]).wrong == {
            "container web of pod default/web-0 runs twice": [str(WEB), str(twin)]
        }
    assert list(running.twins([kubelet, kubelet._replace(pid=6)]).wrong) == ["kubelet on node01 runs twice"]


def owned(name: str, *owners: tuple[str, str], **metadata: Any) -> dict[str, Any]:
    references = [{"apiVersion": "apps/v1", "kind": kind, "name": "web", "uid": uid} for kind, uid in owners]
    return {"metadata": {"namespace": "default", "name": name, "uid": name, "ownerReferences": references, **metadata}}


def test_an_object_is_an_orphan_when_no_owner_has_the_uid_that_it_names() -> None:
    pods = [
        owned("free"),
        owned("owned", ("ReplicaSet", "web")),
        owned("half", ("ReplicaSet", "web"), ("ReplicaSet", "old")),
        owned("going", ("ReplicaSet", "old"), deletionTimestamp="2030-01-01T00:00:00Z"),
        owned("strange", ("Unknown", "old")),
        owned("left", ("ReplicaSet", "old")),
    ]
    found = running.orphans({("", "Pod"): pods, ("apps", "ReplicaSet"): [owned("web")]}, [])
    assert found.wrong == {"Pod default/left has outlived its owners": ["there is no ReplicaSet web with the uid old"]}


def test_a_process_is_an_orphan_when_its_machine_has_no_such_pod_unless_that_is_static() -> None:
    objects = {("", "Pod"): [{"metadata": {"name": "web-0", "uid": "a-1"}, "spec": {"nodeName": "node01"}}]}
    assert running.orphans(objects, [WEB, WEB._replace(uid="c8b36f35")]).wrong == {}
    for orphan in (WEB._replace(uid="b-1"), WEB._replace(machine="node02")):
        assert list(running.orphans(objects, [orphan]).wrong.values()) == [[str(orphan)]]


def misfits(leads: list[int], *endpoints: dict[str, Any], **spec: Any) -> list[str]:
    service = {
        "metadata": {"namespace": "default", "name": "web"},
        "spec": {"clusterIP": "10.96.0.5", "ports": [{"port": 80}], **spec},
    }
    slice_ = {
        "metadata": {"namespace": "default", "labels": {"kubernetes.io/service-name": "web"}},
        "addressType": "IPv4",
        "ports": [{"port": 8080}],
        "endpoints": [{"addresses": [f"10.244.0.{number}"], **each} for number, each in enumerate(endpoints, 1)],
    }
    return list(
        service_rules.misfits(
            "n1", {"tcp 10.96.0.5:80": [f"10.244.0.{number}:8080" for number in leads]}, [service], [slice_]
        )
    )


def test_rules_lead_to_the_endpoints_that_may_have_traffic() -> None:
    astray = ["n1 sends tcp 10.96.0.5:80 of Service default/web to the wrong endpoints"]
    unready, leaving = (
        {"conditions": {"ready": False}},
        {"conditions": {"ready": False, "serving": True, "terminating": True}},
    )
    assert misfits([1], {}, unready, leaving) == misfits([2], unready, leaving) == misfits([], unready) == []
    assert misfits([1], {}, {}) == misfits([1, 2], {}, leaving) == misfits([], unready, leaving) == astray
    assert misfits([2], {}, {"nodeName": "n1"}, internalTrafficPolicy="Local") == []
    assert misfits([1, 2], {}, {"nodeName": "n1"}, internalTrafficPolicy="Local") == astray
    hinted = [{"hints": {"forZones": [{"name": zone}]}} for zone in "ab"]
    assert (misfits([1], *hinted), misfits([], *hinted)) == ([], astray)
    assert misfits([1], {}, clusterIP="None") == ["n1 has rules for tcp 10.96.0.5:80, which is no Service's"]


def test_an_ipv4_mapped_address_needs_rules_for_ipv4() -> None:
    assert misfits([1], {}, clusterIP="::ffff:10.96.0.5") == []
    (missing,) = misfits([1], {}, externalIPs=["::ffff:192.0.2.1"])
    assert "tcp 192.0.2.1:80" in missing


@pytest.mark.looptime
@pytest.mark.parametrize(
    ("sights", "may_pass", "wrong", "seconds"),
    [
        (["a", "a", ""], True, [], 2),
        (["a", "b", "a"], True, [], 1),  # a cluster in motion is always behind with something
        (["ab", "ac"], True, ["a"], 10),
        (["?", "?", "a"], True, ["a"], 12),
        (["?", "a", ""], False, ["a"], 1),
        (["?"], False, [], 10),
    ],
)
async def test_what_may_pass_counts_when_it_lasts(
    sights: list[str], may_pass: bool, wrong: list[str], seconds: int
) -> None:
    now = asyncio.get_running_loop().time
    began = now()

    async def eye() -> Sight:
        seen = sights[min(round(now() - began), len(sights) - 1)]
        return Sight(unseen=["no answer"]) if seen == "?" else Sight("all", {letter: [] for letter in seen})

    assert list((await survey.settled(eye, 10, may_pass, now)).wrong) == wrong
    assert round(now() - began) == seconds
