"""Pure: the help of the parts of each phase, as `kubeadm init phase … --help` shows it."""

_ALL = {
    "certs": "Create every CA, certificate and key that is missing",
    "kubeconfig": "Write the kubeconfigs of the administrators and of all components",
    "control-plane": "Write the manifests of all three components",
    "upload-config": "Store both the cluster's and the kubelets' settings",
    "kubelet-finalize": "Take every step that finishes the kubelet's setup",
    "addon": "Apply both CoreDNS and kube-proxy",
    "control-plane-prepare": "Fetch the CAs, and write the certificates, kubeconfigs and manifests",
    "control-plane-join": "Take every step that makes this node a part of the control plane",
}

_CHILDREN = {
    "certs/ca": "Create ca.crt, the CA that all nodes and clients of the cluster trust",
    "certs/apiserver": "Create apiserver.crt, which the API server shows to its clients",
    "certs/apiserver-kubelet-client": "Create the certificate that the API server shows to kubelets, for logs and exec",
    "certs/front-proxy-ca": "Create the separate CA that aggregated API servers trust",
    "certs/front-proxy-client": "Create the certificate with which the API server passes requests to aggregated ones",
    "certs/etcd-ca": "Create etcd's own CA, so that other certificates give no access to etcd",
    "certs/etcd-server": "Create etcd/server.crt, which etcd shows to its clients",
    "certs/etcd-peer": "Create etcd/peer.crt, which this etcd member shows to the others",
    "certs/etcd-healthcheck-client": "Create a client certificate for checking etcd, for example with etcdctl",
    "certs/apiserver-etcd-client": "Create the certificate that the API server shows to etcd",
    "certs/sa": "Create sa.key and sa.pub, which sign and verify the tokens of ServiceAccounts",
    "kubeconfig/admin": "Write admin.conf, which you copy to ~/.kube/config",
    "kubeconfig/super-admin": "Write super-admin.conf, which bypasses RBAC and is meant for emergencies",
    "kubeconfig/kubelet": "Write kubelet.conf, with which the first node registers",
    "kubeconfig/controller-manager": "Write controller-manager.conf, the controller manager's login",
    "kubeconfig/scheduler": "Write scheduler.conf, the scheduler's login",
    "etcd/local": "Write etcd.yaml, which starts an etcd cluster of one member",
    "control-plane/apiserver": "Write kube-apiserver.yaml, the static pod that serves the API",
    "control-plane/controller-manager": "Write kube-controller-manager.yaml, the static pod that runs the controllers",
    "control-plane/scheduler": "Write kube-scheduler.yaml, the static pod that picks nodes for pods",
    "upload-config/kubeadm": "Store the cluster's settings in the ConfigMap kubeadm-config",
    "upload-config/kubelet": "Store the kubelets' settings in the ConfigMap kubelet-config",
    "kubelet-finalize/enable-client-cert-rotation": (
        "Point kubelet.conf at the certificate that the kubelet renews by itself"
    ),
    "addon/coredns": "Apply CoreDNS, which resolves the names of Services",
    "addon/kube-proxy": "Apply kube-proxy, which forwards the traffic of Services on each node",
    "control-plane-prepare/download-certs": (
        "Fetch the CAs that --upload-certs stored, and decrypt them with --certificate-key"
    ),
    "control-plane-prepare/certs": "Sign this node's own certificates with the cluster's CAs",
    "control-plane-prepare/kubeconfig": (
        "Write the kubeconfigs of the administrator, the controller manager and the scheduler"
    ),
    "control-plane-prepare/control-plane": (
        "Write the static pods of the API server, the controller manager and the scheduler"
    ),
    "control-plane-join/etcd": "On a control plane node, start etcd and make it a member of the etcd cluster",
    "control-plane-join/mark-control-plane": "Label the Node with its role, and taint it to keep ordinary pods away",
}


def child(phase: str, name: str) -> str:
    return _CHILDREN.get(f"{phase}/{name}", "")


def everything(phase: str) -> str:
    return _ALL.get(phase, f"Run all phases of {phase}")
