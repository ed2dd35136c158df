"""What learners get wrong: they are told so in upstream's words, and `kubette doctor` says why and what to do.

Others have their place beside the row they belong to: etcdctl's certificates and ports (B14), a restore onto a
directory that is not empty (B07), a minor that is skipped (R09), a quorum that would be lost (B19).
"""

import base64
import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from harness.clusters import control_plane
from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from harness.tls import pki

KUBELET_CONFIG = {"kubeadm": "/var/lib/kubelet/config.yaml", "systemd": "/var/lib/kubelet/kubelet-config.yaml"}
# A certificate that is read when its user starts, and its CA.
CLIENT = {
    "kubeadm": ("etc/kubernetes/pki/etcd/healthcheck-client.crt", "etc/kubernetes/pki/etcd/ca.crt"),
    "systemd": ("var/lib/kubernetes/etcd-client.crt", "etc/etcd/ca.crt"),
}
AUTHORITY = {"kubeadm": "etc/kubernetes/pki/ca.crt", "systemd": "var/lib/kubernetes/ca.crt"}
LOG = {
    "kubeadm": "crictl logs $(crictl ps -q --name kube-apiserver) 2>&1 | tail -n 50",
    "systemd": "journalctl -u kube-apiserver -n 50 --no-pager",
}


def found(cluster: Cluster, condition: str) -> str:
    """What the doctor says of it, all on one line; empty when it finds no such thing."""
    said = json.loads(cluster.run("doctor", "-o", "json").stdout)
    return "; ".join(
        f"{each['where']}: {each['what']} ({each['why']}): {each['remedy']}"
        for each in said["findings"] + said["notes"]
        if each["id"] == condition
    )


@contextmanager
def edited(cluster: Cluster, machine: str, file: str, script: str) -> Iterator[None]:
    """The learner's typo, and its correction."""
    cluster.typed(machine, f"cp {file} /root/kept && sed -i '{script}' {file}")
    try:
        yield
    finally:
        cluster.typed(machine, f"cp /root/kept {file} && rm /root/kept")


@pytest.mark.style("kubeadm")
def test_a_typo_in_a_static_pods_manifest(cluster: Cluster, style: str) -> None:
    file = f"{control_plane.MANIFESTS}/kube-scheduler.yaml"
    with edited(cluster, "controlplane", file, "s/^spec:/spec/"):
        refused = f"{file}: couldn't parse as pod(yaml: line 10: could not find expected ':'), please check config file"
        eventually(
            lambda: refused in cluster.typed("controlplane", "journalctl -u kubelet -n 20 --no-pager"), timeout_s=40
        )
        reason = found(cluster, "manifest-unparsable")
        assert "could not find expected ':'" in reason
        assert f"correct {file}" in reason
    with edited(cluster, "controlplane", file, "s/hostNetwork:/hostNetwrk:/"):
        assert 'unknown field "spec.hostNetwrk"' in found(cluster, "manifest-unknown-field")
    eventually(lambda: control_plane.is_up(cluster, "kube-scheduler"), timeout_s=40)


def test_a_typo_in_the_kubelets_configuration(cluster: Cluster, style: str) -> None:
    file = KUBELET_CONFIG[style]
    with edited(cluster, "node01", file, "s/^kind: KubeletConfiguration/kind KubeletConfiguration/"):
        cluster.run("ssh", "node01", "--", "systemctl", "restart", "kubelet")
        refused = (
            f"failed to load kubelet config file, path: {file}, error: failed to load Kubelet config file {file}, "
            "error failed to decode: yaml: line "
        )
        eventually(lambda: refused in cluster.typed("node01", "journalctl -u kubelet -n 20 --no-pager"), timeout_s=40)
        reason = eventually(lambda: found(cluster, "kubelet-config-invalid"), timeout_s=40)
        assert "error failed to decode: yaml: line " in reason
        assert f"correct {file}" in reason
    cluster.typed("node01", "systemctl reset-failed kubelet; systemctl restart kubelet")
    cluster.kubectl.wait("condition=Ready", "node/node01", timeout_s=60)


@contextmanager
def kubelet_with(cluster: Cluster, value: str, variable: str = "KUBELET_EXTRA_ARGS") -> Iterator[None]:
    cluster.typed("node01", f"echo {variable}={value} >/etc/default/kubelet; systemctl restart kubelet")
    try:
        yield
    finally:
        cluster.typed("node01", "rm /etc/default/kubelet; systemctl restart kubelet")
        eventually(lambda: cluster.kubectl.run("get", "--raw=/api/v1/nodes/node01/proxy/healthz").stdout == "ok")
        cluster.kubectl.wait("condition=Ready", "node/node01")


@pytest.mark.style("kubeadm")
@pytest.mark.logs("proxyconnect")
def test_a_kubelet_goes_through_the_proxy_that_its_unit_names(cluster: Cluster, style: str) -> None:
    refused = "proxyconnect tcp: dial tcp 127.0.0.1:1: connect: connection refused"
    with kubelet_with(cluster, "http://127.0.0.1:1", variable="HTTPS_PROXY"):
        eventually(lambda: refused in cluster.typed("node01", "journalctl -u kubelet -n 20 --no-pager"))


@pytest.mark.style("kubeadm")
def test_a_kubelet_without_its_runtime_exits(cluster: Cluster, style: str) -> None:
    with kubelet_with(cluster, "--container-runtime-endpoint=unix:///run/typo.sock"):
        eventually(lambda: "auto-restart" in cluster.typed("node01", "systemctl show kubelet -p SubState"))
        assert 'CRI v1 runtime API for endpoint "unix:///run/typo.sock"' in found(cluster, "kubelet-not-running")


@pytest.mark.style("kubeadm")
def test_a_kubelet_serves_nothing_until_its_certificate_is_approved(cluster: Cluster, style: str) -> None:
    here = ("--selector=k8s-app=kube-proxy", "--field-selector=spec.nodeName=node01")
    logs = (
        "logs",
        "-n",
        "kube-system",
        cluster.kubectl("get", "pods", "-n", "kube-system", *here, "-o", "name").strip(),
    )
    serving = "--field-selector=spec.signerName=kubernetes.io/kubelet-serving"
    with kubelet_with(cluster, "--rotate-server-certificates"):
        eventually(lambda: cluster.kubectl.run(*logs).stderr.endswith(": remote error: tls: internal error\n"))
        eventually(lambda: "certificate approve" in found(cluster, "kubelet-certificate-pending"))
        requests = eventually(lambda: cluster.kubectl("get", "csr", serving, "-o", "name").split())
        cluster.kubectl("certificate", "approve", *requests)
        eventually(lambda: not cluster.kubectl.run(*logs).stderr)
    cluster.kubectl("delete", *requests)
    cluster.typed("node01", "rm /var/lib/kubelet/pki/kubelet-server-*")


def test_certificates_that_have_expired(cluster: Cluster, style: str, tmp_path: Path) -> None:
    root = cluster.home / cluster.name / "machines" / "controlplane"
    admin = json.loads(cluster.kubectl("config", "view", "--raw", "-o", "json"))["users"][0]["user"]
    certificate, key = tmp_path / "admin.crt", tmp_path / "admin.key"
    certificate.write_bytes(base64.b64decode(admin["client-certificate-data"]))
    key.write_bytes(base64.b64decode(admin["client-key-data"]))
    pki.expire(certificate, root / AUTHORITY[style])
    said = cluster.kubectl.run("get", "nodes", f"--client-certificate={certificate}", f"--client-key={key}")
    assert said.stderr == "error: You must be logged in to the server (Unauthorized)\n"
    why = " failed: x509: certificate has expired or is not yet valid: current time "
    eventually(lambda: cluster.typed("controlplane", LOG[style]), lambda log: why in log, what=why)

    file, authority = (root / path for path in CLIENT[style])
    kept = file.read_bytes()
    pki.expire(file, authority)
    try:
        reason = found(cluster, "certificate-expired")
        assert f"/{CLIENT[style][0]}: x509: certificate has expired or is not yet valid: current time " in reason
        assert ("renew etcd-healthcheck-client" if style == "kubeadm" else "sign a new one with the CA") in reason
        if style == "kubeadm":
            shown = cluster.typed("controlplane", "kubeadm certs check-expiration").splitlines()
            assert any(line.startswith("etcd-healthcheck-client") and "<invalid>" in line for line in shown)
    finally:
        file.write_bytes(kept)


@pytest.mark.style("kubeadm")
def test_joining_with_a_wrong_hash_or_an_expired_token(cluster: Cluster, style: str) -> None:
    kubectl = cluster.kubectl
    kubectl("delete", "node", "node02")
    cluster.typed("node02", "kubeadm reset --force")
    join = cluster.typed("controlplane", "kubeadm token create --print-join-command").splitlines()[-1]
    pin = join.split()[-1]
    unsafe = "couldn't validate the identity of the API Server: "
    said = cluster.refused("node02", join.replace(pin, "sha256:" + "0" * 64))
    assert (
        f'{unsafe}cluster CA found in cluster-info ConfigMap is invalid: none of the public keys "{pin}" are pinned'
        in said
    )
    reason = found(cluster, "node-not-joined")
    assert f"the --discovery-token-ca-cert-hash of this cluster is {pin}" in reason

    expired = cluster.typed("controlplane", "kubeadm token create --ttl=1s").split()[-1]
    identity = expired.partition(".")[0]

    def traces() -> str:
        """Two controllers: one deletes the token, the other what it signed."""
        return kubectl("get", "secrets", "-n", "kube-system") + kubectl(
            "get", "configmap", "cluster-info", "-n", "kube-public", "-o", "yaml"
        )

    eventually(traces, lambda text: f"-{identity}" not in text, 40, "the token is gone")
    bootstrap = f"{{apiServerEndpoint: '192.168.56.11:6443', token: {expired}, caCertHashes: ['{pin}']}}"
    config = (
        "{apiVersion: kubeadm.k8s.io/v1beta4, kind: JoinConfiguration, timeouts: {discovery: 2s}, discovery: "
        f"{{bootstrapToken: {bootstrap}}}}}"
    )
    said = cluster.refused("node02", f'echo "{config}" > /root/join.yaml; kubeadm join --config /root/join.yaml')
    assert f'{unsafe}could not find a JWS signature in the cluster-info ConfigMap for token ID "{identity}"' in said
    assert identity not in found(cluster, "node-not-joined")

    cluster.typed("node02", join)
    # join ends when the kubelet has its certificate; that registers the node then
    kubectl.wait("create", "node/node02", timeout_s=60)
    kubectl.wait("condition=Ready", "node/node02", timeout_s=60)


@pytest.mark.any_style
def test_draining_the_last_node(cluster: Cluster, style: str) -> None:
    kubectl = cluster.kubectl
    kubectl("create", "deployment", "last", "--image=nginx")
    kubectl("rollout", "status", "deployment/last", "--timeout=60s", timeout_s=70)
    try:
        for node in ("node01", "node02"):
            assert f"node/{node} drained" in kubectl(
                "drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--force"
            )
        reason = eventually(lambda: found(cluster, "pod-unschedulable"), lambda text: "pod/last-" in text, 40)
        assert "2 node(s) were unschedulable" in reason
        assert "kubectl uncordon node01" in found(cluster, "node-cordoned")
    finally:
        kubectl("uncordon", "node01", "node02")
    kubectl("rollout", "status", "deployment/last", "--timeout=60s", timeout_s=70)
    kubectl("delete", "deployment", "last")
