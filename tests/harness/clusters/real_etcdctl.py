"""The real etcdctl on a machine: in its /usr/local/bin, before ours, as when somebody has downloaded and unpacked a
release.
"""

import shutil

from harness.clusters.cluster import Cluster
from harness.session import judges

CERTIFICATES = {
    "kubeadm": (
        "--cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/server.crt "
        "--key=/etc/kubernetes/pki/etcd/server.key"
    ),
    "systemd": "--cacert=/etc/etcd/ca.crt --cert=/etc/etcd/etcd-server.crt --key=/etc/etcd/etcd-server.key",
}


def copy(cluster: Cluster, machine: str) -> str:
    """Return the path of a copy that is not on the PATH. The judge's own path leads to our etcdctl on a machine."""
    program = judges.find("etcdctl")
    if program is None:
        judges.skip_outside_ci(judges.missing("etcdctl"))
    shutil.copy(program, cluster.home / cluster.name / "machines" / machine / "root/etcdctl")
    return "/root/etcdctl"


def install(cluster: Cluster, machine: str) -> None:
    if not (cluster.home / cluster.name / "machines" / machine / "usr/local/bin/etcdctl").exists():
        cluster.on(machine, f"mv {copy(cluster, machine)} /usr/local/bin/")
    assert cluster.typed(machine, "etcdctl version").startswith("etcdctl version: 3.4.")


def line(style: str, words: str) -> str:
    """`etcdctl WORDS` with the certificates of a control plane of that style."""
    return f"ETCDCTL_API=3 etcdctl --endpoints=https://127.0.0.1:2379 {CERTIFICATES[style]} {words}"
