"""An administrator changes a node's CPU, memory and topology policies and its reservations, as the guides say."""

import json
import os
from collections.abc import Callable
from typing import Any

import pytest

from harness.clusters.cluster import Cluster
from harness.nodes.device_driver import RESOURCE
from harness.nodes.node_plugins import device_drivers
from harness.processes.eventually import eventually
from kubette.stdx import cpu_lists

NODE = "node01"
POLICIES = """
cpuManagerPolicy: static
memoryManagerPolicy: Static
topologyManagerPolicy: single-numa-node
kubeReserved: {cpu: 100m, memory: 100Mi}
reservedMemory: [{numaNode: 0, limits: {memory: 200Mi}}]
"""


def pod(name: str, limits: dict[str, str]) -> dict[str, Any]:
    container = {"name": "main", "image": "busybox", "command": ["sleep", "1d"], "resources": {"limits": limits}}
    spec = {"containers": [container], "nodeName": NODE, "terminationGracePeriodSeconds": 1}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


@pytest.mark.skipif(len(os.sched_getaffinity(0)) < 2, reason="one CPU must stay reserved")
@pytest.mark.logs("differs from state checkpoint policy")
def test_a_guaranteed_pod_owns_a_cpu_once_the_old_state_is_removed(new_cluster: Callable[..., Cluster]) -> None:
    cluster = new_cluster("managers")
    cluster.boot_prepared(workers=1)
    kubectl = cluster.kubectl

    def cpus_of(name: str) -> frozenset[int]:
        lines = kubectl("exec", name, "--", "grep", "-h", "Cpus_allowed_list", "/proc/1/status", "/proc/self/status")
        return cpu_lists.parse(",".join(lines.split()[1::2]))

    kubectl.apply(pod("shared", {}))
    kubectl.wait("condition=Ready", "pod/shared")
    everything = cpus_of("shared")
    cluster.typed(NODE, f"echo '{POLICIES}' >> /var/lib/kubelet/config.yaml; systemctl restart kubelet")
    eventually(lambda: cluster.typed(NODE, "journalctl -u kubelet -n 9"), lambda log: "please drain this node" in log)
    cluster.typed(NODE, "systemctl stop kubelet; rm /var/lib/kubelet/*_manager_state; systemctl start kubelet")
    eventually(lambda: kubectl.run("logs", "shared").returncode == 0)

    with device_drivers(cluster, NODE) as ask:
        ask("register")
        eventually(lambda: RESOURCE in kubectl.json("get", "node", NODE)["status"]["capacity"])
        kubectl.apply(pod("owner", {"cpu": "1", "memory": "64Mi", RESOURCE: "1"}))
        kubectl.wait("condition=Ready", "pod/owner")
        (own,) = cpus_of("owner")
        assert f'"cpuIds": ["{own}"]' in json.dumps(ask("list"))
    eventually(lambda: cpus_of("shared"), lambda cpus: cpus == everything - {own})
    metrics = kubectl("get", "--raw", f"/api/v1/nodes/{NODE}/proxy/metrics")
    assert "kubelet_cpu_manager_exclusive_cpu_allocation_count 1\n" in metrics

    kubectl.apply(pod("large", {"cpu": str(len(everything)), "memory": "64Mi"}))
    kubectl.wait("jsonpath={.status.reason}=TopologyAffinityError", "pod/large")

    smaller = {"name": "main", "resources": {"limits": {"cpu": "500m"}, "requests": {"cpu": "500m"}}}
    kubectl("patch", "pod/owner", "--subresource=resize", "-p", json.dumps({"spec": {"containers": [smaller]}}))
    kubectl.wait("condition=PodResizePending", "pod/owner")
    kubectl("delete", "pod/owner")
    eventually(lambda: cpus_of("shared"), lambda cpus: cpus == everything)
