"""Fills a cluster with what people have before they move it. The objects are in used_cluster.yaml."""

import base64
import subprocess
from pathlib import Path

from harness.clusters import control_plane
from harness.clusters.cluster import Cluster
from harness.images import debian_images, oci_images
from harness.processes.eventually import eventually

DATABASES = ("db-0", "db-1")
WORKLOADS = ("deployment/web", "deployment/censor", "statefulset/db")
ENCRYPTION = """echo "apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers: [{aescbc: {keys: [{name: one, secret: '$(head -c 32 /dev/urandom | base64)'}]}}, {identity: {}}]
" >/etc/kubernetes/pki/encryption.yaml"""
NEW_KEY = ("openssl", "req", "-nodes", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1")


def encrypt_secrets(cluster: Cluster) -> None:
    """It is for the default style. The other style encrypts them from the start."""
    cluster.typed("controlplane", ENCRYPTION)
    flag = "--encryption-provider-config=/etc/kubernetes/pki/encryption.yaml"
    control_plane.edit(cluster, "kubeadm", "kube-apiserver", f"s#--audit-log-maxage=30#{flag}#")


def fill(cluster: Cluster, directory: Path, censored: list[str]) -> None:
    """The webhook reviews new objects of the `censored` resources. `directory` gets the users' credentials."""
    kubectl = cluster.kubectl
    for build in (debian_images.nginx, debian_images.postgres):
        build(oci_images.Layout(directory / build.__name__))
        cluster("load", str(directory / build.__name__), f"--tag=example.test/{build.__name__}:1")
    named = ("-subj", "/CN=censor", "-addext", "subjectAltName=DNS:censor.default.svc")
    subprocess.run([*NEW_KEY, "-x509", *named, "-keyout", "tls.key", "-out", "tls.crt"], cwd=directory, check=True)
    kubectl("create", "secret", "tls", "censor", f"--cert={directory}/tls.crt", f"--key={directory}/tls.key")
    kubectl("apply", f"--filename={Path(__file__).with_suffix('.yaml')}")
    _add_unclaimed_volume(cluster)
    kubectl("rollout", "status", *WORKLOADS, timeout_s=300)
    kubectl.exec("deployment/web", "echo from the claim >/usr/share/nginx/html/shared/index.html")
    for pod in DATABASES:
        kubectl.exec(pod, f"pgbench --initialize && psql -c \"create table own as select '{pod}'\"", timeout_s=120)
    _register_webhook(cluster, (directory / "tls.crt").read_bytes(), censored)
    _issue_credentials(cluster, directory)


def note(name: str) -> dict:
    return {"apiVersion": "example.test/v1", "kind": "Note", "metadata": {"name": name}}


def _add_unclaimed_volume(cluster: Cluster) -> None:
    cluster.typed(cluster.status()["machines"][-1]["name"], "mkdir -p /mnt/spare")
    spec = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Ki"}, "hostPath": {"path": "/mnt/spare"}}
    cluster.kubectl.apply({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "spare"}, "spec": spec})


def _register_webhook(cluster: Cluster, certificate: bytes, resources: list[str]) -> None:
    service = {"namespace": "default", "name": "censor"}
    webhook = {
        "name": "censor.example.test",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"service": service, "caBundle": base64.b64encode(certificate).decode()},
        "rules": [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE"], "resources": resources}],
    }
    kind = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration"}
    cluster.kubectl.apply({**kind, "metadata": {"name": "censor"}, "webhooks": [webhook]})
    eventually(lambda: cluster.kubectl.apply(note("old")))


def _issue_credentials(cluster: Cluster, directory: Path) -> None:
    kubectl = cluster.kubectl
    request = subprocess.check_output([*NEW_KEY, "-subj", "/CN=developer", "-keyout", "user.key"], cwd=directory)
    spec = {
        "request": base64.b64encode(request).decode(),
        "signerName": "kubernetes.io/kube-apiserver-client",
        "usages": ["client auth"],
    }
    kind = {"apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest"}
    kubectl.apply({**kind, "metadata": {"name": "developer"}, "spec": spec})
    kubectl("certificate", "approve", "developer")
    issued = eventually(lambda: kubectl.json("get", "csr/developer")["status"].get("certificate"))
    (directory / "user.crt").write_bytes(base64.b64decode(issued))
    (directory / "token").write_text(kubectl("create", "token", "default", "--duration=24h"))
    (directory / "ca.crt").write_text(kubectl.json("get", "configmap/kube-root-ca.crt")["data"]["ca.crt"])
