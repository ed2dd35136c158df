"""No program keeps a task or a descriptor for an object that is gone.

A task or a socket does not name its owner, and pools and caches grow at their first use. So one count proves nothing.
The test repeats a round of work. A leak adds at least `COPIES` in every round, and nothing else does that for long.
"""

import contextlib
import re
from collections.abc import Callable, Iterator

import psutil
import pytest

from harness.checks import leftover_check
from harness.clusters.cluster import Cluster
from kubette.apimachinery.objects import Object
from kubette.machines import client, layout

COPIES = 4
ROUNDS_MAX = 10
NODE = "controlplane"
METRICS = {
    "kube-apiserver": "https://127.0.0.1:6443",
    "kube-controller-manager": "https://127.0.0.1:10257",
    "kube-scheduler": "https://127.0.0.1:10259",
    "kubelet": "https://127.0.0.1:10250",
    "kube-proxy": "http://127.0.0.1:10249",
}


def objects(name: str) -> Iterator[Object]:
    metadata = {"name": name, "namespace": name, "labels": {"app": "leaks"}}
    container = {
        "name": "web",
        "image": "nginx",
        "readinessProbe": {"httpGet": {"port": 80}, "periodSeconds": 1, "timeoutSeconds": 10},
        "volumeMounts": [{"name": "settings", "mountPath": "/settings"}],
    }
    volume = {"name": "settings", "configMap": {"name": name}}
    pod = {
        "containers": [container],
        "volumes": [volume],
        "serviceAccountName": name,
        "terminationGracePeriodSeconds": 1,
    }
    service = {"type": "NodePort", "selector": metadata["labels"], "ports": [{"port": 80}]}
    for kind in ("Namespace", "ServiceAccount", "ConfigMap"):
        yield {"apiVersion": "v1", "kind": kind, "metadata": metadata}
    yield {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod}
    yield {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": service}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    names = {"kind": "Widget", "plural": "widgets"}
    yield {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": metadata | {"name": f"widgets.{name}.example"},
        "spec": {"group": f"{name}.example", "scope": "Namespaced", "names": names, "versions": [version]},
    }


def run_round(cluster: Cluster, number: int) -> None:
    names = [f"leaks-{number}-{copy}" for copy in range(COPIES)]
    for name in names:
        cluster.kubectl.in_namespace(name).apply(*objects(name))
    for name in names:
        kubectl = cluster.kubectl.in_namespace(name)
        kubectl.wait("condition=Ready", f"pod/{name}")
        kubectl.exec(name, "true")
        kubectl("logs", name)
        kubectl("get", "--raw", f"/api/v1/namespaces/{name}/pods/{name}/proxy/")
    cluster.kubectl("delete", "namespaces,customresourcedefinitions", "--selector=app=leaks", timeout_s=180)
    assert leftover_check.lasting(cluster) == []


def count(cluster: Cluster, token: str) -> dict[str, int]:
    """Count the descriptors of every process, and the tasks of the programs that have `go_goroutines`."""
    urls = [f"{server}/metrics" for server in METRICS.values()]
    text = cluster.on(NODE, "curl", "-sk", "-H", f"Authorization: Bearer {token}", *urls)
    tasks = re.findall(r"^go_goroutines (\d+)", text, re.MULTILINE)
    counts = {f"tasks of {name}": int(number) for name, number in zip(METRICS, tasks, strict=True)}
    with client.Control(layout.Layout(cluster.home / cluster.name)) as control:
        supervisor = psutil.Process(control.status()["pid"])
    for process in (supervisor, *supervisor.children(recursive=True)):
        with contextlib.suppress(psutil.Error):
            counts[f"descriptors of {process.name()} ({process.pid})"] = process.num_fds()
    return counts


@pytest.mark.long
@pytest.mark.timeout(1200)
def test_tasks_and_descriptors_go_with_their_objects(new_cluster: Callable[..., Cluster]) -> None:
    # On the shared cluster, what earlier tests are still releasing would hide a leak.
    cluster = new_cluster("leaks")
    cluster.boot_prepared(workers=0)
    cluster.kubectl(
        "create", "clusterrolebinding", "counter", "--clusterrole=cluster-admin", "--serviceaccount=default:default"
    )
    token = cluster.kubectl("create", "token", "default").strip()
    run_round(cluster, 0)
    growing = {what: [amount] for what, amount in count(cluster, token).items()}
    for number in range(1, ROUNDS_MAX + 1):
        run_round(cluster, number)
        counts = count(cluster, token)
        for what, amounts in growing.items():
            amounts.append(counts.get(what, 0))
        # Half the growth of a leak counts, because a connection or a request may end between two counts.
        growing = {
            what: amounts for what, amounts in growing.items() if amounts[-1] - amounts[0] >= number * COPIES / 2
        }
        if not growing:
            break
    cluster.remove()
    assert growing == {}
