"""Row N05, and the end of K04: six typed commands make three control planes and three workers out of bare machines.

What those do is in test_ha.py.
"""

import re
import threading
from collections.abc import Callable, Iterator

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually

CONTROL_PLANES = ("controlplane", "controlplane02", "controlplane03")
WORKERS = ("node01", "node02", "node03")
ENDPOINT = "192.168.56.10:6443"
COMMAND_S = 200.0
KUBECONFIGS = ("admin.conf", "controller-manager.conf", "kubelet.conf", "scheduler.conf")
PAIRS = (
    "apiserver", "apiserver-etcd-client", "apiserver-kubelet-client", "ca", "front-proxy-ca", "front-proxy-client",
    "etcd/ca", "etcd/healthcheck-client", "etcd/peer", "etcd/server",
)  # fmt: skip
PKI = {f"pki/{name}.{part}" for name in PAIRS for part in ("crt", "key")} | {"pki/sa.key", "pki/sa.pub"}


@pytest.fixture(scope="module")
def ha(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    """Machines with power and nothing on them."""
    cluster = new_cluster("course-ha")
    said = cluster.up("--machines-only", "--control-planes=3", "--workers=3")
    assert "kubeadm init --pod-network-cidr=10.244.0.0/16" in said
    yield cluster
    cluster.remove()


def joins(said: str) -> list[str]:
    """The lines that `kubeadm init` prints for control planes and for workers, as one would copy them."""
    return [
        re.sub(r"\s*\\\n\s*", " ", found).strip()
        for found in re.findall(r"^ +(kubeadm join (?:.*\\\n)*.*)$|^(kubeadm join (?:.*\\\n)*.*)$", said, re.M)
        for found in found
        if found
    ]


def test_k04_kubeadm_expects_a_kubelet_and_deploys_none(ha: Cluster) -> None:
    """On a machine where the program is not to be found, and whose unit does not begin by itself."""
    ha.typed("node03", "systemctl disable kubelet")
    said = ha.refused("node03", "unshare -m sh -c 'mount --bind /dev/null /usr/bin/kubelet && kubeadm init'")
    assert (
        "[WARNING Service-kubelet]: kubelet service is not enabled, please run 'systemctl enable kubelet.service'\n"
        in said
    )
    assert (
        "[ERROR KubeletVersion]: couldn't get kubelet version: cannot execute 'kubelet --version': executable file "
        "not found in $PATH\n"
    ) in said
    ha.typed("node03", "systemctl enable kubelet.service")
    assert ha.typed("node03", "find /etc/kubernetes -type f") == ""  # nothing was begun


def test_n05_three_masters_and_three_workers_from_six_commands(ha: Cluster) -> None:
    assert "no kubeconfig yet: type kubeadm init on controlplane" in ha.run("kubeconfig").stderr
    init = f"kubeadm init --control-plane-endpoint={ENDPOINT} --upload-certs --pod-network-cidr=10.244.0.0/16"
    said = ha.typed("controlplane", init, COMMAND_S)
    assert "Your Kubernetes control-plane has initialized successfully!" in said
    as_control_plane, as_worker = joins(said)
    assert "--control-plane" in as_control_plane
    assert "--certificate-key" in as_control_plane
    # The other five at once, as from five windows.
    done: dict[str, str] = {}
    lines = {**dict.fromkeys(CONTROL_PLANES[1:], as_control_plane), **dict.fromkeys(WORKERS, as_worker)}

    def join(machine: str) -> None:
        done[machine] = ha.typed(machine, lines[machine], COMMAND_S)

    windows = [threading.Thread(target=join, args=(machine,)) for machine in lines]
    for window in windows:
        window.start()
    for window in windows:
        window.join()
    assert {machine for machine, text in done.items() if "This node has joined the cluster" in text} == lines.keys(), (
        done
    )
    ha.kubeconfig.write_text(ha("kubeconfig"))
    # A worker's line ends when its kubelet has a certificate; that registers the node then.
    nodes = {*CONTROL_PLANES, *WORKERS}
    eventually(
        lambda: set(ha.kubectl.jsonpath("{.items[*].metadata.name}", "nodes").split()), lambda there: there == nodes, 60
    )
    ha.kubectl.wait("condition=Ready", "node", "--all", timeout_s=120)
    # how full this disk is does not matter to the pods
    assert "nodefs.available<0%" in ha.typed("node01", "ps -o args= -C kubelet")
    for machine in CONTROL_PLANES:
        first = ["super-admin.conf"] if machine == "controlplane" else []
        assert set(ha.typed(machine, "cd /etc/kubernetes; ls *.conf; find pki -type f").split()) == {
            *KUBECONFIGS,
            *first,
            *PKI,
        }
    assert ha.typed("node01", "cd /etc/kubernetes; find * -type f").split() == ["kubelet.conf", "pki/ca.crt"]
    # The kubelet of a control plane asks the API server beside it, and a worker's asks them all.
    for machine, server in (("controlplane02", "192.168.56.12:6443"), ("node01", ENDPOINT)):
        assert f"server: https://{server}\n" in ha.typed(machine, "cat /etc/kubernetes/kubelet.conf")
    # What a node more would have to type.
    line = ha.typed("controlplane", "kubeadm token create --print-join-command")
    assert re.fullmatch(
        (
            rf"kubeadm join {ENDPOINT} --token [a-z0-9]{{6}}\.[a-z0-9]{{16}} --discovery-token-ca-cert-hash "
            r"sha256:[0-9a-f]{64} ?\n"
        ),
        line,
    )
    # And what takes one of them back to where it began.
    said = ha.typed("node03", "kubeadm reset --force")
    assert "[reset] Stopping the kubelet service\n" in said
    assert "[reset] No kubeadm config, using etcd pod spec to get data directory\n" in said
    assert said.endswith("    https://k8s.io/docs/reference/setup-tools/kubeadm/kubeadm-reset/\n\n")
    assert ha.typed("node03", "find /etc/kubernetes -type f") == ""
