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
    return [" ".join(each.values()) for each in examined(cluster)["findings"]]


def rule(operation: str, group: str, resource: str) -> dict[str, Any]:
    return {"operations": [operation], "apiGroups": [group], "apiVersions": ["*"], "resources": [resource]}


def named(api_version: str, kind: str, name: str, **rest: Any) -> dict[str, Any]:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **rest}


def test_a_new_cluster_is_healthy_and_everything_gets_tried(patient: Cluster) -> None:
    assert "nothing is wrong" in patient("doctor")
    probes = eventually(lambda: examined(patient)["probes"], lambda all_: {p["outcome"] for p in all_} == {"worked"})
    needs = {"writes", "lists", "credentials", "Services", "name lookups", "logs", "controllers"}
    assert {probe["need"] for probe in probes} == needs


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


@pytest.mark.logs("Unauthorized|Unable to authenticate|invalid bearer token")
def test_tokens_of_an_earlier_key_are_named(patient: Cluster) -> None:
    patient.typed(NODE, "rm /etc/kubernetes/pki/sa.key /etc/kubernetes/pki/sa.pub && kubeadm init phase certs sa")
    patient.typed(NODE, "crictl stop $(crictl ps -q --name kube-apiserver)")
    for workload in ("daemonset/kube-proxy", "deployment/coredns"):
        remedy = f"rollout restart {workload}"
        eventually(lambda: findings(patient), lambda found, remedy=remedy: any(remedy in each for each in found))
