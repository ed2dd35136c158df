"""Sets up a cluster by hand that shares few settings with kubeadm's defaults, or with what `kubette up` makes."""

import json
import shlex
from collections.abc import Iterable, Mapping
from typing import Any

from harness.clusters.cluster import UP_TIMEOUT_S, Cluster

NODES = {"controlplane": "first", "node01": "second"}
_KUBEADM = "kubeadm.k8s.io/v1beta4"
_VIRTUAL_ADDRESS_UNIT = """[Service]
Type=oneshot
ExecStart=ip address add {}/32 dev eth0
[Install]
WantedBy=multi-user.target
"""


def set_up(cluster: Cluster, patches: Iterable[Mapping[str, Any]]) -> None:
    """Give it a virtual address, and its own node names, networks and domain."""
    cluster.up("--machines-only", "--workers=1")
    address = cluster.on("controlplane", "hostname", "-i").strip()
    virtual = f"{address.rpartition('.')[0]}.200"
    files = {f"/root/patches/{each['target']}.json": json.dumps(each["patch"]) for each in patches}
    files["/etc/systemd/system/virtual.service"] = _VIRTUAL_ADDRESS_UNIT.format(virtual)
    files["/root/mine.yaml"] = "\n---\n".join(map(json.dumps, _configuration(address, virtual)))
    steps = [
        "mkdir -p /root/patches /root/.kube",
        *(f"echo {shlex.quote(text)} >{path}" for path, text in files.items()),
        "systemctl enable --now virtual kubelet",
        "kubeadm init --config=/root/mine.yaml",
        "cp /etc/kubernetes/admin.conf /root/.kube/config",
        "ssh node01 systemctl enable kubelet",
        f"ssh node01 $(kubeadm token create --print-join-command) --node-name={NODES['node01']}",
    ]
    cluster.typed("controlplane", " && ".join(steps), UP_TIMEOUT_S)


def _configuration(address: str, virtual: str) -> list[dict[str, Any]]:
    return [
        {
            "apiVersion": _KUBEADM,
            "kind": "InitConfiguration",
            "localAPIEndpoint": {"advertiseAddress": address},
            "nodeRegistration": {"name": NODES["controlplane"]},
            "patches": {"directory": "/root/patches"},
        },
        {
            "apiVersion": _KUBEADM,
            "kind": "ClusterConfiguration",
            "clusterName": "mine",
            "controlPlaneEndpoint": f"{virtual}:6443",
            "networking": {"podSubnet": "10.32.0.0/16", "serviceSubnet": "10.48.0.0/20", "dnsDomain": "mine.test"},
            "controllerManager": {"extraArgs": [{"name": "leader-elect-lease-duration", "value": "12s"}]},
        },
        {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            # One test's crashes must not delay the restarts of the next.
            "crashLoopBackOff": {"maxContainerRestartPeriod": "10s"},
        },
    ]
