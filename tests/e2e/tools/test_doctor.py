"""The doctor tries what a user needs of a real cluster. The tests share one cluster, and the last one breaks it."""

import json
from collections.abc import Iterator
from typing import Any

import pytest

from harness.clusters.cluster import Cluster
from harness.processes.eventually import eventually

NODE = "controlplane"
ADMISSION = "admissionregistration.k8s.io/v1"
# The API server's own Service stands in for a server whose certificate is not trusted.
UNTRUSTED = {"service": {"namespace": "default", "name": "kubernetes"}}


@pytest.fixture(scope="module")
def patient(new_cluster) -> Iterator[Cluster]:
    cluster = new_cluster("doctor")
    cluster.up("--workers=0")
    yield cluster
    cluster.remove()


def examined(cluster: Cluster) -> dict[str, Any]:
    return dict(json.loads(cluster.run("doctor", "--output=json").stdout))


def findings(cluster: Cluster) -> list[str]:
    return [" ".join(map(str, each.values())) for each in examined(cluster)["findings"]]


def rule(operation: str, group: str, resource: str) -> dict[str, Any]:
    return {"operations": [operation], "apiGroups": [group], "apiVersions": ["*"], "resources": [resource]}


def named(api_version: str, kind: str, name: str, **rest: Any) -> dict[str, Any]:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **rest}


def test_a_new_cluster_is_healthy_and_everything_gets_tried(patient: Cluster) -> None:
    assert "no failure found" in patient("doctor")
    probes = eventually(lambda: examined(patient)["probes"], lambda all_: {p["outcome"] for p in all_} == {"worked"})
    needs = {
        "writes",
        "lists",
        "credentials",
        "Services",
        "name lookups",
        "pod traffic",
        "pod ports",
        "logs",
        "controllers",
    }
    assert {probe["need"] for probe in probes} == needs


@pytest.mark.logs("Unable to authenticate")
def test_a_kubeconfig_that_does_not_lead_here_gets_a_note(patient: Cluster) -> None:
    def notes() -> str:
        return "".join(each["what"] for each in examined(patient)["notes"] if each["where"] == "kubectl")

    assert notes() == ""
    whole = patient.kubeconfig.read_text()
    patient.kubectl("config", "set-credentials", "stranger", "--token=wrong")
    patient.kubectl("config", "set-context", "--current", "--user=stranger")
    refused = notes()
    patient.kubectl("config", "unset", "current-context")
    lost = notes()
    patient.kubeconfig.write_text(whole)
    assert "Unauthorized" in refused
    assert "names no current context" in lost


def test_a_denial_is_no_fault_and_dry_runs_change_nothing(patient: Cluster) -> None:
    gates = {"deny": (rule("CREATE", "", "secrets"), "false"), "allow": (rule("DELETE", "apps", "deployments"), "true")}
    for name, (matched, expression) in gates.items():
        policy = {"matchConstraints": {"resourceRules": [matched]}, "validations": [{"expression": expression}]}
        binding = {"policyName": name, "validationActions": ["Deny"]}
        patient.kubectl.apply(
            named(ADMISSION, "ValidatingAdmissionPolicy", name, spec=policy),
            named(ADMISSION, "ValidatingAdmissionPolicyBinding", name, spec=binding),
        )
    eventually(lambda: patient.kubectl.run("create", "secret", "generic", "a", "--dry-run=server").returncode)
    everything = ("get", "deployments,pods,services,configmaps,secrets", "--all-namespaces", "--output=name")
    before = patient.kubectl(*everything)
    report = examined(patient)
    assert report["findings"] == []
    assert {"policy deny", "policy allow"} <= {p["subject"] for p in report["probes"] if p["outcome"] == "worked"}
    assert patient.kubectl(*everything) == before
    patient.kubectl("delete", "validatingadmissionpolicies,validatingadmissionpolicybindings", "--all")


@pytest.mark.logs("webhook")
def test_a_webhook_that_cannot_be_called_is_named(patient: Cluster) -> None:
    hook = {
        "name": "guard.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": UNTRUSTED,
        "rules": [rule("CREATE", "batch", "cronjobs")],
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "kube-public"}},
    }
    patient.kubectl.apply(named(ADMISSION, "ValidatingWebhookConfiguration", "guard", webhooks=[hook]))
    (found,) = eventually(lambda: findings(patient))
    assert found.startswith("webhook-failing error validatingwebhookconfigurations/guard")
    assert "x509" in found
    patient.kubectl("delete", "validatingwebhookconfiguration", "guard")


@pytest.mark.logs("webhook")
def test_a_version_that_cannot_be_converted_is_named(patient: Cluster) -> None:
    schema = {"openAPIV3Schema": {"type": "object"}}
    spec = {
        "group": "example.com",
        "scope": "Cluster",
        "names": {"plural": "gadgets", "kind": "Gadget"},
        "versions": [{"name": v, "served": True, "storage": v == "v1", "schema": schema} for v in ("v1", "v1alpha1")],
        "conversion": {
            "strategy": "Webhook",
            "webhook": {"conversionReviewVersions": ["v1"], "clientConfig": UNTRUSTED},
        },
    }
    patient.kubectl.apply(
        named("apiextensions.k8s.io/v1", "CustomResourceDefinition", "gadgets.example.com", spec=spec)
    )
    patient.kubectl.wait("condition=Established", "crd/gadgets.example.com")
    patient.kubectl.apply(named("example.com/v1", "Gadget", "first"))
    (found,) = findings(patient)
    assert "cannot list gadgets.v1alpha1.example.com" in found
    patient.kubectl("delete", "crd", "gadgets.example.com")


def test_services_that_only_look_wrong_are_no_fault(patient: Cluster) -> None:
    patient.kubectl("create", "service", "externalname", "outside", "--external-name=host.kubette.internal")
    patient.kubectl("create", "deployment", "idle", "--image=nginx", "--replicas=0")
    patient.kubectl("expose", "deployment/idle", "--port=80")
    patient.kubectl("run", "web", "--image=nginx", "--port=9113")
    patient.kubectl("expose", "pod/web", "--name=undeclared", "--port=80")
    patient.kubectl("expose", "pod/web", "--name=wrong", "--port=81")
    (found,) = eventually(lambda: findings(patient), lambda found: any("service/wrong" in each for each in found))
    assert "connection refused" in found
    patient.kubectl("delete", "services", "outside", "idle", "undeclared", "wrong")
    patient.kubectl("delete", "pod/web", "deployment/idle")


def test_the_cordoned_node_of_a_volume_is_named(patient: Cluster) -> None:
    size = {"storage": "1Mi"}
    common = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [NODE]}]}
    volume = {"capacity": size, "local": {"path": "/mnt"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}
    pod = {
        "containers": [{"name": "db", "image": "nginx"}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
    }
    patient.kubectl("cordon", NODE)
    patient.kubectl.apply(
        named("v1", "PersistentVolume", "data", spec=common | volume),
        named("v1", "PersistentVolumeClaim", "data", spec=common | {"resources": {"requests": size}}),
        named("v1", "Pod", "db", spec=pod),
    )
    eventually(lambda: findings(patient), lambda found: f"claim data is only on {NODE} (cordoned)" in "".join(found))
    patient.kubectl("delete", "pod/db", "pvc/data", "pv/data")
    patient.kubectl("uncordon", NODE)


@pytest.mark.logs("Unauthorized|Unable to authenticate|invalid bearer token")
def test_tokens_of_an_earlier_key_are_named(patient: Cluster) -> None:
    patient.typed(NODE, "rm /etc/kubernetes/pki/sa.key /etc/kubernetes/pki/sa.pub && kubeadm init phase certs sa")
    patient.typed(NODE, "crictl stop $(crictl ps -q --name kube-apiserver)")
    for workload in ("daemonset/kube-proxy", "deployment/coredns"):
        remedy = f"rollout restart {workload}"
        eventually(lambda: findings(patient), lambda found, remedy=remedy: any(remedy in each for each in found))
