"""What `kubette up` tells kubeadm in a file, because flags cannot say it: audit logs of the API servers, kubelets on a
shared disk, etcd elsewhere.
"""

from typing import Any

from kubette.api import releases
from kubette.cluster.provision import external_etcd
from kubette.component_base import shipped_files
from kubette.machines import spec

CONFIG = "root/kubeadm-config.yaml"
AUDIT_POLICY = "etc/kubernetes/audit-policy.yaml"
AUDIT_LOGS = "var/log/kubernetes/audit"
AUDIT_FLAGS = {
    "audit-log-maxage": "30",
    "audit-log-maxbackup": "2",
    "audit-log-maxsize": "20",
    "audit-log-path": f"/{AUDIT_LOGS}/audit.log",
    "audit-policy-file": f"/{AUDIT_POLICY}",
}


def audit_policy() -> str:
    """What the API servers record (`kubette trace` reads it)."""
    return (shipped_files.MANIFESTS / "audit-policy.yaml").read_text()


def _is_old(cluster: spec.Cluster) -> bool:
    return releases.parse(cluster.kubernetes_version).minor <= 30


def _version(cluster: spec.Cluster) -> str:
    return f"kubeadm.k8s.io/{'v1beta3' if _is_old(cluster) else 'v1beta4'}"


def _registration(cluster: spec.Cluster, machine: spec.Machine) -> dict[str, Any]:
    """Where there are no workers the control planes run everybody's pods, and have no taint."""
    return {"name": machine.name, **({} if cluster.workers else {"taints": []})}


def join_configuration(
    cluster: spec.Cluster, machine: spec.Machine, token: str, pin: str, certificate_key: str
) -> dict[str, Any]:
    """JoinConfiguration for a further control plane of a cluster without workers: no flag of `kubeadm join` speaks of
    taints.
    """
    return {
        "apiVersion": _version(cluster),
        "kind": "JoinConfiguration",
        "discovery": {"bootstrapToken": {"token": token, "apiServerEndpoint": cluster.endpoint, "caCertHashes": [pin]}},
        "controlPlane": {"localAPIEndpoint": {"advertiseAddress": machine.address}, "certificateKey": certificate_key},
        "nodeRegistration": _registration(cluster, machine),
    }


def configuration(cluster: spec.Cluster, token: str, certificate_key: str) -> list[dict[str, Any]]:
    """InitConfiguration, ClusterConfiguration and KubeletConfiguration for the first control plane."""
    first = cluster.control_planes[0]
    is_old = _is_old(cluster)
    version = _version(cluster)
    init: dict[str, Any] = {
        "apiVersion": version,
        "kind": "InitConfiguration",
        "bootstrapTokens": [{"token": token}],
        "localAPIEndpoint": {"advertiseAddress": first.address},
        "nodeRegistration": _registration(cluster, first),
    }
    document: dict[str, Any] = {
        "apiVersion": version,
        "kind": "ClusterConfiguration",
        "kubernetesVersion": cluster.kubernetes_version,
        "networking": {"podSubnet": cluster.pod_network},
        "apiServer": {
            "certSANs": ["127.0.0.1", "localhost", spec.LOAD_BALANCER_ADDRESS],
            "extraArgs": AUDIT_FLAGS
            if is_old
            else [{"name": name, "value": value} for name, value in AUDIT_FLAGS.items()],
            "extraVolumes": [
                {
                    "name": "audit-policy",
                    "hostPath": f"/{AUDIT_POLICY}",
                    "mountPath": f"/{AUDIT_POLICY}",
                    "readOnly": True,
                    "pathType": "File",
                },
                {
                    "name": "audit-logs",
                    "hostPath": f"/{AUDIT_LOGS}",
                    "mountPath": f"/{AUDIT_LOGS}",
                    "pathType": "DirectoryOrCreate",
                },
            ],
        },
    }
    if cluster.external_etcd:
        document["etcd"] = {"external": external_etcd.as_seen_by_kubeadm(cluster)}
    if len(cluster.control_planes) > 1:
        init["certificateKey"] = certificate_key
        document["controlPlaneEndpoint"] = cluster.endpoint
    kubelet = {"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", **spec.DISK_IS_SHARED}
    # Upstream's kube-proxy would size the kernel's table of connections, which is the host's; in a pod it sees past the
    # machine's files for that.
    proxy = {
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "kind": "KubeProxyConfiguration",
        "conntrack": {"maxPerCore": 0},
    }
    return [init, document, kubelet, *([proxy] if cluster.has_containerd else [])]
