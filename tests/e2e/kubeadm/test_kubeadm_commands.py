"""kubeadm's smaller commands, typed on the machines of a running cluster, and a control plane that does not run as
root.
"""

import re
from collections.abc import Callable, Iterator

import pytest
import yaml

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually

PKI = "/etc/kubernetes/pki"


@pytest.mark.style("kubeadm")
def test_tokens_are_created_listed_and_deleted(cluster: Cluster, style: str) -> None:
    line = "kubeadm token create --ttl 2h --usages signing --description 'for the night shift'"
    token = cluster.typed("controlplane", line).strip()
    rows = cluster.typed("controlplane", "kubeadm token list").splitlines()
    assert rows[0].split() == ["TOKEN", "TTL", "EXPIRES", "USAGES", "DESCRIPTION", "EXTRA", "GROUPS"]
    (row,) = (re.split(r" {3,}", row) for row in rows if row.startswith(token))
    assert (row[1], row[3:]) == (
        "1h",
        ["signing", "for the night shift", "system:bootstrappers:kubeadm:default-node-token"],
    )
    documents = yaml.safe_load_all(cluster.typed("controlplane", "kubeadm token list -o yaml"))
    assert token in [document["token"] for document in documents]
    assert f'a token with id "{token[:6]}" already exists\n' in cluster.refused(
        "controlplane", f"kubeadm token create {token[:6]}.0123456789abcdef"
    )
    assert cluster.typed("controlplane", f"kubeadm token delete {token}") == f'bootstrap token "{token[:6]}" deleted\n'
    assert token not in cluster.typed("controlplane", "kubeadm token list")


@pytest.mark.style("kubeadm")
def test_another_user_is_who_the_file_says(cluster: Cluster, style: str) -> None:
    cluster.typed("controlplane", "kubeadm kubeconfig user --client-name=ann --org=devs > /root/ann.conf")
    try:
        assert (
            cluster.typed(
                "controlplane",
                "kubectl --kubeconfig=/root/ann.conf auth whoami -o jsonpath='{.status.userInfo.groups[0]}'",
            )
            == "devs"
        )
        said = cluster.refused("controlplane", "kubectl --kubeconfig=/root/ann.conf get nodes")
        assert 'User "ann" cannot list resource "nodes"' in said
    finally:
        cluster.typed("controlplane", "rm /root/ann.conf")


@pytest.mark.style("kubeadm")
def test_openssl_and_kubeadm_say_the_same_of_certificates(cluster: Cluster, style: str) -> None:
    """Who signed them, and until when they are valid: before a renewal and after it."""
    named = {
        "apiserver": ("apiserver", "ca"),
        "etcd-server": ("etcd/server", "etcd/ca"),
        "front-proxy-client": ("front-proxy-client", "front-proxy-ca"),
    }

    def serial(stem: str) -> str:
        return cluster.typed("controlplane", f"openssl x509 -noout -serial -in {PKI}/{stem}.crt")

    before = {name: serial(stem) for name, (stem, _) in named.items()}
    for renews in (False, True):
        if renews:
            cluster.typed("controlplane", "kubeadm certs renew etcd-server")
        shown = cluster.typed("controlplane", "kubeadm certs check-expiration")
        for name, (stem, authority) in named.items():
            assert (
                cluster.typed("controlplane", f"openssl verify -CAfile {PKI}/{authority}.crt {PKI}/{stem}.crt")
                == f"{PKI}/{stem}.crt: OK\n"
            )
            ends = cluster.typed(
                "controlplane",
                (
                    f'date -u -d "$(openssl x509 -noout -enddate -in {PKI}/{stem}.crt | cut -d= -f2)" \'+%b '
                    "%d, %Y %H:%M UTC'"
                ),
            )
            assert re.search(rf"^{name} +{re.escape(ends.strip())} ", shown, re.MULTILINE)
    assert {name for name, (stem, _) in named.items() if serial(stem) != before[name]} == {"etcd-server"}


@pytest.mark.style("kubeadm")
def test_phases_that_write_into_the_cluster_may_be_run_again(cluster: Cluster, style: str) -> None:
    """What is there is replaced, whoever else has written to it meanwhile; a reader may go away."""
    system = cluster.kubectl.in_namespace("kube-system")
    of_kubelets = system.jsonpath("{.data}", "configmap", "kubelet-config")
    for phase in ("upload-config all", "mark-control-plane", "bootstrap-token", "addon all"):
        cluster.typed("controlplane", f"kubeadm init phase {phase}")
    # Without --config the defaults were uploaded: a node that joins later would be under DiskPressure wherever the
    # host's disk is nearly full.
    system("patch", "configmap", "kubelet-config", "--type=merge", "-p", f'{{"data": {of_kubelets}}}')
    assert "Error" not in cluster.typed(
        "controlplane", "kubeadm upgrade apply --dry-run --yes $(kubeadm version -o short) | head -n 12"
    )


@pytest.mark.style("kubeadm")
def test_images_are_pulled_beforehand(cluster: Cluster, style: str) -> None:
    wanted = cluster.typed("controlplane", "kubeadm config images list").split()
    assert cluster.typed("node01", "kubeadm config images pull").splitlines() == [
        f"[config/images] Pulled {image}" for image in wanted
    ]
    there = {"".join(line.split()[:2]) for line in cluster.typed("node01", "crictl --timeout=60s images").splitlines()}
    assert {image.replace(":", "") for image in wanted} <= there


@pytest.mark.style("kubeadm")
def test_a_machine_joins_by_a_file(cluster: Cluster, style: str) -> None:
    """The cluster-info that everybody may read, copied there by hand, and a token for the bootstrap alone."""
    cluster.kubectl("delete", "node", "node02")
    cluster.typed("node02", "kubeadm reset --force")
    info = "kubectl get configmap cluster-info --namespace kube-public -o jsonpath={.data.kubeconfig}"
    cluster.typed("controlplane", f"{info} | ssh node02 'cat > /root/cluster-info'")
    token = cluster.typed("controlplane", "kubeadm token create --ttl 10m").strip()
    said = cluster.typed("node02", f"kubeadm join --discovery-file /root/cluster-info --tls-bootstrap-token {token}")
    assert "This node has joined the cluster" in said
    # kubeadm ends when the kubelet has its certificate; the node comes after that.
    cluster.kubectl.wait("create", "node/node02")
    cluster.kubectl.wait("condition=Ready", "node/node02", timeout_s=60)
    # Else it would expire in the middle of a later test, which finds an object of the cluster gone.
    cluster.typed("controlplane", f"kubeadm token delete {token}")


@pytest.fixture
def bare(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    """One machine with power and nothing on it, of the last minor but one."""
    made = new_cluster("non-root")
    made.up("--machines-only", "--workers=0", "--kubernetes-version=v1.36.0")
    yield made
    made.remove()


def test_a_control_plane_that_does_not_run_as_root(bare: Cluster) -> None:
    """Feature gate RootlessControlPlane: users of its own and secrets for the one that needs them, after a renewal and
    an upgrade too.

    The endpoint of this cluster gets its name only when there is a cluster behind it.
    """
    users = {
        "etcd": "kubeadm-etcd",
        "kube-apiserver": "kubeadm-kas",
        "kube-controller-manager": "kubeadm-kcm",
        "kube-scheduler": "kubeadm-ks",
    }

    def run_by() -> dict[str, str]:
        rows = (line.split()[:2] for line in bare.typed("controlplane", "ps -eo user:20,args").splitlines())
        return {program: user for user, program in rows if program in users}

    def owners() -> list[str]:
        files = (
            f"{PKI}/apiserver.key {PKI}/ca.key {PKI}/sa.key /etc/kubernetes/scheduler.conf /etc/kubernetes/admin.conf"
        )
        return bare.typed("controlplane", f"stat -c '%U %a' {files}").splitlines()

    wanted = ["kubeadm-kas 600", "kubeadm-kcm 600", "root 640", "kubeadm-ks 600", "root 600"]
    flags = (
        "--pod-network-cidr=10.244.0.0/16 --control-plane-endpoint=cluster.example:6443 "
        "--feature-gates=RootlessControlPlane=true"
    )
    bare.typed("controlplane", "echo 192.168.56.11 cluster.example >> /etc/hosts")
    bare.typed("controlplane", f"kubeadm init {flags}", 200)
    assert run_by() == users
    bare.typed("controlplane", "kubeadm certs renew apiserver && kubeadm certs renew scheduler.conf")
    assert owners() == wanted
    apt = (
        "sed -i s/v1.36/v1.37/ /etc/apt/sources.list.d/kubernetes.list && apt-get update && apt-get install -y "
        "kubeadm=1.37.0-1.1"
    )
    bare.typed("controlplane", apt)
    bare.typed("controlplane", "kubeadm upgrade apply -y v1.37.0", 200)
    eventually(run_by, lambda found: found == users)
    assert owners() == wanted
    bare.typed("controlplane", "kubeadm reset --force")
    assert "kubeadm-" not in bare.typed("controlplane", "cat /etc/passwd /etc/group")


def test_up_suggests_init_only_until_a_control_plane_is_set_up(bare: Cluster) -> None:
    assert "kubeadm init" in bare.up_output
    bare.typed("controlplane", "kubeadm init phase control-plane apiserver")
    bare.run("down")
    assert "kubeadm init" not in bare.up()
