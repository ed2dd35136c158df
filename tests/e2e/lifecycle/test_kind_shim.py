"""One cluster, made with the kind-compatible command, and what people do with it in their scripts.

The tests run in order: the last two stop the cluster and delete it.
"""

import json
import os
import re
import subprocess
import tarfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from harness.clusters.cluster import KUBETTE, UP_TIMEOUT_S, Cluster
from harness.images import oci_images
from harness.processes.eventually import eventually

CONTROL_PLANE = "shim-control-plane"
WORKER = "shim-worker"
CONFIG = """
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
name: shim
nodes:
- role: control-plane
- role: worker
"""
# It has the archives in its own directory, and fails as Docker does for any other image.
ENGINE = """#!/bin/sh
[ "$1" = save ] && [ $# = 2 ] && cat "$(dirname "$0")/$2.tar" 2> /dev/null && exit
echo "Error response from daemon: reference does not exist" >&2
exit 1
"""


@dataclass
class Kind:
    """The shim of a cluster's home, with a fake Docker and Podman on its PATH."""

    cluster: Cluster
    program: str
    engines: Path

    def run(self, *words: str, stdin: str = "", program: str = "") -> subprocess.CompletedProcess[str]:
        environment = {**self.cluster.environment, "PATH": f"{self.engines}:{os.environ['PATH']}"}
        environment["KIND_CLUSTER_NAME"] = "" if words[0] == "create" else "shim"
        return subprocess.run(
            [program or self.program, *words],
            input=stdin,
            env=environment,
            cwd=self.cluster.directory,
            capture_output=True,
            text=True,
            timeout=UP_TIMEOUT_S,
            check=False,
        )

    def __call__(self, *words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        done = self.run(*words, stdin=stdin)
        assert done.returncode == 0, done.stderr
        return done

    def build(self, name: str, saved_as: str) -> Path:
        """Give the engines an image, and return its archive."""
        layer = oci_images.layer(oci_images.file("name", name.encode()))
        config = {
            "os": "linux",
            "architecture": oci_images.ARCHITECTURE,
            "rootfs": {"type": "layers", "diff_ids": [oci_images.digest(layer)]},
        }
        manifest = [{"Config": "config.json", "RepoTags": [saved_as], "Layers": ["layer.tar"]}]
        members = {"layer.tar": layer, "config.json": json.dumps(config), "manifest.json": json.dumps(manifest)}
        archive = self.engines / f"{name}.tar"
        with tarfile.open(archive, "w") as tar:
            for member, content in members.items():
                path = self.engines / member
                path.write_bytes(content if isinstance(content, bytes) else content.encode())
                tar.add(path, member)
        return archive


@pytest.fixture(scope="module")
def kind(new_cluster: Callable[..., Cluster]) -> Iterator[Kind]:
    cluster = new_cluster("shim")
    engines = cluster.directory / "engines"
    engines.mkdir()
    for name in ("docker", "podman"):
        (engines / name).write_text(ENGINE)
        (engines / name).chmod(0o755)
    program = subprocess.check_output([KUBETTE, "shim", "kind"], env=cluster.environment, text=True).strip()
    shim = Kind(cluster, program, engines)
    created = shim("create", "cluster", "--config", "-", "--wait", "5m", stdin=CONFIG)
    assert created.stdout == ""
    assert 'Set kubectl context to "kind-shim"' in created.stderr
    yield shim
    cluster.remove()


def exported(directory: Path) -> dict[str, str]:
    files = [path for path in directory.rglob("*") if path.is_file()]
    return {str(path.relative_to(directory)): path.read_text(errors="replace") for path in files}


def test_the_cluster_has_kinds_names(kind: Kind) -> None:
    assert kind("get", "clusters").stdout == "shim\n"
    assert kind("get", "nodes").stdout.split() == [CONTROL_PLANE, WORKER]
    assert kind.cluster.kubectl("config", "current-context").strip() == "kind-shim"
    assert kind.cluster.kubectl("get", "nodes", "-o=name").split() == [f"node/{CONTROL_PLANE}", f"node/{WORKER}"]
    again = kind.run("create", "cluster", "--name", "shim")
    assert again.returncode == 1
    assert 'failed to create cluster: node(s) already exist for a cluster with the name "shim"' in again.stderr


def test_kubeconfigs_work_on_the_host_and_on_a_node(kind: Kind) -> None:
    kind("export", "kubeconfig", "--kubeconfig", "other")
    other = kind.cluster.directory / "other"
    assert yaml.safe_load(other.read_text())["users"] == yaml.safe_load(kind("get", "kubeconfig").stdout)["users"]
    assert kind.cluster.kubectl(f"--kubeconfig={other}", "get", "--raw=/readyz") == "ok"
    internal = kind("get", "kubeconfig", "--internal").stdout
    command = "cat > /tmp/config && kubectl --kubeconfig=/tmp/config get --raw=/readyz"
    assert kind.cluster("ssh", WORKER, "--", "sh", "-c", command, stdin=internal) == "ok"


def test_images_come_from_docker_podman_and_archives(kind: Kind) -> None:
    kind.build("one:latest", saved_as="one:latest")
    kind.build("two:dev", saved_as="localhost/two:dev")
    three = kind.build("three:dev", saved_as="three:dev")
    assert f'not yet present on node "{WORKER}"' in kind("load", "docker-image", "one").stderr
    assert "already present on all nodes" in kind("load", "docker-image", "one").stderr
    loaded = kind.run("load", "--name=shim", "--from", "podman", "two:dev", program=KUBETTE)
    assert "Loaded image: docker.io/library/two:dev" in loaded.stdout, loaded.stderr
    kind("load", "image-archive", str(three), "--nodes", WORKER)
    names = r"docker.io/library/(one|two|three)\b"
    assert set(re.findall(names, kind.cluster.on(WORKER, "crictl", "images"))) == {"one", "two", "three"}
    assert set(re.findall(names, kind.cluster.on(CONTROL_PLANE, "crictl", "images"))) == {"one", "two"}

    absent = kind.run("load", "docker-image", "four:dev")
    assert absent.returncode == 1
    assert absent.stderr.startswith('ERROR: image: "four:dev" not present locally\n')
    absent = kind.run("load", "--name=shim", "--from", "docker", "four:dev", program=KUBETTE)
    assert absent.returncode == 1
    assert "from docker: Error response from daemon: reference does not exist" in absent.stderr


def node_usage(cluster: Cluster, node: str) -> dict[str, float]:
    text = cluster.kubectl("get", f"--raw=/api/v1/nodes/{node}/proxy/metrics/resource")
    return {name: float(value) for name, value in re.findall(r"^node_(cpu|memory)_\w+ (\S+)", text, re.MULTILINE)}


def test_a_node_reports_only_its_own_cpu_and_memory(kind: Kind) -> None:
    cluster = kind.cluster
    before = {node: node_usage(cluster, node) for node in (CONTROL_PLANE, WORKER)}
    hog = (
        "import time\n"
        "data = b'x' * (300 << 20)\n"
        "while time.process_time() < 2: pass\n"
        "print('full', flush=True)\n"
        "input()\n"
    )
    command = cluster.command("ssh", WORKER, "--", "kubette-python", "-c", hog)
    with subprocess.Popen(command, env=cluster.environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline() == b"full\n"
        during = {node: node_usage(cluster, node) for node in before}
        process.communicate(b"\n")
    assert during[WORKER]["cpu"] - before[WORKER]["cpu"] > 1.8
    assert before[CONTROL_PLANE]["cpu"] - before[WORKER]["cpu"] > 1  # Starting a control plane takes more.
    assert during[WORKER]["memory"] - before[WORKER]["memory"] > 250 << 20
    assert during[CONTROL_PLANE]["memory"] - before[CONTROL_PLANE]["memory"] < 150 << 20
    assert node_usage(cluster, WORKER)["cpu"] >= during[WORKER]["cpu"]


def test_exported_logs_have_no_credentials(kind: Kind) -> None:
    kubectl = kind.cluster.kubectl
    kubectl("create", "secret", "generic", "hidden", "--from-literal=password=swordfish")
    script = "cat /var/run/secrets/kubernetes.io/serviceaccount/token; echo; echo the last word"
    kubectl.wait("create", "serviceaccount/default")
    kubectl("run", "talker", "--image=busybox", "--restart=Never", "--", "sh", "-c", script)
    eventually(lambda: kubectl.run("logs", "talker").stdout, lambda text: "the last word" in text)
    token = kubectl("logs", "talker").split()[0]
    secrets = kubectl.json("get", "secrets", "--namespace=kube-system")["items"]
    token_ids = [name[-6:] for secret in secrets if (name := secret["metadata"]["name"]).startswith("bootstrap-token")]
    assert token_ids

    assert kind("export", "logs", "logs").stdout == "logs\n"
    files = exported(kind.cluster.directory / "logs")
    assert files["missing.txt"] == "Nothing is missing.\n"
    assert "pod/talker" in files["events.txt"]
    assert 'Cluster "shim"' in files["doctor.txt"]
    assert "kubelet" in files[f"{WORKER}/kubelet.log"]
    everything = "\n".join(files.values())
    assert "the last word" in everything
    for secret in (token, "swordfish", "c3dvcmRmaXNo", "PRIVATE KEY"):
        assert secret not in everything
    assert not re.search(rf"{token_ids[0]}\.\w{{16}}", everything)


def test_a_stopped_cluster_exports_its_logs_and_starts_with_its_namespace_and_size(kind: Kind) -> None:
    cluster = kind.cluster
    cluster.kubectl("config", "set-context", "--current", "--namespace=my-team")
    cluster("down")

    done = cluster.run("logs", "--export", str(cluster.directory / "stopped"))
    assert done.returncode == 0
    assert "events.txt, nodes.txt, pods.txt: the cluster is stopped" in done.stderr
    files = exported(cluster.directory / "stopped")
    assert "doctor.txt" in files
    assert any(name.startswith(f"{CONTROL_PLANE}/pods/kube-system_kube-apiserver") for name in files)

    state_file = cluster.home / "shim/cluster.json"
    state = json.loads(state_file.read_text())
    state["machines"][1] |= {"cpus": 7, "memoryBytes": 3 << 30}
    state_file.write_text(json.dumps(state))
    cluster.up()
    assert cluster.kubectl("config", "view", "--minify", "-o=jsonpath={..namespace}") == "my-team"
    capacity = ("get", "node", WORKER, "-o=jsonpath={.status.capacity.cpu} {.status.capacity.memory}")
    eventually(lambda: cluster.kubectl(*capacity), lambda text: text in ("7 3Gi", "7 3145728Ki"))


def test_deleting_removes_the_cluster_and_its_context(kind: Kind) -> None:
    assert f'Deleted nodes: ["{CONTROL_PLANE}" "{WORKER}"]' in kind("delete", "cluster").stderr
    assert not (kind.cluster.home / "shim").exists()
    assert "kind-shim" not in kind.cluster.kubeconfig.read_text()
    assert kind("delete", "cluster").stderr == 'Deleting cluster "shim" ...\n'
