"""Rows O01 and C05: one master and three nodes, and the nodes do not come back."""

from collections.abc import Callable, Iterator

import pytest

from harness.clusters import control_plane
from harness.clusters.cluster import Cluster
from harness.clusters.lost_nodes import MANAGER, deployment, no_execute, pods, seconds, timings, wait_unknown
from harness.processes.eventually import eventually

pytestmark = pytest.mark.any_style


@pytest.fixture(scope="module")
def three_workers(style: str, new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    cluster = new_cluster(f"lost-workers-{style}")
    cluster.up("--control-planes=1", "--workers=3", f"--style={style}")
    cluster.kubectl.wait("create", "serviceaccount/default")
    # A node that has become Ready loses the taint that kept pods away a moment later.
    eventually(
        lambda: cluster.kubectl.jsonpath("{.items[*].spec.taints[*].key}", "nodes"),
        lambda keys: "not-ready" not in keys,
    )
    cluster.kubectl.apply(deployment("blue", 6))
    cluster.kubectl("rollout", "status", "deployment/blue", "--timeout=60s")
    yield cluster
    cluster.remove()


def test_o01_one_master_and_three_nodes_with_two_pods_each(three_workers: Cluster) -> None:
    kubectl = three_workers.kubectl
    lines = [line.split() for line in kubectl("get", "nodes", "--no-headers").splitlines()]
    assert {(line[0], line[1], line[2]) for line in lines} == {
        ("controlplane", "Ready", "control-plane"),
        *((f"node0{number}", "Ready", "<none>") for number in (1, 2, 3)),
    }
    nodes = [pod["spec"]["nodeName"] for pod in pods(kubectl).values()]
    assert sorted(nodes) == ["node01", "node01", "node02", "node02", "node03", "node03"]


def test_c05_two_lost_nodes_are_evicted_one_after_the_other_and_a_third_is_not(
    style: str, three_workers: Cluster, is_long: bool
) -> None:
    """One node in ten seconds; from 55 % on (and at least three) it is rather the control plane that is cut off, and no
    further node is evicted.
    """
    kubectl = three_workers.kubectl
    control_plane.edit(three_workers, style, MANAGER, timings(style, is_long))
    for machine in ("node01", "node02"):  # for good: the cluster ends with this test
        three_workers("machine", "kill", machine)
    wait_unknown(kubectl, "node01", "node02", is_long=is_long)
    times = eventually(
        lambda: sorted(no_execute(kubectl, node) for node in ("node01", "node02")), all, 60, "both are tainted"
    )
    assert seconds(*times) >= 9
    three_workers("machine", "kill", "node03")
    wait_unknown(kubectl, "node03", is_long=is_long)
    only = "--field-selector=involvedObject.name=node03,reason=NodeEvictionStopped"
    said = eventually(lambda: kubectl("get", "events", only), lambda text: "node03" in text)
    assert "its pods are not evicted while its zone is in state PartialDisruption" in said
    assert no_execute(kubectl, "node03") == ""
    if is_long:  # C03: pods of a lost node are Terminating for as long as there is a node; then they are collected
        on_it = "--field-selector=spec.nodeName=node01"
        kubectl("delete", "pod", on_it, "--wait=false")
        assert {line.split()[2] for line in kubectl("get", "pods", on_it, "--no-headers").splitlines()} == {
            "Terminating"
        }
        kubectl("delete", "node", "node01")
        eventually(lambda: pods(kubectl, "node01"), lambda left: not left, 90, "pods of no node are collected")
