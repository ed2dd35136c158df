"""What kubette is for, on a real cluster. scripts/test runs this file, so it needs no root and no judge but kubectl.

main/test_three_control_planes.py covers high availability.
"""

import re
import sys
from pathlib import Path

import pytest

from harness.clusters.cluster import CONTROL_PLANE
from harness.documents import shell
from harness.processes.eventually import eventually


@pytest.fixture(scope="module")
def first(new_cluster):
    """The cluster that a reader has after the README's first block, whose output is checked, with a Deployment."""
    cluster = new_cluster("kubette")
    environment = cluster.environment
    environment["PATH"] = f"{Path(sys.executable).parent}:{environment['PATH']}"
    shell.type_first_steps(environment, cluster.api_port)
    cluster.kubectl("create", "deployment", "first", "--image=nginx:1.27")
    cluster.kubectl("rollout", "status", "deployment/first")
    yield cluster
    cluster.remove()


def nodes_of_pods(cluster):
    pods = cluster.kubectl.json("get", "pods", "--selector=app=first")["items"]
    return {pod["spec"].get("nodeName") for pod in pods if "deletionTimestamp" not in pod["metadata"]}


def wait_until_a_pod_reaches(cluster, service):
    fetch = ("exec", "deployment/first", "--", "curl", "-s", "--max-time", "5", service)
    eventually(lambda: cluster.kubectl(*fetch), lambda page: "Welcome to nginx" in page, timeout_s=120)


def test_the_first_steps_run_a_deployment_behind_a_service(first):
    first.kubectl("scale", "deployment/first", "--replicas=2")
    first.kubectl("expose", "deployment/first", "--port=80")
    first.kubectl("rollout", "status", "deployment/first")
    wait_until_a_pod_reaches(first, "first.default.svc.cluster.local")


def test_the_components_are_processes_and_units_of_their_machines(first):
    processes = first.typed("controlplane", "ps aux")
    for program in (*CONTROL_PLANE, "kubelet", "kube-proxy"):
        assert re.search(rf"[ /]{program} --", processes), processes
    assert "kube-apiserver" not in first.typed("node01", "ps aux")

    main_pid = "systemctl show kubelet --property=MainPID --value"
    before = first.typed("node01", main_pid)
    first.typed("node01", "systemctl stop kubelet")
    assert "Active: inactive (dead)" in first.refused("node01", "systemctl status kubelet")
    assert "kubelet --" not in first.typed("node01", "ps aux")
    first.typed("node01", "systemctl start kubelet")
    assert "Active: active (running)" in first.typed("node01", "systemctl status kubelet")
    assert first.typed("node01", main_pid) != before


def test_a_drain_moves_the_pods_to_the_other_node(first):
    drained = min(nodes_of_pods(first))
    first.kubectl("drain", drained, "--ignore-daemonsets", "--timeout=2m", timeout_s=130)
    first.kubectl("rollout", "status", "deployment/first")
    assert nodes_of_pods(first) == {"node01", "node02"} - {drained}
    assert "SchedulingDisabled" in first.kubectl("get", "node", drained)
    first.kubectl("uncordon", drained)
    assert "SchedulingDisabled" not in first.kubectl("get", "nodes")


def test_a_restore_brings_back_the_state_of_the_backup(first, tmp_path):
    backup = str(tmp_path / "backup.db")
    first.kubectl("create", "configmap", "earlier")
    first("backup", backup)
    first.kubectl("delete", "configmap", "earlier")
    first.kubectl("create", "configmap", "later")
    first("restore", backup, "--yes", timeout_s=240)
    found = first.kubectl("get", "configmap", "earlier", "later", "--ignore-not-found", "-o=name")
    assert found.split() == ["configmap/earlier"]
    # The controllers, the scheduler and the kubelets follow the restored history.
    first.kubectl("scale", "deployment/first", "--replicas=3")
    first.kubectl.wait("jsonpath={.status.readyReplicas}=3", "deployment/first", timeout_s=120)
