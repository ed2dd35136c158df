"""Trust bundles, pod certificates and storage migrations on a cluster whose clock the tests move."""

import base64
import json
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from kubette.apimachinery.objects import Object

ETCDCTL = "cd /etc/kubernetes/pki/etcd && etcdctl --cacert=ca.crt --cert=server.crt --key=server.key"
SIGNER = "example.test/pods"


@pytest.fixture(scope="module")
def own(new_cluster: Callable[..., Cluster]) -> Iterator[Cluster]:
    made = new_cluster("newest")
    made.boot_prepared(workers=1)
    made.kubectl.wait("create", "serviceaccount/default")
    yield made
    made.remove()


def named(version: str, kind: str, name: str, spec: Object) -> Object:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def projecting(name: str, kind: str, *sources: Object) -> Object:
    mounts = [{"name": "v", "mountPath": "/v"}]
    spec = {
        "containers": [{"name": "main", "image": "busybox", "command": ["sleep", "1000"], "volumeMounts": mounts}],
        "volumes": [{"name": "v", "projected": {"sources": [{kind: source} for source in sources]}}],
        "terminationGracePeriodSeconds": 0,
        "nodeName": "node01",
    }
    return named("v1", "Pod", name, spec)


def wait_for_event(kubectl: Kubectl, words: str) -> None:
    eventually(lambda: kubectl("get", "events"), lambda events: words in events)


def issued(request: Object) -> Object:
    """Return the status of a request with a certificate for an hour, to be refreshed after twenty minutes."""
    key = x509.load_der_x509_csr(base64.b64decode(request["spec"]["stubPKCS10Request"])).public_key()
    begin = datetime.fromisoformat(request["metadata"]["creationTimestamp"])
    end = begin + timedelta(hours=1)
    name = x509.Name.from_rfc4514_string("CN=pod")
    builder = x509.CertificateBuilder(name, name, key, 1).not_valid_before(begin).not_valid_after(end)
    certificate = builder.sign(ed25519.Ed25519PrivateKey.generate(), None)
    return {
        "certificateChain": certificate.public_bytes(Encoding.PEM).decode(),
        "notBefore": begin.isoformat(),
        "beginRefreshAt": (begin + timedelta(minutes=20)).isoformat(),
        "notAfter": end.isoformat(),
    }


def respond(kubectl: Kubectl, count: int, outcome: str) -> list[Object]:
    """Wait for so many pending requests, respond as their signer, and return them."""

    def pending() -> list[Object]:
        return [one for one in kubectl.json("get", "podcertificaterequests")["items"] if not one.get("status")]

    requests = eventually(pending, lambda found: len(found) == count)
    for request in requests:
        status = issued(request) if outcome == "Issued" else {}
        now = request["metadata"]["creationTimestamp"]
        status["conditions"] = [{"type": outcome, "status": "True", "reason": "Test", "lastTransitionTime": now}]
        kubectl(
            "replace",
            "--subresource=status",
            "--validate=false",
            "-f-",
            stdin=json.dumps({**request, "status": status}),
        )
    return requests


def test_a_pod_waits_for_its_trust_bundles_and_sees_them_change(own: Cluster) -> None:
    kubectl = own.kubectl
    cluster_ca = own.on("controlplane", "cat", "/etc/kubernetes/pki/ca.crt")
    etcd_ca = own.on("controlplane", "cat", "/etc/kubernetes/pki/etcd/ca.crt")
    sources = [
        {"signerName": "kubernetes.io/kube-apiserver-serving", "labelSelector": {}, "path": "server"},
        {"name": "example.test:pods:a", "path": "named"},
        {"signerName": SIGNER, "labelSelector": {}, "path": "all"},
        {"signerName": SIGNER, "optional": True, "path": "none"},
    ]
    kubectl.apply(projecting("trusting", "clusterTrustBundle", *sources))
    wait_for_event(kubectl, '"example.test:pods:a" not found')

    def publish(name: str, text: str) -> None:
        spec = {"signerName": SIGNER, "trustBundle": text}
        kubectl.apply(named("certificates.k8s.io/v1", "ClusterTrustBundle", f"example.test:pods:{name}", spec))

    publish("a", f"A comment.\n{etcd_ca}")
    kubectl.wait("condition=Ready", "pod/trusting")
    assert kubectl.exec("trusting", "cat /v/server /v/named /v/none") == cluster_ca + etcd_ca
    assert "PodSandboxNotReady" not in kubectl("get", "pod/trusting", "-o=yaml")
    publish("b", cluster_ca + etcd_ca)
    eventually(lambda: kubectl.exec("trusting", "cat /v/all").count("BEGIN") == 2)


def test_a_migration_stores_every_object_in_the_new_version(own: Cluster) -> None:
    kubectl = own.kubectl
    definition = "crd/shops.example.test"

    def define(storage: str) -> None:
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        versions = [{"name": one, "served": True, "storage": one == storage, "schema": schema} for one in ("v1", "v2")]
        names = {"kind": "Shop", "plural": "shops"}
        spec = {"group": "example.test", "scope": "Namespaced", "names": names, "versions": versions}
        kubectl.apply(named("apiextensions.k8s.io/v1", "CustomResourceDefinition", "shops.example.test", spec))

    def stored_versions() -> list[str]:
        values = own.typed("controlplane", f"{ETCDCTL} get --prefix /registry/example.test/ --print-value-only")
        return [json.loads(line)["apiVersion"] for line in values.splitlines() if line]

    define("v1")
    kubectl.wait("condition=Established", definition)
    kubectl.apply(*(named("example.test/v1", "Shop", name, {}) for name in "abc"))
    define("v2")
    assert kubectl("get", definition, "--no-headers").split()[1:3] == ["Namespaced", "v1,v2(storage)"]
    assert stored_versions() == ["example.test/v1"] * 3
    spec = {"resource": {"group": "example.test", "resource": "shops"}}
    kubectl.apply(named("storagemigration.k8s.io/v1", "StorageVersionMigration", "shops", spec))
    kubectl.wait("condition=Succeeded", "storageversionmigration/shops")
    assert stored_versions() == ["example.test/v2"] * 3
    status = kubectl.json("get", definition)["status"]
    assert status["storedVersions"] == ["v2"]
    assert status["conditions"][-1]["observedGeneration"] == 2


def test_a_pods_certificates_are_issued_refreshed_and_kept_after_a_denial(own: Cluster) -> None:
    kubectl = own.kubectl
    common = {"signerName": SIGNER, "maxExpirationSeconds": 3600, "userAnnotations": {"example.test/role": "web"}}
    sources = [
        {**common, "keyType": "ED25519", "credentialBundlePath": "ed"},
        {**common, "keyType": "RSA3072", "credentialBundlePath": "rsa"},
        {**common, "keyType": "ECDSAP384", "keyPath": "ec.key", "certificateChainPath": "ec.crt"},
    ]

    def credentials() -> set[str]:
        found = kubectl.exec("known", "cd -P /v/..data; cat ed; echo ,; cat rsa; echo ,; cat ec.key ec.crt").split(",")
        for pem in map(str.encode, found):
            assert load_pem_private_key(pem, None).public_key() == x509.load_pem_x509_certificate(pem).public_key()
        return set(found)

    kubectl.apply(projecting("known", "podCertificate", *sources))
    request = respond(kubectl, 3, "Issued")[0]
    assert request["spec"]["unverifiedUserAnnotations"] == common["userAnnotations"]
    kubectl.wait("condition=Ready", "pod/known")
    first = credentials()
    metrics = kubectl("get", "--raw=/api/v1/nodes/node01/proxy/metrics")
    assert f'kubelet_podcertificate_states{{signer_name="{SIGNER}",state="fresh"}} 3' in metrics

    own("clock", "+31m")
    wait_for_event(kubectl, "PodCertificate refresh overdue")
    kubectl.wait("delete", f"podcertificaterequest/{request['metadata']['name']}")
    assert credentials() == first
    respond(kubectl, 3, "Issued")
    second = eventually(credentials, first.isdisjoint)

    own.on("node01", "systemctl", "restart", "kubelet")
    respond(kubectl, 3, "Denied")
    wait_for_event(kubectl, 'was denied, reason="Test"')
    assert credentials() == second
