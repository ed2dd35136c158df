"""A new cluster has `metrics.k8s.io`, as an aggregated API."""

import re

import pytest

from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl


def test_top_shows_nodes_and_pods_to_those_who_may_view(kubectl: Kubectl) -> None:
    kubectl("wait", "--for=condition=Available", "apiservice/v1beta1.metrics.k8s.io")
    eventually(
        lambda: kubectl("top", "nodes"), lambda text: len(re.findall(r"\w+ +\d+m +\d+% +[1-9]\d*Mi +\d+%", text)) == 3
    )
    dns = ("top", "pods", "--namespace=kube-system", "--selector=k8s-app=kube-dns", "--containers")
    eventually(lambda: kubectl(*dns), lambda text: re.search(r"coredns-\S+ +coredns +\d+m +[1-9]\d*Mi", text))
    assert "usage" in kubectl("explain", "podmetrics.containers")
    assert "Forbidden" in kubectl.run("get", "podmetrics", "--as=jo").stderr
    kubectl("create", "rolebinding", "jo", "--clusterrole=view", "--user=jo")
    eventually(lambda: kubectl.run("get", "podmetrics", "--as=jo").returncode == 0)


@pytest.mark.style("kubeadm")
def test_an_autoscaler_adds_a_pod_to_a_busy_one(kubectl: Kubectl) -> None:
    kubectl(
        "create",
        "deployment",
        "busy",
        "--image=busybox",
        "--",
        "sh",
        "-c",
        "trap exit TERM; while :; do sleep 0.05; done",
    )
    eventually(lambda: kubectl("top", "pods"), lambda text: re.search(r"busy-\S+ +[1-9]\d*m", text))
    kubectl("autoscale", "deployment", "busy", "--cpu=1m", "--max=2")
    kubectl("wait", "--for=jsonpath={.spec.replicas}=2", "deployment/busy", "--timeout=100s", timeout_s=110)


def test_the_openapi_document_has_no_empty_list_that_go_would_drop(cluster):
    document = eventually(lambda: cluster.kubectl("get", "--raw=/openapi/v3/apis/metrics.k8s.io/v1beta1"))
    assert "/apis/metrics.k8s.io/v1beta1/nodes" in document
    assert "[]" not in document
