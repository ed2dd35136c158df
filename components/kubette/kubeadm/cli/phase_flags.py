"""Pure: the flags that each phase takes when it is run alone (kubeadm's reference; upstream: InheritFlags).

Each subphase, including `all`, has its own row. One without a row uses its parent's.
"""

from collections.abc import Sequence

_DISCOVERY = (
    "config discovery-file discovery-token discovery-token-ca-cert-hash discovery-token-unsafe-skip-ca-verification "
    "dry-run tls-bootstrap-token token"
)
_API_SERVER = "apiserver-advertise-address apiserver-bind-port control-plane-endpoint"
_ADDON = "config dry-run image-repository kubeconfig kubernetes-version"
_MANIFEST = "cert-dir config dry-run image-repository kubernetes-version patches"
_KUBECONFIG = f"{_API_SERVER} cert-dir config dry-run kubeconfig-dir kubernetes-version"
_SERVING = (
    "apiserver-advertise-address apiserver-cert-extra-sans control-plane-endpoint service-cidr service-dns-domain"
)
_MEMBER = "apiserver-advertise-address config control-plane dry-run node-name patches"
_UPGRADE = "config dry-run kubeconfig"

_INIT = {
    "preflight": "config cri-socket dry-run ignore-preflight-errors image-repository",
    "certs": "cert-dir config dry-run kubernetes-version",
    "certs all": f"cert-dir config dry-run kubernetes-version {_SERVING}",
    "certs apiserver": f"cert-dir config dry-run kubernetes-version {_SERVING}",
    "kubeconfig": _KUBECONFIG,
    "kubeconfig all": f"{_KUBECONFIG} node-name",
    "kubeconfig kubelet": f"{_KUBECONFIG} node-name",
    "etcd": "cert-dir config dry-run image-repository patches",
    "control-plane": _MANIFEST,
    "control-plane all": (
        f"{_MANIFEST} {_API_SERVER} feature-gates pod-network-cidr service-cidr apiserver-extra-args "
        "controller-manager-extra-args scheduler-extra-args"
    ),
    "control-plane apiserver": f"{_MANIFEST} {_API_SERVER} feature-gates service-cidr apiserver-extra-args",
    "control-plane controller-manager": f"{_MANIFEST} pod-network-cidr controller-manager-extra-args",
    "control-plane scheduler": f"{_MANIFEST} scheduler-extra-args",
    "kubelet-start": "config cri-socket dry-run image-repository node-name patches",
    "wait-control-plane": "",
    "upload-config": "config cri-socket dry-run kubeconfig",
    "upload-certs": "certificate-key config dry-run kubeconfig skip-certificate-key-print upload-certs",
    "mark-control-plane": "config dry-run node-name",
    "bootstrap-token": "config dry-run kubeconfig skip-token-print",
    "kubelet-finalize": "cert-dir config dry-run",
    "addon all": f"{_ADDON} {_API_SERVER} feature-gates pod-network-cidr service-cidr service-dns-domain",
    "addon coredns": f"{_ADDON} feature-gates print-manifest service-cidr service-dns-domain",
    "addon kube-proxy": f"{_ADDON} {_API_SERVER} pod-network-cidr print-manifest",
    "show-join-command": "",
}
_JOIN = {
    "preflight": (
        f"{_DISCOVERY} apiserver-advertise-address apiserver-bind-port certificate-key control-plane cri-socket "
        "ignore-preflight-errors node-name"
    ),
    "control-plane-prepare all": (
        f"{_DISCOVERY} apiserver-advertise-address apiserver-bind-port certificate-key control-plane node-name patches"
    ),
    "control-plane-prepare download-certs": f"{_DISCOVERY} certificate-key control-plane",
    "control-plane-prepare certs": f"{_DISCOVERY} apiserver-advertise-address control-plane node-name",
    "control-plane-prepare kubeconfig": f"{_DISCOVERY} certificate-key control-plane",
    "control-plane-prepare control-plane": (
        "apiserver-advertise-address apiserver-bind-port config control-plane dry-run patches"
    ),
    "kubelet-start": f"{_DISCOVERY} cri-socket node-name patches",
    "etcd-join": _MEMBER,
    "kubelet-wait-bootstrap": "config cri-socket dry-run",
    "control-plane-join": _MEMBER,
    "control-plane-join mark-control-plane": "config control-plane dry-run node-name",
    "wait-control-plane": "",
}
_RESET = {
    "preflight": "dry-run force ignore-preflight-errors",
    "remove-etcd-member": "dry-run kubeconfig",
    "cleanup-node": "cert-dir cleanup-tmp-dir cri-socket dry-run",
}
_UPGRADE_PHASES = {
    "control-plane": f"{_UPGRADE} certificate-renewal etcd-upgrade patches",
    "upload-config": _UPGRADE,
    "kubelet-config": f"{_UPGRADE} patches",
    "bootstrap-token": _UPGRADE,
    "addon": f"{_UPGRADE} patches",
    "post-upgrade": _UPGRADE,
}
_OF = {
    "init": _INIT,
    "join": _JOIN,
    "reset": _RESET,
    "upgrade apply": _UPGRADE_PHASES
    | {
        "preflight": (
            f"{_UPGRADE} allow-experimental-upgrades allow-release-candidate-upgrades force ignore-preflight-errors yes"
        )
    },
    "upgrade node": _UPGRADE_PHASES | {"preflight": "config ignore-preflight-errors"},
}


def of(workflow: str, phase: Sequence[str]) -> list[str]:
    """Return the flags of a phase such as `["certs", "apiserver"]`."""
    rows = _OF[workflow]
    return rows.get(" ".join(phase), rows.get(phase[0], "")).split()
