"""`kubette fork` of a cluster that is being written to. docs/fork.md has the everyday case, and is typed by another
test.
"""

import subprocess
from collections.abc import Callable

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually

pytestmark = pytest.mark.long

# Each number is on one machine's disk before it is on the other's, and there before it is in etcd.
COUNT = """
export KUBECONFIG=/etc/kubernetes/admin.conf
for n in $(seq 100000); do
  ssh node01 -- sh -c "'echo $n >> /opt/count'" && echo $n >> /opt/count && kubectl label node node01 --overwrite \
count=$n > /dev/null
  test -e /run/enough && break
done
"""


def restarts(cluster: Cluster) -> str:
    return cluster.kubectl.jsonpath("{..restartCount}", "pods", "--all-namespaces")


def counted(cluster: Cluster) -> int:
    return int(cluster.kubectl.jsonpath("{.metadata.labels.count}", "node/node01") or 0)


def test_a_fork_is_one_instant_of_all_machines_and_then_a_cluster_of_its_own(
    new_cluster: Callable[..., Cluster],
) -> None:
    original = new_cluster("forked")
    original.up("--workers=1")
    original.kubectl("rollout", "status", "deployment/coredns", "--namespace=kube-system")
    before = restarts(original)
    with subprocess.Popen(original.command("ssh", "controlplane", "--", "bash", "-c", COUNT), env=original.environment):
        try:
            acknowledged = eventually(lambda: counted(original))
            fork = new_cluster("fork", place=original.directory)
            subprocess.run(original.command("fork", fork.name), env=original.environment, check=True)
        finally:
            original.on("controlplane", "touch", "/run/enough")
    try:
        assert fork.kubectl("config", "current-context") == "kubette-fork\n"
        first, second = (int(fork.on(machine, "tail", "-1", "/opt/count")) for machine in ("node01", "controlplane"))
        assert acknowledged <= counted(fork) <= second <= first <= counted(fork) + 1
        fork.kubectl("delete", "node", "node01")
        assert fork.on("node01", "cat", "/etc/machine-id") != original.on("node01", "cat", "/etc/machine-id")
    finally:
        fork.run("down", "--purge")
    original.kubectl("config", "use-context", "kubette-forked")
    assert counted(original) > first
    assert restarts(original) == before
    original.remove()
