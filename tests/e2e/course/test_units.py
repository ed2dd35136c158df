"""Rows A08, C07 and N03: the unit files of the course's slides start as they are, with flags that upstream has removed
since; and what the real systemd says of the machines' own.
"""

import base64
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from harness.clusters import control_plane
from harness.clusters.cluster import Cluster
from harness.processes import systemd

# Every flag of the slides, with their values. Files are those of the machine, and its name and addresses come from the
# drop-in.
UNIT = """[Unit]
Description={description}
Documentation=https://github.com/kubernetes/kubernetes

[Service]
ExecStart=/usr/local/bin/{component} \\
  {flags}
Restart=on-failure
RestartSec=5

[Install]
WantedBy=multi-user.target
"""
KUBE_APISERVER = """
--advertise-address=${INTERNAL_IP} --allow-privileged=true --apiserver-count=3 --authorization-mode=Node,RBAC \
--bind-address=0.0.0.0
--client-ca-file=/var/lib/kubernetes/ca.crt
--enable-admission-plugins=Initializers,NamespaceLifecycle,NodeRestriction,LimitRanger,ServiceAccount,\
DefaultStorageClass,ResourceQuota
--enable-swagger-ui=true
--etcd-cafile=/var/lib/kubernetes/etcd-ca.crt --etcd-certfile=/var/lib/kubernetes/etcd-client.crt \
--etcd-keyfile=/var/lib/kubernetes/etcd-client.key
--etcd-servers=https://127.0.0.1:2379 --event-ttl=1h \
--experimental-encryption-provider-config=/var/lib/kubernetes/encryption-config.yaml
--kubelet-certificate-authority=/var/lib/kubernetes/ca.crt \
--kubelet-client-certificate=/var/lib/kubernetes/kube-api-server.crt
--kubelet-client-key=/var/lib/kubernetes/kube-api-server.key --kubelet-https=true --runtime-config=api/all
--service-account-key-file=/var/lib/kubernetes/service-accounts.crt --service-cluster-ip-range=10.32.0.0/24 \
--service-node-port-range=30000-32767
--tls-cert-file=/var/lib/kubernetes/kube-api-server.crt \
--tls-private-key-file=/var/lib/kubernetes/kube-api-server.key --v=2
"""
KUBE_CONTROLLER_MANAGER = """
--address=0.0.0.0 --cluster-cidr=10.200.0.0/16 --cluster-name=kubernetes \
--cluster-signing-cert-file=/var/lib/kubernetes/ca.crt
--cluster-signing-key-file=/var/lib/kubernetes/ca.key \
--kubeconfig=/var/lib/kubernetes/kube-controller-manager.kubeconfig --leader-elect=true
--root-ca-file=/var/lib/kubernetes/ca.crt --service-account-private-key-file=/var/lib/kubernetes/service-accounts.key
--service-cluster-ip-range=10.32.0.0/24 --use-service-account-credentials=true --node-monitor-period=5s \
--node-monitor-grace-period=40s
--pod-eviction-timeout=5m0s --v=2
"""


@contextmanager
def started_from(cluster: Cluster, component: str, flags: str) -> Iterator[str]:
    """The course's text in place of the machine's unit; what the journal has of it."""
    file = control_plane.file_of("systemd", component)
    before = cluster.typed("controlplane", f"cat {file}")
    text = UNIT.format(description=component, component=component, flags=" \\\n  ".join(flags.split()))
    with control_plane.changed(
        cluster, "systemd", component, f"echo {base64.b64encode(text.encode()).decode()} | base64 -d > {file}"
    ):
        assert "Active: active (running)" in cluster.typed("controlplane", f"systemctl status {component}")
        line = control_plane.process(cluster, component)
        assert [flag for flag in flags.split() if "$" not in flag and f" {flag}" not in line] == []
        pid = line.split()[1]
        yield cluster.typed("controlplane", f"journalctl -u {component} _PID={pid}")
    assert cluster.typed("controlplane", f"cat {file}") == before


@pytest.mark.style("systemd")
def test_a08_kube_apiserver_starts_from_the_slides_text(cluster: Cluster) -> None:
    with started_from(cluster, "kube-apiserver", KUBE_APISERVER) as journal:
        for warning in (
            "Flag --enable-swagger-ui has been deprecated, swagger 1.2 support has been removed",
            "Flag --experimental-encryption-provider-config has been deprecated, use --encryption-provider-config.",
            "Flag --kubelet-https has been deprecated, API Server connections to kubelets always use https.",
            (
                "Initializers admission controller is deprecated. Please remove this controller from your "
                "configuration files and scripts."
            ),
        ):
            assert warning in journal
        cluster.kubectl("create", "secret", "generic", "a08", "--from-literal=key=readable")
        assert cluster.kubectl("get", "nodes", "--no-headers").count(" Ready") == 3
    try:
        assert cluster.kubectl.jsonpath("{.data.key}", "secret", "a08") == base64.b64encode(b"readable").decode()
        etcdctl = "cd /etc/etcd && etcdctl --cacert=ca.crt --cert=etcd-server.crt --key=etcd-server.key"
        stored = cluster.typed(
            "controlplane", f"{etcdctl} get /registry/secrets/default/a08 --print-value-only 2>/dev/null | base64 -w0"
        )
        assert base64.b64decode(stored).startswith(b"k8s:enc:aescbc:v1:key1:")
    finally:
        cluster.kubectl("delete", "secret", "a08")
    assert cluster.typed("controlplane", "stat -c %a /var/lib/kubernetes/encryption-config.yaml") == "600\n"


@pytest.mark.style("systemd")
def test_c07_kube_controller_manager_starts_from_the_slides_text(cluster: Cluster) -> None:
    with started_from(cluster, "kube-controller-manager", KUBE_CONTROLLER_MANAGER) as journal:
        assert (
            "Flag --address has been deprecated, This flag has no effect now and will be removed in v1.24." in journal
        )
        assert "Flag --pod-eviction-timeout has been deprecated, " in journal


@pytest.mark.style("systemd")
def test_a08_c07_a_flag_that_never_was_is_refused(cluster: Cluster) -> None:
    for component in ("kube-apiserver", "kube-controller-manager"):
        assert "Error: unknown flag: --no-such-flag" in cluster.refused(
            "controlplane", f"{component} --no-such-flag=true"
        )


@pytest.mark.needs("systemd-analyze")
def test_n03_systemd_accepts_the_units_that_up_wrote(style: str, cluster: Cluster, tmp_path: Path) -> None:
    """All of each machine, its drop-ins included."""
    for machine in ("controlplane", "node01"):
        root = systemd.make_root(tmp_path / machine)
        vendor = Path(__file__).parents[3] / "systemd"  # what a machine has as its /usr/lib/systemd/system
        for name in ("containerd.service", "kubelet.service", "kubelet.service.d"):
            (shutil.copytree if (vendor / name).is_dir() else shutil.copy)(vendor / name, root / systemd.VENDOR / name)
        own = cluster.home / cluster.name / "machines" / machine / systemd.INSTALLED
        shutil.copytree(own, root / systemd.INSTALLED, symlinks=True, dirs_exist_ok=True)
        units = [root / systemd.VENDOR / "containerd.service", *sorted((root / systemd.INSTALLED).glob("*.service"))]
        assert len(units) == {"kubeadm": 1, "systemd": 7 if machine == "controlplane" else 3}[style]
        if style == "kubeadm":
            units.append(root / systemd.VENDOR / "kubelet.service")
        assert systemd.verify(root, units) == ""
