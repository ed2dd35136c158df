"""A cluster from a configuration file, whose machines then come and go. The tests are one story."""

import signal
import subprocess
import urllib.request
from collections.abc import Iterator

import pytest

from harness.clusters.cluster import Cluster
from harness.faults.cut_short import Cut
from harness.processes.eventually import eventually
from harness.processes.ports import free_port

CONFIG = """
apiVersion: kubette.io/v1alpha1
kind: Cluster
podNetwork: 10.50.0.0/16
serviceNetwork: 10.60.0.0/16
dnsDomain: shape.test
featureGates: {APIResponseCompression: false}
extraArgs:
  kubelet: {max-pods: 33}
machines:
- {role: control-plane, name: first, labels: {node-role.kubernetes.io/ingress: ""}, mounts: ["site:/site:ro"]}
"""
PATCHES = """
kubeadmPatches:
- {target: kube-scheduler, patch: {metadata: {labels: {patched: "yes"}}}}
"""
WEB = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "web"},
    "spec": {
        "nodeName": "first",
        "terminationGracePeriodSeconds": 1,
        "volumes": [{"name": "site", "hostPath": {"path": "/site"}}],
        "containers": [
            {
                "name": "web",
                "image": "nginx",
                "ports": [{"containerPort": 80, "hostPort": 80}],
                "volumeMounts": [{"name": "site", "mountPath": "/usr/share/nginx/html"}],
            }
        ],
    },
}
CLAIM = {
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "metadata": {"name": "data", "annotations": {"volume.kubernetes.io/selected-node": "node01"}},
    "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}},
}


@pytest.fixture(scope="module")
def web_port() -> int:
    return free_port()


@pytest.fixture(scope="module")
def shaped(style, new_cluster, web_port) -> Iterator[Cluster]:
    cluster = new_cluster(f"shape-{style}")
    for name in ("site", "shared"):
        (cluster.directory / name).mkdir()
    (cluster.directory / "site/index.html").write_text("from the host")
    path = cluster.directory / "cluster.yaml"
    path.write_text(CONFIG + (PATCHES if style == "kubeadm" else ""))
    shared = f"--mount={cluster.directory}/shared:/var/run/shared"
    cluster.up(f"--config={path}", f"--style={style}", shared, f"--port={web_port}:80")
    yield cluster
    cluster.remove()


def nodes(cluster: Cluster) -> list[str]:
    return cluster.kubectl.jsonpath("{.items[*].metadata.name}", "nodes").split()


def interrupt(cluster: Cluster, after: str, *args: str) -> None:
    """Run `kubette machine`, and press Ctrl-C when it has finished the phase `after`."""
    command = cluster.command("machine", *args)
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, env=cluster.environment) as process:
        assert any(after in line for line in process.stderr)
        process.send_signal(signal.SIGINT)
        assert "Traceback" not in process.stderr.read()
    assert process.returncode == 130


def test_the_settings_of_the_file_are_in_effect(shaped, style, web_port):
    kubectl = shaped.kubectl
    node = kubectl.json("get", "node", "first")
    assert node["metadata"]["labels"]["node-role.kubernetes.io/ingress"] == ""
    assert node["status"]["capacity"]["pods"] == "33"
    assert kubectl.jsonpath("{.spec.clusterIP}", "service", "kubernetes") == "10.60.0.1"
    assert 'kubernetes_feature_enabled{name="APIResponseCompression",stage="BETA"} 0' in kubectl(
        "get", "--raw=/metrics"
    )
    kubectl.wait("create", "serviceaccount/default")
    kubectl.apply(WEB)
    kubectl.wait("condition=Ready", "pod/web")
    assert kubectl.jsonpath("{.status.podIP}", "pod", "web").startswith("10.50.")
    eventually(
        lambda: kubectl.exec("web", "getent hosts kubernetes.default.svc.shape.test"), lambda got: "10.60." in got
    )
    page = eventually(lambda: urllib.request.urlopen(f"http://127.0.0.1:{web_port}/", timeout=5).read(), bool)
    assert page == b"from the host"
    assert "Read-only file system" in shaped.refused("first", "touch /site/new")
    if style == "kubeadm":
        assert "kube-scheduler-first" in kubectl("get", "pods", "--namespace=kube-system", "--selector=patched=yes")


def test_the_api_is_valid_under_the_name_that_other_clusters_use(shaped):
    assert shaped.kubectl("--tls-server-name=host.kubette.internal", "get", "--raw=/livez") == "ok"


def test_an_interrupted_addition_is_finished_by_typing_it_again(shaped):
    shaped.kubectl("create", "configmap", "keepsake")
    add = ("add", "--label=topology.kubernetes.io/zone=b", "--taint=spot:PreferNoSchedule")
    assert Cut("machine-add", "join", "after").run(shaped, "machine", *add) == -9
    assert shaped("machine", *add) == 'machine "node01" added\n'
    assert nodes(shaped) == ["first", "node01"]
    node = shaped.kubectl.json("get", "node", "node01")
    assert node["metadata"]["labels"]["topology.kubernetes.io/zone"] == "b"
    assert {"key": "spot", "effect": "PreferNoSchedule"} in node["spec"]["taints"]
    shaped.typed("first", "ssh node01 'echo written > /var/run/shared/note'")
    assert (shaped.directory / "shared/note").read_text() == "written\n"


def test_a_removal_that_would_lose_something_is_refused(shaped):
    shaped.kubectl.apply(CLAIM)
    shaped.kubectl.wait("jsonpath={.status.phase}=Bound", "pvc/data")
    assert "the claim default/data" in shaped.run("machine", "remove", "node01").stderr
    assert "the last control plane" in shaped.run("machine", "remove", "first", "--force").stderr
    assert nodes(shaped) == ["first", "node01"]


def test_the_only_control_plane_is_replaced_and_the_data_stays(shaped):
    assert "controlplane" in shaped("machine", "add", "--control-plane")
    assert "default/web" in shaped.run("machine", "remove", "first").stderr  # That pod has no controller.
    assert not shaped.kubectl.jsonpath("{.spec.unschedulable}", "node", "first")
    interrupt(shaped, "from etcd", "remove", "first", "--force")
    assert shaped("machine", "remove", "first") == 'machine "first" removed\n'
    assert nodes(shaped) == ["controlplane", "node01"]
    assert not (shaped.home / shaped.name / "machines/first").exists()
    assert "first" not in shaped.on("node01", "cat", "/etc/hosts")
    assert shaped.kubectl("get", "configmap", "keepsake", "--output=name") == "configmap/keepsake\n"


def test_up_with_more_workers_grows_the_cluster(shaped):
    shaped.up("--workers=2")
    shaped("machine", "kill", "node01")
    shaped("machine", "remove", "node01", "--force")
    assert (shaped.directory / "shared/note").exists()
    shaped("down")
    shaped.up("--workers=2")
    assert nodes(shaped) == ["controlplane", "node01", "node02"]
    assert shaped.kubectl("get", "configmap", "keepsake", "--output=name") == "configmap/keepsake\n"
    assert "kubette machine remove" in shaped.run("up", "--workers=1").stderr
