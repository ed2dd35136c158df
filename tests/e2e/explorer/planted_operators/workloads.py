"""Scenarios for the Deployment and StatefulSet controllers. They run as an operator would, in the program MANAGER."""

import pytest

CONTROLLERS = ("deployment", "statefulset")


@pytest.fixture(scope="module")
def cluster(kubette_cluster):
    others = ",".join(["*", "bootstrapsigner", *(f"-{name}" for name in CONTROLLERS)])
    cluster = kubette_cluster(hollow_nodes=3)
    manifest = "/etc/kubernetes/manifests/kube-controller-manager.yaml"
    holder = cluster.get("lease", "kube-controller-manager", "kube-system")["spec"]["holderIdentity"]
    # The cluster needs its own Deployment controller until DNS runs.
    cluster.machines["controlplane"].run("sed", "-i", f"s/--controllers=.*/--controllers={others}/", manifest)
    cluster.wait(
        "lease",
        "kube-controller-manager",
        lambda lease: lease["spec"]["holderIdentity"] not in ("", holder),
        namespace="kube-system",
        timeout=120,
    )
    flags = f"--kubeconfig=$KUBECONFIG --controllers={','.join(CONTROLLERS)}"
    flags += " --secure-port=0 --leader-elect-resource-name=workloads"
    cluster.spawn("sh", "-c", f"exec $MANAGER {flags}", name="manager")
    return cluster


def roll_out(cluster, kind, replicas, image):
    pod = {"nodeSelector": {"kubette.io/hollow": "true"}, "containers": [{"name": "web", "image": image}]}
    labels = {"app": "web"}
    spec = {
        "replicas": replicas,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    if kind == "StatefulSet":
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        spec["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": claim}]
    cluster.apply({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "web"}, "spec": spec})

    def is_done(workload):
        status = workload["status"]
        counts = {status["replicas"], status["updatedReplicas"], status["readyReplicas"]}
        return status["observedGeneration"] == workload["metadata"]["generation"] and counts == {replicas}

    cluster.wait(kind, "web", is_done)


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
def test_scale_and_update(cluster, kind):
    roll_out(cluster, kind, 1, "web:1")
    roll_out(cluster, kind, 3, "web:1")
    roll_out(cluster, kind, 2, "web:2")
