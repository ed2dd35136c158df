"""Fields of a pod that the node acts upon while it runs."""

import json
from typing import Any

import pytest

from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl


def pod(name: str, container: dict[str, Any], **spec: Any) -> dict[str, Any]:
    one = {"name": "main", "image": "busybox", "command": ["sleep", "1000"], **container}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name},
        "spec": {"containers": [one], "terminationGracePeriodSeconds": 1, **spec},
    }


@pytest.mark.style("kubeadm")
def test_limits_are_kept_and_changed_while_pods_run(kubectl: Kubectl) -> None:
    policy = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]
    kubectl.apply(
        pod("resized", {"resources": {"requests": {"cpu": "100m", "memory": "16Mi"}}, "resizePolicy": policy})
    )
    write = {
        "command": ["sh", "-c", "dd if=/dev/zero of=/cache/x bs=1M count=2; sleep 1000"],
        "volumeMounts": [{"name": "cache", "mountPath": "/cache"}],
    }
    kubectl.apply(pod("writer", write, volumes=[{"name": "cache", "emptyDir": {"sizeLimit": "1Mi"}}]))
    kubectl.apply(
        pod(
            "broken",
            {},
            restartPolicy="Never",
            initContainers=[{"name": "first", "image": "busybox", "command": ["sh", "-c", "exit 5"]}],
        )
    )
    kubectl.apply(pod("mistyped", {"image": "nginx:1.161"}))

    def resize(**requests: str) -> None:
        change = {"spec": {"containers": [{"name": "main", "resources": {"requests": requests}}]}}
        kubectl("patch", "pod", "resized", "--subresource=resize", "-p", json.dumps(change))

    kubectl.wait("condition=Ready", "pod/resized")
    resize(cpu="150m")
    kubectl.wait("jsonpath={.status.containerStatuses[0].allocatedResources.cpu}=150m", "pod/resized")
    assert kubectl.jsonpath("{.status.containerStatuses[0].restartCount}", "pod", "resized") == "0"
    resize(memory="32Mi")
    kubectl.wait("jsonpath={.status.containerStatuses[0].restartCount}=1", "pod/resized")
    node = kubectl.jsonpath("{.spec.nodeName}", "pod", "resized")
    kubectl.apply(pod("neighbour", {"resources": {"requests": {"cpu": "10m"}}}, nodeName=node))
    kubectl.wait("condition=Ready", "pod/neighbour")
    resize(cpu=kubectl.jsonpath("{.status.allocatable.cpu}", "node", node))  # more than that the API server refuses
    kubectl.wait("condition=PodResizePending", "pod/resized")
    resize(cpu="150m")

    kubectl.wait("jsonpath={.status.reason}=Evicted", "pod/writer")
    assert (
        kubectl.jsonpath("{.status.message}", "pod", "writer")
        == 'Usage of EmptyDir volume "cache" exceeds the limit "1Mi". '
    )
    eventually(lambda: kubectl("get", "pods"), lambda text: "Init:Error" in text and "ImagePullBackOff" in text)
