"""Correct maintenance by hand, in the order that upstream's guides give. Every step leaves a healthy cluster."""

import shutil
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness.clusters.cluster import Cluster

_WORDS = Path(__file__).with_suffix(".sh")
_TIMEOUT_S = 400.0
_ALL_COMPONENTS = "etcd kube-apiserver kube-controller-manager kube-scheduler"
_CONTROL_PLANES = ("controlplane", "controlplane02", "controlplane03")
_KUBECONFIGS = "/etc/kubernetes/*.conf /root/.kube/config"


@dataclass(frozen=True)
class Procedure:
    """`steps` performs one step at a time, and yields what it has done."""

    steps: Callable[[Cluster], Iterator[str]]
    settings: Mapping[str, Any] = field(default_factory=lambda: {"workers": 1})
    adds_control_plane: bool = False  # The machine that is added after the last step is a control plane.


def _type(cluster: Cluster, machine: str, lines: str) -> str:
    shutil.copy(_WORDS, cluster.home / cluster.name / "machines" / machine / "root")
    return cluster.typed(machine, f". /root/{_WORDS.name}\n{lines}", timeout_s=_TIMEOUT_S)


def _address(cluster: Cluster, machine: str) -> str:
    return next(each["address"] for each in cluster.status()["machines"] if each["name"] == machine)


def _free_address(cluster: Cluster, machine: str) -> str:
    """Return the address that kubette would give to the next machine, so that it has to choose another."""
    network, _, _ = _address(cluster, machine).rpartition(".")
    return f"{network}.{11 + len(cluster.status()['machines'])}"


def _leave(cluster: Cluster, machine: str, node: str) -> None:
    cluster.kubectl("drain", node, "--ignore-daemonsets", "--delete-emptydir-data", timeout_s=_TIMEOUT_S)
    _type(cluster, machine, "kubeadm reset --force")
    cluster.kubectl("delete", "node", node)


def _join(cluster: Cluster, machine: str, node: str, flags: str = "", sponsor: str = "controlplane") -> None:
    command = _type(cluster, sponsor, "kubeadm token create --print-join-command 2>/dev/null").strip()
    _type(cluster, machine, f"{command} {flags}")
    cluster.kubectl.wait("condition=Ready", f"node/{node}", timeout_s=_TIMEOUT_S)


def _join_control_plane(cluster: Cluster, machine: str, sponsor: str = "controlplane") -> None:
    key = _type(cluster, sponsor, "kubeadm init phase upload-certs --upload-certs").split()[-1]
    _join(cluster, machine, machine, f"--control-plane --certificate-key={key}", sponsor)
    _type(cluster, machine, "mkdir -p /root/.kube; cp /etc/kubernetes/admin.conf /root/.kube/config")


def upgrade(cluster: Cluster) -> Iterator[str]:
    packages = "sed -i s/v1.35/v1.36/ /etc/apt/sources.list.d/kubernetes.list; apt-get update; apt-get install -y"
    kubelet = "apt-get install -y kubelet; systemctl daemon-reload; systemctl restart kubelet"
    _type(
        cluster, "controlplane", f"{packages} kubeadm; kubeadm upgrade apply -y $(kubeadm version -o short); {kubelet}"
    )
    yield "the control plane is upgraded"
    _type(cluster, "node01", f"{packages} kubeadm; kubeadm upgrade node; {kubelet}")
    yield "the worker is upgraded"


def renew_certificates(cluster: Cluster) -> Iterator[str]:
    _type(
        cluster,
        "controlplane",
        f"renew all; cp /etc/kubernetes/admin.conf /root/.kube/config; restart {_ALL_COMPONENTS}",
    )
    yield "all certificates are renewed"
    _type(
        cluster,
        "controlplane",
        "rm $pki/apiserver.crt $pki/apiserver.key; kubeadm init phase certs apiserver; restart kube-apiserver",
    )
    yield "the API server has a certificate with kubeadm's default names only"


def rotate_service_account_key(cluster: Cluster) -> Iterator[str]:
    _type(
        cluster,
        "controlplane",
        """mv $pki/sa.pub $pki/sa-old.pub; rm $pki/sa.key; kubeadm init phase certs sa
        add_flag kube-apiserver --service-account-key-file=$pki/sa-old.pub
        api_responds; restart kube-controller-manager""",
    )
    yield "tokens are signed with a new key, and the old one is still trusted"
    _type(cluster, "controlplane", "restart_pods; edit kube-apiserver /sa-old.pub/d; api_responds")
    yield "the old key is gone"


def rotate_encryption_key(cluster: Cluster) -> Iterator[str]:
    def configured(*keys: str) -> str:
        listed = ", ".join(f"{{name: {key}, secret: $(printf %032s {key} | base64)}}" for key in keys)
        return f"""cat >$pki/encryption.yaml <<END
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources: [{{resources: [secrets], providers: [{{aescbc: {{keys: [{listed}]}}}}, {{identity: {{}}}}]}}]
END
"""

    rewrite = "api_responds; kubectl get secrets -A -o json | kubectl replace -f -"
    flag = "add_flag kube-apiserver --encryption-provider-config=$pki/encryption.yaml"
    cluster.kubectl("create", "secret", "generic", "kept", "--from-literal=a=b")
    _type(cluster, "controlplane", f"{configured('one')}{flag}; {rewrite}")
    _type(cluster, "controlplane", f"{configured('two', 'one')}restart kube-apiserver; {rewrite}")
    _type(cluster, "controlplane", f"{configured('two')}restart kube-apiserver")
    yield "Secrets are encrypted, and their key is rotated"


def rotate_cluster_ca(cluster: Cluster) -> Iterator[str]:
    def distribute() -> None:
        """Make the pods, the worker and those that join later trust what the control plane's ca.crt holds."""
        _type(
            cluster,
            "controlplane",
            f"""trust $pki/ca.crt {_KUBECONFIGS}
            edit_config_map kube-public cluster-info "s#(certificate-authority-data:).*#\\1 $(base64 -w0 $pki/ca.crt)#"
            restart kube-apiserver kube-controller-manager kube-scheduler; systemctl restart kubelet
            until kubectl -n kube-system get configmap kube-root-ca.crt -o 'jsonpath={{.data.ca\\.crt}}' |
              cmp -s - $pki/ca.crt; do sleep 1; done""",
        )
        trusted = _type(cluster, "controlplane", "cat $pki/ca.crt")
        _type(
            cluster,
            "node01",
            f"""printf %s '{trusted}' >$pki/ca.crt
            trust $pki/ca.crt /etc/kubernetes/kubelet.conf; systemctl restart kubelet""",
        )
        _type(cluster, "controlplane", "restart_pods")

    # The controller manager signs with a file that may hold only one certificate.
    _type(
        cluster,
        "controlplane",
        """new_authority ca ca; cp /root/new-ca.crt $pki/signing-ca.crt
        edit kube-controller-manager 's#(--cluster-signing-cert-file=).*#\\1'$pki'/signing-ca.crt#'""",
    )
    distribute()
    yield "both CAs are trusted"
    for machine in ("controlplane", "node01"):
        subject = f"--client-name=system:node:{machine} --org=system:nodes"
        issued = _type(cluster, "controlplane", f"kubeadm kubeconfig user {subject} 2>/dev/null")
        _type(
            cluster,
            machine,
            f"""rm /var/lib/kubelet/pki/kubelet-client-*; printf %s '{issued}' >/etc/kubernetes/kubelet.conf
            trust $pki/ca.crt /etc/kubernetes/kubelet.conf; systemctl restart kubelet""",
        )
    _type(
        cluster,
        "controlplane",
        """renew all; cp /etc/kubernetes/admin.conf /root/.kube/config
        restart kube-apiserver kube-controller-manager kube-scheduler; cp /root/new-ca.crt $pki/ca.crt""",
    )
    distribute()
    yield "only the new CA is trusted"


def rotate_ca_of_three_control_planes(cluster: Cluster) -> Iterator[str]:
    """Rotate one machine at a time. The new CA has the name of the old one, as kubeadm's always does."""
    components = "kube-apiserver kube-controller-manager kube-scheduler"

    def on_each(lines: str) -> None:
        for machine in _CONTROL_PLANES:
            _type(cluster, machine, lines)

    def distribute(bundle: str) -> None:
        on_each(
            f"""cp {bundle} $pki/ca.crt; trust $pki/ca.crt {_KUBECONFIGS}
            restart {components}; systemctl restart kubelet"""
        )
        _type(
            cluster,
            "controlplane",
            """encoded=$(base64 -w0 $pki/ca.crt)
            edit_config_map kube-public cluster-info "s#(certificate-authority-data:).*#\\1 $encoded#"
            until kubectl -n kube-system get configmap kube-root-ca.crt -o 'jsonpath={.data.ca\\.crt}' |
              cmp -s - $pki/ca.crt; do sleep 1; done
            restart_pods""",
        )

    _type(
        cluster,
        "controlplane",
        f"""mkdir /root/new; kubeadm init phase certs ca --cert-dir=/root/new
        cat $pki/ca.crt /root/new/ca.crt >/root/new/old-first.crt
        cat /root/new/ca.crt $pki/ca.crt >/root/new/new-first.crt
        cp $pki/ca.crt /root/new/old.crt; cp $pki/ca.key /root/new/old.key
        for other in {" ".join(_CONTROL_PLANES[1:])}; do scp -r /root/new $other:/root; done""",
    )
    # The controller manager signs with a file that may hold only one certificate.
    on_each(
        """cp /root/new/old.crt $pki/signing-ca.crt; cp /root/new/old.key $pki/signing-ca.key
        edit kube-controller-manager 's#(--cluster-signing-(cert|key)-file=.*/)ca#\\1signing-ca#'"""
    )
    distribute("/root/new/old-first.crt")
    yield "both CAs are trusted"
    on_each(
        f"""cp /root/new/new-first.crt $pki/ca.crt; cp /root/new/ca.key $pki/ca.key
        cp /root/new/ca.crt $pki/signing-ca.crt; cp /root/new/ca.key $pki/signing-ca.key
        rm /var/lib/kubelet/pki/kubelet-client-*
        kubeadm kubeconfig user --client-name=system:node:$(hostname) --org=system:nodes >/etc/kubernetes/kubelet.conf
        renew all; cp /etc/kubernetes/admin.conf /root/.kube/config
        trust $pki/ca.crt {_KUBECONFIGS}; restart {components}; systemctl restart kubelet"""
    )
    distribute("/root/new/ca.crt")
    yield "only the new CA is trusted"


def rotate_other_cas(cluster: Cluster) -> Iterator[str]:
    _type(
        cluster,
        "controlplane",
        """new_authority front-proxy-ca front-proxy-ca; renew front-proxy-client; restart kube-apiserver
        cp /root/new-ca.crt $pki/front-proxy-ca.crt; restart kube-apiserver kube-controller-manager""",
    )
    yield "the front proxy has a new CA"
    _type(
        cluster,
        "controlplane",
        """new_authority etcd/ca etcd-ca; renew etcd-server etcd-peer etcd-healthcheck-client apiserver-etcd-client
        cp /root/new-ca.crt $pki/etcd/ca.crt; restart etcd kube-apiserver""",
    )
    yield "etcd has a new CA"


def rename_worker(cluster: Cluster) -> Iterator[str]:
    _leave(cluster, "node01", "node01")
    yield "the worker is reset and deleted"
    _join(cluster, "node01", "node02", "--node-name=node02")
    yield "it has joined by hand, under the name that the next machine would get"
    _leave(cluster, "node01", "node02")
    _type(cluster, "node01", "hostnamectl set-hostname Mars")
    _join(cluster, "node01", "mars")
    yield "it has joined with another host name"
    cluster("machine", "remove", "node01", timeout_s=_TIMEOUT_S)
    yield "kubette has removed it"


def move_worker(cluster: Cluster) -> Iterator[str]:
    new = _free_address(cluster, "node01")
    _type(
        cluster,
        "node01",
        f"move_to {new}; echo KUBELET_EXTRA_ARGS=--node-ip={new} >/etc/default/kubelet; systemctl restart kubelet",
    )
    cluster.kubectl.wait(f"jsonpath={{.status.addresses[0].address}}={new}", "node/node01")
    yield "the worker has another address"


def _repoint(cluster: Cluster, old: str, new: str) -> None:
    """Tell the worker, kube-proxy and those that join later where the API is now."""
    _type(
        cluster,
        "controlplane",
        f"""api_responds
        edit_config_map kube-public cluster-info s/{old}/{new}/
        edit_config_map kube-system kube-proxy s/{old}/{new}/""",
    )
    _type(
        cluster, "node01", f"sed -i s/{old}/{new}/ /etc/kubernetes/kubelet.conf /etc/hosts; systemctl restart kubelet"
    )
    _type(cluster, "controlplane", "restart_pods")


def move_control_plane(cluster: Cluster) -> Iterator[str]:
    old = _address(cluster, "controlplane")
    new = _free_address(cluster, "controlplane")
    _type(
        cluster,
        "controlplane",
        f"""systemctl stop kubelet; crictl rmp --force --all; move_to {new}
        sed -i s/{old}/{new}/g {_KUBECONFIGS} $manifests/*.yaml /etc/hosts
        rm $pki/apiserver.crt $pki/apiserver.key $pki/etcd/peer.* $pki/etcd/server.*
        for each in apiserver etcd-peer etcd-server; do kubeadm init phase certs $each; done
        systemctl start kubelet; api_responds
        etcdctl="etcdctl --cacert=$pki/etcd/ca.crt --cert=$pki/etcd/peer.crt --key=$pki/etcd/peer.key"
        $etcdctl member update $($etcdctl member list | cut -d , -f 1) --peer-urls=https://{new}:2380""",
    )
    _repoint(cluster, old, new)
    yield "the control plane has another address"


def change_api_port(cluster: Cluster) -> Iterator[str]:
    _type(
        cluster,
        "controlplane",
        f"""edit kube-apiserver s/6443/8443/; sed -i s/:6443/:8443/ {_KUBECONFIGS}
        systemctl restart kubelet; restart kube-controller-manager kube-scheduler""",
    )
    _repoint(cluster, ":6443", ":8443")
    yield "the API server listens on another port"


def promote_worker(cluster: Cluster) -> Iterator[str]:
    endpoint = f"controlPlaneEndpoint: {_address(cluster, 'controlplane')}:6443"
    _type(
        cluster, "controlplane", rf"edit_config_map kube-system kubeadm-config 's/^( +)clusterName:.*/&\n\1{endpoint}/'"
    )
    _leave(cluster, "node01", "node01")
    _join_control_plane(cluster, "node01")
    yield "the worker has become a control plane"


def replace_control_plane(cluster: Cluster) -> Iterator[str]:
    _leave(cluster, "controlplane", "controlplane")
    yield "the first control plane is reset, and has left etcd"
    _join_control_plane(cluster, "controlplane", sponsor="controlplane02")
    yield "it has joined again, as a new member of etcd"
    _leave(cluster, "controlplane", "controlplane")
    _join(cluster, "controlplane", "controlplane", sponsor="controlplane02")
    yield "it has become a worker"


PROCEDURES = {
    "upgrade": Procedure(upgrade, {"workers": 1, "kubernetes_version": "1.35"}, adds_control_plane=True),
    "renew-certificates": Procedure(renew_certificates),
    "rotate-service-account-key": Procedure(rotate_service_account_key),
    "rotate-encryption-key": Procedure(rotate_encryption_key),
    "rotate-cluster-ca": Procedure(rotate_cluster_ca),
    "rotate-ca-of-three": Procedure(rotate_ca_of_three_control_planes, {"control_planes": 3, "workers": 0}),
    "rotate-other-cas": Procedure(rotate_other_cas),
    "rename-worker": Procedure(rename_worker),
    "move-worker": Procedure(move_worker),
    "move-control-plane": Procedure(move_control_plane, adds_control_plane=True),
    "change-api-port": Procedure(change_api_port, adds_control_plane=True),
    "promote-worker": Procedure(promote_worker, adds_control_plane=True),
    "replace-control-plane": Procedure(replace_control_plane, {"control_planes": 3, "workers": 0}, True),
}
