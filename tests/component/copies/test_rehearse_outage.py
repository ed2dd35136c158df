"""`kubette.rehearse("outage")` loses each zone in turn, and starts each loss with the whole cluster."""

import pytest

import kubette
from harness.samples import nights
from harness.samples.nights import dips, found
from harness.samples.originals import ZONE, pod_spec


@pytest.fixture
def outage(tmp_path):
    return lambda original, **more: kubette.rehearse("outage", nights.dumped(original, tmp_path / "dump.json"), **more)


def with_control_planes(nodes, members):
    original = nights.cluster(nodes)
    for node in members.split():
        original.static_pod("etcd", node)
        original.static_pod("kube-apiserver", node)
    return original


def tolerating(seconds):
    toleration = {"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute"}
    return pod_spec(tolerations=[toleration | ({"tolerationSeconds": seconds} if seconds else {})])


def test_each_zone_is_lost_from_the_same_start(outage) -> None:
    original = with_control_planes("a1 a2 b c", "a1 b c")
    original.deployment("spread", ["a1", "b", "c"], spec=tolerating(300))
    original.deployment("zonal", ["a1", "a2"], spec=tolerating(300))
    original.deployment("patient", ["b", "c"], spec=tolerating(7200))
    original.deployment("rooted", ["a2", "c"], spec=tolerating(0))
    nights.stateful_set(original, "db", {"c": tolerating(300)})
    report = outage(original)
    a, b, c = report.waves
    assert (a.name, a.nodes, a.etcd) == ("zone a", ["a1", "a2"], "keeps its quorum (2 of 3)")
    assert dips(a) == {"spread": (3, 2, 3, ""), "zonal": (2, 0, 2, "not spread"), "rooted": (2, 1, 1, "not evicted")}
    assert 360 <= a.seconds <= 370  # The second node is tainted ten seconds after the first.
    assert dips(b) == {"spread": (3, 2, 3, ""), "patient": (2, 1, 2, "")}
    assert b.ends
    assert 7250 <= b.seconds <= 7260
    assert dips(c)["db"] == (1, 0, 0, "stuck on a lost node")
    assert set(found(report, "fails")) == {"down:deployment/default/zonal", "stays-down:statefulset/default/db"}


def test_without_a_quorum_nothing_is_replaced(outage) -> None:
    original = with_control_planes("a1 a2 b", "a1 a2 b")
    original.deployment("web", ["a1", "b"], spec=tolerating(300))
    report = outage(original, zone="a")
    assert set(found(report, "fails")) == {"quorum-lost:etcd"}
    assert dips(report.waves[0]) == {"web": (2, 1, 1, "no control plane")}
    assert outage(original, nodes=["a1"]).verdict == "works"
    assert outage(original, nodes=["a1", "b"]).waves[0].etcd == "loses its quorum (1 of 3)"


def test_without_zones_each_node_is_lost_and_an_unseen_etcd_is_a_doubt_only_for_zones(outage) -> None:
    original = nights.cluster("a b c")
    original.static_pod("kube-apiserver", "a")
    original.static_pod("kube-apiserver", "b")
    assert set(found(outage(original), "undecided", "fails")) == {"etcd-not-seen:etcd"}
    assert set(found(outage(original, nodes=["a", "b"]), "undecided", "fails")) == {"api-lost:kube-apiserver"}
    for node in original.of("Node"):
        del node["metadata"]["labels"][ZONE]
    report = outage(original)
    assert (report.subject, report.verdict) == ("Losing any one node", "works")
    assert [wave.name for wave in report.waves] == ["a", "b", "c"]
