"""What a namespace asks of its pods, as kubectl's user hears it."""

import json

import pytest

from harness.processes.kubectl import Kubectl

pytestmark = pytest.mark.style("kubeadm")  # the same API server in both styles


def test_a_restricted_namespace_refuses_pods_and_warns_of_templates(kubectl: Kubectl) -> None:
    level = "pod-security.kubernetes.io/enforce"
    assert "must be one of privileged, baseline, restricted" in kubectl.refused(
        "label", "namespace", kubectl.namespace, f"{level}=foo"
    )
    kubectl("label", "namespace", kubectl.namespace, f"{level}=baseline")
    said = 'violates PodSecurity "baseline:latest": host namespaces (hostNetwork=true)'
    assert said in kubectl.refused("run", "web", "--image=nginx", '--overrides={"spec": {"hostNetwork": true}}')
    kubectl("label", "--overwrite", "namespace", kubectl.namespace, f"{level}=restricted")
    created = kubectl.run("create", "deployment", "web", "--image=nginx", "--replicas=0")
    assert created.stdout == "deployment.apps/web created\n"
    assert created.stderr.startswith(
        'Warning: would violate PodSecurity "restricted:latest": allowPrivilegeEscalation != false '
        '(container "nginx" must'
    )


def test_a_quota_shows_what_is_used_at_once(kubectl: Kubectl) -> None:
    kubectl("create", "quota", "few", "--hard=pods=1,count/secrets=5")
    kubectl("wait", "--for=jsonpath={.status.used.pods}=0", "quota/few")
    kubectl("create", "secret", "generic", "a")
    kubectl("run", "one", "--image=nginx")
    assert kubectl.json("get", "quota", "few")["status"]["used"] == {"pods": "1", "count/secrets": "1"}
    assert "exceeded quota: few, requested: pods=1, used: pods=1, limited: pods=1" in kubectl.refused(
        "run", "two", "--image=nginx"
    )


def test_a_limit_range_bounds_claims_and_ratios(kubectl: Kubectl) -> None:
    limits = [
        {"type": "Container", "maxLimitRequestRatio": {"cpu": "5"}},
        {"type": "PersistentVolumeClaim", "max": {"storage": "2Gi"}},
    ]
    kubectl(
        "create",
        "-f",
        "-",
        stdin=json.dumps(
            {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "l"}, "spec": {"limits": limits}}
        ),
    )
    container = {"name": "c", "image": "nginx", "resources": {"limits": {"cpu": "1"}, "requests": {"cpu": "100m"}}}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": {"containers": [container]}}
    assert "cpu max limit to request ratio per Container is 5, but provided ratio is 10.000000" in kubectl.refused(
        "create", "-f", "-", stdin=json.dumps(pod)
    )
    claim = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "big"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "5Gi"}}},
    }
    assert "maximum storage usage per PersistentVolumeClaim is 2Gi, but request is 5Gi" in kubectl.refused(
        "create", "-f", "-", stdin=json.dumps(claim)
    )
