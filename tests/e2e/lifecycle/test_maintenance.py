"""kubette's commands stay right while a user upgrades a cluster, rotates its keys, and changes its nodes by hand.

The user also rotates the CAs, and renames, moves and replaces nodes. After each step, the tests check `status`,
`doctor`, `backup`, `down`, `up` and `machine add`.
"""

import random
from collections.abc import Callable
from pathlib import Path

import pytest

from harness.clusters import doctor_visits
from harness.clusters.cluster import UP_TIMEOUT_S, Cluster
from harness.clusters.maintenance import PROCEDURES, Procedure
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from harness.session import rotation

pytestmark = [pytest.mark.batch, pytest.mark.timeout(1800)]

CONTROL_PLANE = "node-role.kubernetes.io/control-plane"


def test_the_commands_are_right_after_a_sample_of_maintenance(scratch_cluster: Callable[[str], Cluster]) -> None:
    # The longer procedures would not fit into a part.
    name = random.Random(rotation.seed()).choice(["move-worker", "change-api-port", "rotate-encryption-key"])
    perform(scratch_cluster("kept"), PROCEDURES[name], adds_control_plane=False)


@pytest.mark.long
@pytest.mark.parametrize("name", PROCEDURES)
def test_the_commands_are_right_after_each_step_of(scratch_cluster: Callable[[str], Cluster], name: str) -> None:
    perform(scratch_cluster("kept"), PROCEDURES[name], PROCEDURES[name].adds_control_plane)


def perform(cluster: Cluster, procedure: Procedure, adds_control_plane: bool) -> None:
    cluster.boot_prepared(**procedure.settings)
    for done in procedure.steps(cluster):
        print(f"Now {done}.")
        check_running(cluster)
        check_backup(cluster)
        check_restart(cluster)
        check_running(cluster)
        check_addition(cluster)
    if adds_control_plane:
        check_addition(cluster, "--control-plane")
        check_running(cluster)


def check_running(cluster: Cluster) -> None:
    eventually(lambda: check_status(cluster), lambda _: True, what="status agrees with the API")
    # Two control planes are a step on the way to three, and the doctor is right to warn of them.
    doctor_visits.wait_healthy(cluster, "etcd-members-even")


def check_status(cluster: Cluster) -> None:
    # A user who has changed the CA takes the new kubeconfig.
    kubectl = Kubectl(cluster.kubectl.program, Path(cluster("kubeconfig", "--path").strip()))
    status = cluster.status()
    told = {(each["node"], each["role"], each["address"]) for each in status["machines"] if each["node"]}
    assert told == set(map(described, kubectl.json("get", "nodes")["items"]))
    release = kubectl.json("version")["serverVersion"]["gitVersion"]
    assert status["kubernetesVersion"] == release
    assert f'"{cluster.name}" {release} is running' in cluster("status")


def described(node: dict) -> tuple[str, str, str]:
    role = "control-plane" if CONTROL_PLANE in node["metadata"]["labels"] else "worker"
    address = next(each["address"] for each in node["status"]["addresses"] if each["type"] == "InternalIP")
    return node["metadata"]["name"], role, address


def check_backup(cluster: Cluster) -> None:
    file = cluster.directory / "backup.db"
    assert "verified" in cluster("backup", str(file))
    assert b"/registry/namespaces/default" in file.read_bytes()


def check_restart(cluster: Cluster) -> None:
    def machines() -> list[tuple[str, ...]]:
        return [(each["name"], each["node"], each["role"], each["address"]) for each in cluster.status()["machines"]]

    before = machines()
    release = cluster.status()["kubernetesVersion"]
    cluster("down")
    assert machines() == before
    assert f"({release})" in cluster.up(f"--kubernetes-version={release}")
    assert machines() == before
    cluster.kubectl("get", "nodes")


def check_addition(cluster: Cluster, *flags: str) -> None:
    nodes = cluster.kubectl("get", "nodes", "-o", "name")
    name = cluster("machine", "add", *flags, timeout_s=UP_TIMEOUT_S).split('"')[1]
    kubelet = cluster.kubectl.jsonpath("{.status.nodeInfo.kubeletVersion}", "node", name)
    assert kubelet == cluster.status()["kubernetesVersion"]
    addresses = [each["address"] for each in cluster.status()["machines"]]
    assert len(set(addresses)) == len(addresses)
    if not flags:
        cluster("machine", "remove", name, timeout_s=UP_TIMEOUT_S)
        assert cluster.kubectl("get", "nodes", "-o", "name") == nodes
