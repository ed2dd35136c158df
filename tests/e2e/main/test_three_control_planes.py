"""Three control planes are upgraded with kubeadm, lose a machine, and are restored while etcd is down."""

import pytest

from harness.checks.writer import Writer
from harness.clusters.etcd_leader import wait_for_leader_among
from harness.processes.eventually import eventually

pytestmark = pytest.mark.timeout(900)

MACHINES = ("controlplane", "controlplane02", "controlplane03")
OLD = "1.37"
NEW = "1.38"
TIMEOUT_S = 300.0
# The check's Job has 15 seconds, and three control planes on a busy computer may need more.
APPLY = f"kubeadm upgrade apply v{NEW}.0 --yes --ignore-preflight-errors=CreateJob"


@pytest.fixture(scope="module")
def three(new_cluster):
    cluster = new_cluster("three")
    cluster.up("--control-planes=3", "--workers=0", f"--kubernetes-version=v{OLD}.0")
    cluster.kubectl("create", "deployment", "web", "--image=nginx", "--replicas=0")
    yield cluster
    cluster.remove()


def upgrade(cluster, machine, command):
    repository = f"sed -i s/v{OLD}/v{NEW}/ /etc/apt/sources.list.d/kubernetes.list && apt-get update"
    cluster.typed(machine, f"{repository} && apt-get install -y kubeadm={NEW}.0-1.1")
    cluster.typed(machine, command, TIMEOUT_S)
    cluster.typed(machine, f"apt-get install -y kubelet={NEW}.0-1.1 && systemctl restart kubelet")
    # The new kubelet restarts its member of etcd, which the next machine's upgrade must wait for.
    kubectl = "kubectl --kubeconfig=/etc/kubernetes/admin.conf"
    is_new = f"{kubectl} get node $(hostname) | grep v{NEW}"
    has_etcd = f"{kubectl} --server=https://$(hostname):6443 get --raw=/readyz"
    cluster.typed(machine, f"until {is_new} && {has_etcd}; do sleep 1; done", TIMEOUT_S)


def versions(cluster):
    """Return the version of each kubelet, API server, controller manager and scheduler."""
    kubelets = cluster.kubectl.jsonpath("{.items[*].status.nodeInfo.kubeletVersion}", "nodes")
    pods = ("pods", "--namespace=kube-system", "--selector=tier=control-plane,component!=etcd")
    images = cluster.kubectl.jsonpath("{.items[*].status.containerStatuses[0].image}", *pods)
    return kubelets.split() + [image.rpartition(":")[2] for image in images.split()]


def scale(cluster, replicas):
    """Scale the Deployment, which takes the controllers, the scheduler and the kubelets."""
    eventually(lambda: cluster.kubectl("scale", "deployment/web", f"--replicas={replicas}"))
    cluster.kubectl.wait(f"jsonpath={{.status.readyReplicas}}={replicas}", "deployment/web", timeout_s=TIMEOUT_S)


def test_kubeadm_upgrades_one_machine_after_the_other_while_a_client_writes(three):
    eventually(lambda: versions(three), lambda found: found == [f"v{OLD}.0"] * 12, TIMEOUT_S)
    with Writer(three.kubeconfig, "upgrade") as writer:
        upgrade(three, MACHINES[0], APPLY)
        for machine in MACHINES[1:]:
            upgrade(three, machine, "kubeadm upgrade node")
        writer.goes_on(TIMEOUT_S)
    eventually(lambda: versions(three), lambda found: found == [f"v{NEW}.0"] * 12, TIMEOUT_S)
    assert eventually(writer.lost, lambda _: True) == set()


def test_the_cluster_works_and_loses_no_write_without_the_machine_of_etcds_leader(three):
    with Writer(three.kubeconfig, "loss") as writer:
        lost = wait_for_leader_among(three, MACHINES)
        three("machine", "kill", lost)
        wait_for_leader_among(three, set(MACHINES) - {lost})
        writer.goes_on(TIMEOUT_S)
    assert eventually(writer.lost, lambda _: True) == set()
    eventually(lambda: three.kubectl("cordon", lost))  # Its node still looks ready to the scheduler.
    scale(three, 2)
    three("machine", "start", lost, timeout_s=TIMEOUT_S)
    eventually(lambda: three.kubectl("uncordon", lost))


def lose_log(cluster, machine):
    """Take a member's write-ahead log away and kill the member, which then refuses to start.

    Without any data it would start as an empty cluster of its own, because an upgraded manifest names no peers.
    """
    kill = "crictl stop --timeout=0 $(crictl ps --quiet --name='^etcd$')"
    cluster.typed(machine, f"mv /var/lib/etcd/member/wal /root/ && {kill}")


@pytest.mark.logs("but there is no log in")
def test_a_restore_brings_back_an_etcd_that_has_lost_two_of_its_three_members(three, tmp_path):
    backup = str(tmp_path / "backup.db")
    three.kubectl("create", "configmap", "earlier")
    three("backup", backup)
    three.kubectl("delete", "configmap", "earlier")
    three.kubectl("create", "configmap", "later")
    # The first member keeps running without a quorum. test_new_user.py restores a healthy etcd.
    for machine in MACHINES[1:]:
        lose_log(three, machine)
    printed = three("restore", backup, "--yes", timeout_s=TIMEOUT_S)
    assert "etcd does not respond" in printed
    assert "another cluster" not in printed
    for machine in MACHINES:
        # Each API server reads from the member on its own machine.
        own_server = f"kubectl --kubeconfig=/etc/kubernetes/admin.conf --server=https://{machine}:6443"
        get = f"{own_server} get configmap earlier later --ignore-not-found -o=name"
        assert eventually(lambda: three.typed(machine, get)) == "configmap/earlier\n"
    scale(three, 3)
