"""An image that a real node would lack, or a program that the real image lacks, is missing here too."""

import json
import re

import pytest

from harness.images import debian_images, oci_images, registries
from harness.processes.eventually import eventually
from harness.processes.ports import free_port

pytestmark = [pytest.mark.root, pytest.mark.needs("skopeo", "docker-registry")]

WITH_CONTAINERD = [pytest.mark.long, pytest.mark.needs("ctr", "runc", "iptables-restore", "/usr/lib/cni/ptp")]


@pytest.fixture(scope="module", params=["embedded", pytest.param("containerd", marks=WITH_CONTAINERD)])
def mine(new_cluster, request):
    made = new_cluster(request.param)
    made.up("--workers=0", f"--runtime={request.param}", f"--host-ports={free_port()}")
    made.kubectl.wait("create", "serviceaccount/default")
    yield made
    made.remove()


def outcome(mine, name, image, container=None, **spec):
    """Run a pod, and return its output, or else why its container has not started."""
    spec = {"containers": [{"name": "main", "image": image, **(container or {})}], "restartPolicy": "Never", **spec}
    mine.kubectl.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})
    state = eventually(
        lambda: mine.kubectl.jsonpath("{.status.containerStatuses[0].state}", "pod", name),
        lambda text: any(word in text for word in ("terminated", "ErrImage", "ImagePullBackOff")),
    )
    (details,) = json.loads(state).values()
    has_run = details["reason"] in ("Completed", "Error")
    said = mine.kubectl("logs", name).strip() if has_run else details["message"]
    mine.kubectl("delete", "pod", name, "--wait=false")
    return said


def test_the_components_have_only_the_programs_of_their_real_images(mine):
    def run(target, *command):
        done = mine.kubectl.run("exec", "--namespace=kube-system", target, "--", *command)
        return done.stdout + done.stderr

    for target in ("etcd-controlplane", "kube-apiserver-controlplane", "deployment/coredns"):
        assert 'exec: "sh": executable file not found in $PATH' in run(target, "sh")
        assert "stat /bin/ls: no such file or directory" in run(target, "/bin/ls")
    assert "etcdutl version" in run("etcd-controlplane", "etcdutl", "version")
    script = "command -v iptables-save; command -v grep; command -v ls || command -v bash || echo none"
    found = run("daemonset/kube-proxy", "sh", "-c", script).split()
    assert [path.rpartition("/")[2] for path in found] == ["iptables-save", "grep", "none"]


def test_only_an_older_image_of_etcd_has_a_shell(mine):
    container = {
        "command": ["sh", "-c", "etcdctl version; type etcdutl ls"],
        "securityContext": {"readOnlyRootFilesystem": True, "runAsUser": 1000},
    }
    said = outcome(mine, "old", "registry.k8s.io/etcd:3.5.21-0", container)
    assert all(text in said for text in ("etcdctl version: 3.5.21", "etcdutl: not found", "ls: not found")), said
    said = outcome(mine, "new", "registry.k8s.io/etcd:3.5.24-0", container)
    assert 'exec: "sh": executable file not found in $PATH' in said


def test_a_pod_needs_its_own_secret_and_a_registry_that_is_up(mine, tmp_path):
    (port,) = mine.status()["hostPorts"]
    server = f"localhost:{port}"
    image = f"{server}/app:1"
    with_key = {"imagePullSecrets": [{"name": "key"}]}
    login = (f"--docker-username={registries.USER}", f"--docker-password={registries.PASSWORD}")
    mine.kubectl("create", "secret", "docker-registry", "key", f"--docker-server={server}", *login)
    with registries.registry(tmp_path) as address:
        registries.push(debian_images.app(oci_images.Layout(tmp_path / "layout"), "private"), f"{address}/app:1")
    with registries.registry(tmp_path, f"127.0.0.1:{port}", auth=registries.with_password(tmp_path)):
        assert outcome(mine, "owner", image, **with_key) == "private"
        mine.on("controlplane", "systemctl", "restart", "kubelet")
        assert re.search("no basic auth credentials|401 Unauthorized", outcome(mine, "stranger", image))
    assert "is not present with pull policy of Never" in outcome(mine, "never", image, {"imagePullPolicy": "Never"})
    assert outcome(mine, "again", image, **with_key) == "private"
    assert "failed to resolve reference" in outcome(mine, "always", image, {"imagePullPolicy": "Always"}, **with_key)


@pytest.mark.batch
def test_a_loaded_name_goes_to_a_new_machine_and_a_fork_but_not_to_a_new_cluster(new_cluster, tmp_path):
    first, fork, second = (new_cluster(name, place=tmp_path) for name in ("first", "fork", "second"))
    first.up("--workers=0")
    layout = oci_images.Layout(tmp_path / "layout")
    for name in ("app", "tool"):
        oci_images.skopeo("copy", debian_images.app(layout, name), f"oci-archive:{tmp_path}/{name}.tar")
        first("load", f"{tmp_path}/{name}.tar", f"--tag={name}:dev")
    first("machine", "add", "node01")
    assert outcome(first, "added", "tool:dev", {"imagePullPolicy": "Never"}, nodeName="node01") == "tool"
    first("down")
    first("fork", "fork")
    first("down", "--purge")
    assert outcome(fork, "forked", "app:dev", nodeName="node01") == "app"
    fork("down", "--purge")
    second.up("--workers=0")
    second.kubectl.wait("create", "serviceaccount/default")
    assert "the cluster is offline" in outcome(second, "stale", "app:dev")
    second("down", "--purge")
